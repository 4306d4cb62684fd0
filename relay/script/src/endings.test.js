// Which events are announced, and when a WebSocket's close is an end.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow } from "./index.js";

/** Follows topics over a WebSocket, whose relay the test plays. */
async function start(t, topics, options) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"], now: 1e12 });
  t.mock.method(performance, "now", () => Date.now());
  const sockets = [];
  const { WebSocket } = globalThis;
  globalThis.WebSocket = class {
    constructor(url) {
      this.url = url;
      sockets.push(this);
    }
    close() {}
  };
  const following = follow(topics, { relay: "http://relay.example", transport: "websocket", share: false, ...options });
  t.after(() => {
    following.close();
    globalThis.WebSocket = WebSocket;
  });
  const statuses = [];
  following.on("status", (status) => statuses.push(status));
  const send = (message) => sockets.at(-1).onmessage({ data: JSON.stringify(message) });
  const control = (name, id, data) => send({ event: `freshet.${name}`, id, data: JSON.stringify({ time: Date.now(), interval: 3000, ...data }) });
  async function pass(ms) {
    for (let i = 0; i < ms; i += 100) {
      await new Promise(setImmediate);
      t.mock.timers.tick(100);
    }
  }
  await pass(100);
  return {
    following, sockets, statuses, control, pass,
    goal: (id, data, more) => send({ event: "goal", key: "match", id, data, ...more }),
    async close(code, reason) {
      const closed = sockets.at(-1).onclose({ code, reason });
      await pass(3500);
      await closed;
    },
  };
}

test("onLive skips the state, removals and replays, and on gets them all", async (t) => {
  const { following, control, goal, close } = await start(t, "t", { from: "state" });
  const all = [];
  const live = [];
  const announce = ({ text }) => live.push(text);
  following.onLive("goal", announce).on("goal", ({ text }) => all.push(text));
  control("open", "a-1~state");
  control("state", "a-1~state");
  goal("a-1", "state");
  control("pulse");
  goal("a-2", "new");
  goal("a-3", "removal", { remove: true });
  await close(1006);
  control("open", "a-3");
  goal("a-4", "replay");
  control("pulse");
  goal("a-5", "newer");
  following.off("goal", announce);
  goal("a-6", "after off");
  assert.deepEqual(live, ["new", "newer"]);
  assert.deepEqual(all, ["state", "new", "removal", "replay", "newer", "after off"]);
});

test("onLive judges each event by its own topic", async (t) => {
  const { following, control, goal } = await start(t, ["a", "b"], { pulse: true });
  const live = [];
  following.onLive("goal", ({ topic }) => live.push(topic));
  control("open", "0.a-0,b-0");
  control("pulse", undefined, { behind: ["a"] });
  goal("0.a-1,b-0", "late");
  goal("1.a-1,b-1", "new");
  assert.deepEqual(live, ["b"]);
});

for (const pulse of [undefined, false]) {
  test(`onLive turns pulses on, and keeps no values (pulse: ${pulse})`, async (t) => {
    const { following, sockets, control, goal, pass } = await start(t, "t", { pulse });
    control("open", "a-0", { interval: 0 });
    assert.doesNotMatch(sockets[0].url, /pulse=true/);
    const live = [];
    following.onLive("goal", ({ text }) => live.push(text));
    await pass(2000);
    assert.match(sockets.at(-1).url, /pulse=true/);
    control("open", "a-0");
    goal("a-1", "replay");
    control("pulse");
    goal("a-2", "new");
    assert.deepEqual(live, ["new"]);
    assert.equal(following.state().size, 0);
  });
}

test("a client that has lost the last messages resumes", async (t) => {
  const { following, sockets, statuses, control, goal, close } = await start(t, "t", { from: "state" });
  control("open", "a-0");
  goal("a-1", "1:1");
  await close(1000, "the topic has ended");
  assert.ok(following.state().stale);
  assert.match(sockets[1].url, /last_event_id=a-1/);
  control("open", "a-1");
  goal("a-2", "2:1");
  control("end", "a-2~end");
  await close(1000, "the topic has ended");
  assert.deepEqual(statuses, ["live", "waiting", "live", "ended"]);
  assert.equal(following.state().get("match").text, "2:1");
});

for (const [name, respond, want] of [
  ["has events", async () => Response.json({ ended: true, events: [{}] }), "waiting"],
  ["drains", async () => Response.json({ status: 503 }, { status: 503 }), "waiting"],
  ["has a proxy for WebSockets only", async () => new Response("", { status: 503 }), "ended"],
  ["does not respond", (_, { signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject)), "ended"],
  ["has none", async () => Response.json({ ended: true, events: [] }), "ended"],
  ["cannot be asked", () => Promise.reject(new TypeError("blocked by the page's policy")), "ended"],
]) {
  test(`an end without any message, from a relay that ${name}`, async (t) => {
    t.mock.method(globalThis, "fetch", respond);
    const { statuses, close } = await start(t, "t", { from: "state" });
    await close(1000, "the topic has ended");
    assert.deepEqual(statuses, [want]);
  });
}

// A full relay responds 503 to the JSON request. Without the WebSocket's cookies, it can get another plan's state.
for (const [name, topics, options, requests, want] of [
  ["wants only new events", "t", {}, 0, "ended"],
  ["has seen the end", "t", { from: "state", after: "a-2~end" }, 0, "ended"],
  ["has seen all ends", ["a", "b"], { after: "1.a-2~end,b-1~end~k1" }, 0, "ended"],
  ["has seen one of two ends", ["a", "b"], { after: "0.a-2~end,b-1" }, 1, "waiting"],
  ["came after one end and has seen the other", ["a", "b"], { after: "1.,b-1~end" }, 0, "ended"],
  ["has done so with limited keys", ["a", "b"], { after: "0.a-2~end,~k1" }, 0, "ended"],
  ["wants the state of a further topic", ["a", "b"], { from: "state", after: "a-2~end" }, 1, "waiting"],
  ["has a source's id that resembles an end", "t", { after: "q-1~endzone" }, 1, "waiting"],
  ["resumes before the end", "t", { after: "a-1" }, 1, "waiting"],
]) {
  test(`an end without any message, for a client that ${name}`, async (t) => {
    const fetch = t.mock.method(globalThis, "fetch", async () => Response.json({ status: 503 }, { status: 503 }));
    const { statuses, close } = await start(t, topics, options);
    await close(1000, "the topic has ended");
    assert.deepEqual(statuses, [want]);
    assert.equal(fetch.mock.callCount(), requests);
  });
}
