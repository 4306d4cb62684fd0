// Hono's streamSSE. As in its guide, one counter numbers the events as they are written.
import { EventEmitter, once } from "node:events";
import { readFile } from "node:fs/promises";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { streamSSE } from "hono/streaming";

const scores = new EventEmitter();
const app = new Hono();
let id = 0;
app.get("/scores", (c) =>
  streamSSE(c, async (stream) => {
    const send = (/** @type {string} */ data) => stream.writeSSE({ data, id: String(id++) });
    scores.on("score", send);
    await once(c.req.raw.signal, "abort");
    scores.off("score", send);
  }),
);
app.post("/scores", async (c) => {
  scores.emit("score", await c.req.text());
  return c.body(null);
});
app.get("/current", async (c) => c.json(JSON.parse(await readFile(String(process.env.DATABASE), "utf8"))));
serve({ fetch: app.fetch, port: Number(process.env.PORT), hostname: "127.0.0.1" });
