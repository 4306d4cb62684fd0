// The script of TestNodePublisherWarnsOfABacklog. Each request takes a second of virtual time.
import assert from "node:assert/strict";
import { createPublisher } from "../../../../../origin/publisher/index.js";

let now = 0;
let warnings = [];
performance.now = () => now;
Date.now = () => now;
console.warn = (text) => warnings.push(text);
globalThis.fetch = async () => {
  now += 1000;
  return Response.json({ results: [{ topic: "t", id: "1" }] });
};

const publisher = createPublisher({ interval: 0 });

/** Queues snapshots at once, and returns the waits that the warnings name. */
async function burst(count) {
  warnings = [];
  for (let i = 0; i < count; i++) publisher.snapshot([{ topic: "t", key: "k", data: i }]);
  await publisher.flush();
  return warnings.map((text) => Number(/(\d+) s in the buffer/.exec(text)[1]));
}

assert.deepEqual(await burst(18), [], "five batches have waited over 12 s");
assert.deepEqual(await burst(18), [], "five more, but not in a row");
assert.deepEqual(await burst(100), [18, 78]);
