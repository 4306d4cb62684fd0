// Publishes the items on standard input, for TestPublishersAgree. The arguments are relays.
import { createInterface } from "node:readline";
import { createPublisher } from "../../../../../origin/publisher/index.js";

const speed = Number(process.env.CLOCK_SPEED ?? 1);
const { setTimeout } = globalThis;
const now = performance.now.bind(performance);
performance.now = () => speed * now();
globalThis.setTimeout = (call, ms, ...rest) => setTimeout(call, ms / speed, ...rest);

const publisher = createPublisher({ relays: process.argv.slice(2), retryFor: Infinity });
for await (const line of createInterface({ input: process.stdin })) publisher.publish(JSON.parse(line));
await publisher.flush();
