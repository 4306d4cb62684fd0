// The scenes of TestNodeModulesAfterATimeout. The arguments are a scene, and a relay's URLs with and without TLS.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import net from "node:net";
import { mock } from "node:test";
import { createPublisher } from "../../../../../origin/publisher/index.js";
import { createResumableStreamContext } from "../../../../../origin/resumable-stream/index.js";

const [scene, secureURL, plainURL] = process.argv.slice(2);
const item = { topic: scene, data: 1 };

/** @type {net.Socket[]} */
const sockets = [];
const path = net.createServer((near) => {
  const far = net.connect(Number(new URL(secureURL).port), "127.0.0.1");
  near.pipe(far).pipe(near);
  for (const socket of [near, far]) sockets.push(socket.on("error", () => {}));
});
await once(path.listen(0, "127.0.0.1"), "listening");
const relay = `https://127.0.0.1:${path.address().port}`;

function silence() {
  for (const socket of sockets) socket.unpipe();
}

/** @type {Map<number, () => void>} by delay, the newest timer's function, so that a scene need not wait for it */
const timers = new Map();
const { setTimeout } = globalThis;
globalThis.setTimeout = (call, ms, ...rest) => {
  timers.set(ms, call);
  return setTimeout(call, ms, ...rest);
};

/**
 * Makes the publisher's next attempt time out at an event.
 * @param {Promise<unknown>} event
 */
function timeOutAt(event) {
  const attempt = new AbortController();
  mock.method(AbortSignal, "timeout", () => attempt.signal, { times: 1 });
  event.then(() => attempt.abort());
}

/** Publishes to a mock of fetch whose first request times out, and returns the options of the retry. */
async function retryAtAMock() {
  const requests = [];
  globalThis.fetch = async (_, request) => {
    requests.push(request);
    if (requests.length > 1) return Response.json({ results: [{ topic: scene, id: "1" }] });
    await once(request.signal, "abort");
    throw request.signal.reason;
  };
  await createPublisher({ relays: relay, timeout: 1 }).publish(item);
  assert.deepEqual(Object.keys(requests[1]), Object.keys(requests[0]));
  return requests[1];
}

/**
 * Calls back when the next request has its connection, but Node 26 has yet to write it. That is where a timer fires
 * after a pause. An abort there would hang the process, so it fails the scene first.
 */
function beforeNextWrite(callback) {
  const fetch = mock.method(globalThis, "fetch");
  return new Promise((done) => subscribe("undici:client:sendHeaders", done)).then(() => {
    callback();
    if (!fetch.mock.calls.at(-1).arguments[1].signal.aborted) return;
    console.error("the request was aborted before its write");
    process.kill(process.pid, "SIGKILL");
  });
}

// Another request of the application. It keeps Node from closing the connection as idle.
const bystander = (await fetch(`${relay}/hang/`)).text().catch((error) => error);

const scenes = {
  async publisher() {
    // The socket cannot end gracefully, as when a batch has filled its send buffer.
    subscribe("undici:client:sendHeaders", ({ socket }) => { socket.end = () => socket; });
    silence();
    await createPublisher({ relays: relay }).publish(item);
  },

  async producer() {
    silence();
    const created = createResumableStreamContext({ relay }).createNewResumableStream(scene, () => ["text"]);
    timers.get(15_000)();
    await created;
  },

  async reader() {
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    await createResumableStreamContext({ relay: plainURL }).createNewResumableStream(scene, () => readable);
    const reader = (await createResumableStreamContext({ relay }).resumeExistingStream(scene)).getReader();
    await writer.write("before");
    assert.equal((await reader.read()).value, "before");
    silence();
    timers.get(30_000)();
    await writer.write("after");
    assert.equal((await reader.read()).value, "after");
  },

  async pausedPublisher() {
    const expiry = new AbortController();
    mock.method(AbortSignal, "timeout", () => expiry.signal, { times: 1 });
    await Promise.all([beforeNextWrite(() => expiry.abort()), createPublisher({ relays: relay }).publish(item)]);
  },

  async pausedProducer() {
    const timedOut = beforeNextWrite(() => timers.get(15_000)());
    await createResumableStreamContext({ relay }).createNewResumableStream(scene, () => ["text"]);
    await timedOut;
  },

  async noImmediates() {
    delete globalThis.setImmediate;
    const signal = await new Promise((done) => {
      globalThis.fetch = (_, request) => new Promise(() => done(request.signal));
      createResumableStreamContext({ relay }).hasExistingStream(scene);
    });
    timers.get(15_000)();
    assert.ok(signal.aborted);
  },

  // The connection works, so it must stay. Time stands still for pings, however slow the machine is.
  async slowRelay() {
    const awaited = new Set();
    const { clearTimeout } = globalThis;
    globalThis.setTimeout = (call, ms, ...rest) => {
      if (ms !== 3000) return setTimeout(call, ms, ...rest);
      awaited.add(call);
      return call;
    };
    globalThis.clearTimeout = (timer) => awaited.delete(timer) || clearTimeout(timer);
    const publisher = createPublisher({ relays: `${relay}/hang`, retryFor: 0, onError() {} });
    for (let i = 0; i < 3; i++) {
      timeOutAt(new Promise((done) => subscribe("undici:request:headers", () => setImmediate(done))));
      await assert.rejects(publisher.publish(item));
    }
    while (awaited.size > 0) await new Promise((done) => setTimeout(done, 10));
    await createPublisher({ relays: relay }).publish(item);
    assert.equal(await Promise.race([bystander, "open"]), "open");
  },

  // On a slow path, a ping would end each new connection too.
  async onePingForEachTimeout() {
    const checks = mock.fn();
    process.getBuiltinModule = checks;
    let requests = 0;
    globalThis.fetch = async (_, { signal }) => {
      requests++;
      if (requests === 1) await once(signal, "abort");
      if (requests < 4) throw new Error("lost");
      return Response.json({ results: [{ topic: scene, id: "1" }] });
    };
    await createPublisher({ relays: relay, timeout: 1 }).publish(item);
    assert.equal(checks.mock.callCount(), 1);
  },

  async onlyFetch() {
    delete process.getBuiltinModule;
    await retryAtAMock();
  },

  async deno() {
    globalThis.Deno = { createHttpClient: (options) => options };
    assert.deepEqual((await retryAtAMock()).client, { http2: false });
  },
};
await scenes[scene]();
process.exit();
