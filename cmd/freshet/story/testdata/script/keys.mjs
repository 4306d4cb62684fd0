// Key filters and the state of freshet.js. The argument is a relay with -dev and topics.keys=10000.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

const relay = process.argv[2];
const script = await import(`data:text/javascript,${encodeURIComponent(await (await fetch(`${relay}/freshet.js`)).text())}`);

function follow(t, topics, options) {
  const following = script.follow(topics, { relay, from: "state", ...options });
  t.after(() => following.close());
  return following;
}

async function publish(items) {
  const response = await fetch(`${relay}/events`, { method: "POST", body: JSON.stringify(items), headers: { "Content-Type": "application/json" } });
  assert.equal(response.status, 201, await response.text());
}

async function until(done) {
  for (const deadline = Date.now() + 30e3; !done(); await pause(5)) assert.ok(Date.now() < deadline, `${done}`);
}

for (const topics of [["^one:1"], ["a", "b"]]) {
  test(`while the keys of ${topics} change, kept keys miss nothing and none goes backwards`, async (t) => {
    const all = ["kept", "x,y", "a*b\\", "fx/eur", "quiet"];
    const round = (n, keys) => publish(keys.map((key) => ({ topic: topics, key, id: `${n}${all.indexOf(key)}`, data: `${n}` })));
    await round(0, all);
    const list = follow(t, topics, { keys: ["kept"] });
    const seen = [];
    list.on("message", (event) => seen.push(event));
    await until(() => seen.length === topics.length);
    for (let n = 1; n <= 60; n++) {
      list.setKeys(["kept", ...["x,y", "a*b\\", "fx/*", "quiet"].filter((_, i) => (n * 7) & (1 << i))]);
      await round(n, all.slice(0, 4));
      await pause(n % 4);
    }
    list.setKeys(["kept", "x,y", "a*b\\", "fx/*", "quiet"]);
    for (const topic of topics) {
      await until(() => `${all.map((key) => list.state(topic).get(key)?.text)}` === "60,60,60,60,0");
      const values = (key) => seen.filter((e) => e.topic === topic && e.key === key).map((e) => e.data);
      assert.deepEqual(values("kept"), [...Array(61).keys()]);
      for (const key of all) assert.deepEqual(values(key), values(key).sort((a, b) => a - b));
    }
  });
}

test("an empty list gets nothing, and can grow again", async (t) => {
  await publish([{ topic: "empty", key: "a", data: "1.10" }, { topic: "empty", key: "b", data: "2" }]);
  const list = follow(t, "empty", { keys: [] });
  await until(() => !list.state().stale);
  const before = list.state();
  assert.equal(list.state(), before);
  list.setKeys(["a"]);
  const state = await new Promise((done) => list.subscribe((state) => state.size && done(state)));
  assert.deepEqual([...state].map(([key, { text }]) => [key, text]), [["a", "1.10"]]);
  assert.equal(before.size, 0);
});

test("a large state arrives whole, or is marked partial", async (t) => {
  for (const [from, length] of [[0, 10000], [10000, 1]]) {
    await publish(Array.from({ length }, (_, i) => ({ topic: "large", key: `${from + i}`, data: "1" })));
    const list = follow(t, "large");
    await until(() => list.state().size === 10000);
    assert.equal(list.state().partial, from > 0);
    list.close(); // or the next would share its state, where Node has Web Locks
  }
});

test("a relay that is down at load gives a status", async (t) => {
  t.mock.method(globalThis, "fetch", () => Promise.reject(new TypeError("Failed to fetch")));
  assert.equal(await new Promise((done) => follow(t, "a").on("status", done)), "waiting");
});

test("only a string from login is a token", async (t) => {
  const { mock } = t.mock.method(globalThis, "fetch", async () => new Response("", { status: 401 }));
  await new Promise((done) => follow(t, "a", { login: async () => new Response() }).on("status", done));
  assert.deepEqual(mock.calls.map((call) => call.arguments[1].headers.Authorization), [undefined, undefined]);
});

test("keys added before the stream opens get their value", async (t) => {
  await publish(["a", "b"].map((key) => ({ topic: "early", key, data: key })));
  const list = follow(t, "early", { from: "live", keys: ["a"] });
  list.setKeys(["a", "b"]);
  await until(() => !list.state().stale);
  await publish([{ topic: "early", key: "a", data: "new" }]);
  await until(() => list.state().has("a"));
  assert.deepEqual([...list.state().values()].map(({ text }) => text), ["b", "new"]);
});

/**
 * Provides a global of browsers until the test ends.
 * @param {import("node:test").TestContext} t
 * @param {string} name
 * @param {unknown} value
 */
function provide(t, name, value) {
  const before = Object.getOwnPropertyDescriptor(globalThis, name) ?? { value: undefined };
  Object.defineProperty(globalThis, name, { value, configurable: true });
  t.after(() => Object.defineProperty(globalThis, name, before));
}

test("a live tab does not get the replay of a leader that resumes", async (t) => {
  let requests = 0;
  provide(t, "navigator", { locks: { request: async (_name, _options, lead) => (requests++ ? new Promise(() => {}) : lead()) } });
  await publish(["1", "2"].map((id) => ({ topic: "replay", id, data: id })));
  const { fetch } = globalThis;
  t.mock.method(globalThis, "fetch", (url, options) => pause(200).then(() => fetch(url, options))); // the tabs meet first
  const [resumed, live] = [[], []];
  follow(t, "replay", { from: "live", after: "1" }).on("message", ({ text }) => resumed.push(text));
  await until(() => requests);
  const tab = follow(t, "replay", { from: "live" }).on("message", ({ text }) => live.push(text));
  await until(() => !tab.state().stale);
  await publish([{ topic: "replay", data: "3" }]);
  await until(() => resumed.includes("3") && live.includes("3"));
  assert.deepEqual({ resumed, live }, { resumed: ["2", "3"], live: ["3"] });
});

test("only the page's own freeze event suspends the stream", async (t) => {
  const listeners = new Map();
  provide(t, "addEventListener", (type, listener) => listeners.set(type, listener));
  const list = follow(t, "widget");
  await until(() => !list.state().stale);
  listeners.get("freeze")({ target: { tagName: "DATA-GRID" } });
  assert.equal(list.state().stale, false);
  listeners.get("freeze")({ target: {} });
  assert.equal(list.state().stale, true);
});
