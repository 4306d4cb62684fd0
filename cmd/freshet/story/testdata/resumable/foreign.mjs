// Uses a server that is no relay, and responds with success to everything.
import assert from "node:assert/strict";
import http from "node:http";
import { createResumableStreamContext } from "../../../../../origin/resumable-stream/index.js";

Math.random = () => 0; // no backoff
const server = http.createServer((request, response) => response.writeHead(Number(request.url.split("/")[1])).end('{"id":"7"}\n\n'));
await new Promise((done) => server.listen(0, "127.0.0.1", done));

for (const status of [200, 202, 204]) {
  const streams = createResumableStreamContext({ relay: `http://127.0.0.1:${server.address().port}/${status}` });
  await assert.rejects(streams.createNewResumableStream("answer", () => []), /is not a freshet relay's/);
}
console.log("fine");
process.exit();
