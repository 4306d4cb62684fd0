// The script of TestNodePublisherReportsDrops. At FRESHET_URL, the topic scores has a version rule.
import assert from "node:assert/strict";
import { createPublisher } from "../../../../../origin/publisher/index.js";

const publisher = createPublisher();
const publish = (v) => publisher.publish({ topic: "scores", key: "k", data: { v } });
const [[newer], [older]] = await Promise.all([publish(2), publish(1)]);
assert.deepEqual(Object.keys(newer), ["topic", "id"]);
assert.deepEqual(older, { ...newer, outdated: true });
await publisher.flush();
