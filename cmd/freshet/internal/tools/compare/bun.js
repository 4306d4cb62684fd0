// The peer of the WebSocket rows: Bun's own publish/subscribe, which keeps no log.
// Usage: bun bun.js KEYS_FILE [shared | dedicated]

/**
 * The parts of Bun's API that are used here.
 * @typedef {{data: string, subscribe(topic: string): void}} Viewer
 * @typedef {object} Server
 * @property {number} port
 * @property {(request: Request, options: {data: string}) => boolean} upgrade
 * @property {(topic: string, message: string, compress?: boolean) => number} publish
 * @typedef {{serve(options: object): Server, file(path: string): Blob}} Runtime
 */

/** @type {Runtime} */
const bun = Reflect.get(globalThis, "Bun");
const keys = bun.file(process.argv[2]);
const compressor = process.argv[3];

/** @param {Request} request */
const topicOf = (request) => request.url.slice(request.url.lastIndexOf("/") + 1);

/** @param {string} lines items of a batch, as freshet takes them */
function publishBatch(lines) {
  for (const line of lines.trimEnd().split("\n")) {
    const { topic, data } = JSON.parse(line);
    viewers.publish(topic, data, true);
  }
}

const viewers = bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  tls: { cert: keys, key: keys },
  fetch: (/** @type {Request} */ request, /** @type {Server} */ server) =>
    server.upgrade(request, { data: topicOf(request) }) ? undefined : new Response(null, { status: 400 }),
  websocket: {
    perMessageDeflate: compressor ? { compress: compressor, decompress: "shared" } : false,
    open: (/** @type {Viewer} */ viewer) => viewer.subscribe(viewer.data),
    message() {},
  },
});

const publishers = bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  idleTimeout: 0,
  async fetch(/** @type {Request} */ request) {
    if (compressor) {
      publishBatch(await request.text());
    } else {
      viewers.publish(topicOf(request), await request.text());
    }
    return new Response(null, { status: 201 });
  },
});

console.log(`ready: public https://127.0.0.1:${viewers.port}, plain http://127.0.0.1:${publishers.port}`);
process.stdin.on("end", () => process.exit()).resume();
