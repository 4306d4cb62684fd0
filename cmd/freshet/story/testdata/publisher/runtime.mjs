// The script of TestNodePublisherInOtherRuntimes. It publishes 0 to 7 to FRESHET_URL.
import { createPublisher } from "../../../../../origin/publisher/index.js";

// Like a serverless runtime, it drops the timers of a request that has responded.
const drops = [];
for (const [name, clear] of [["setTimeout", clearTimeout], ["setImmediate", clearImmediate]]) {
  const set = globalThis[name];
  globalThis[name] = (...args) => {
    const timer = set(...args);
    if (new Error().stack.split("\n")[2].includes("publisher/index.js")) drops.push(() => clear(timer));
    return timer;
  };
}

const publisher = createPublisher({ relay: "misspelled" });
for (let request = 0; request < 8; request++) {
  const published = publisher.publish({ topic: "requests", data: request });
  if (request === 6) await published;
  else if (request !== 3 && request !== 5) await publisher.flush();
  for (const drop of drops.splice(0)) drop();
  if (request === 5) await new Promise((done) => setTimeout(done, 5));
}
