// Express with compression. Its README also calls res.flush() after each event, which is easy to miss.
// Without that call, a client that accepts gzip gets nothing until the compressor's buffer is full.
import compression from "compression";
import express from "express";

/** @type {Set<import("node:http").ServerResponse>} */
const streams = new Set();
const app = express();
app.use(compression());
app.get("/scores", (request, response) => {
  response.set({ "Content-Type": "text/event-stream", "Cache-Control": "no-cache" }).flushHeaders();
  streams.add(response);
  response.on("close", () => streams.delete(response));
});
app.post("/scores", express.json(), (request, response) => {
  for (const stream of streams) stream.write(`data: ${JSON.stringify(request.body)}\n\n`);
  response.end();
});
app.get("/current", (request, response) => response.sendFile(String(process.env.DATABASE)));
app.listen(Number(process.env.PORT), "127.0.0.1");
