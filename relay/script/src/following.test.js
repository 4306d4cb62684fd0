// What a page may do with the result of follow, and what it is told.

import assert from "node:assert/strict";
import { test } from "node:test";
import { follow } from "./index.js";

const relay = "http://relay.example";
const initial = { id: "1-1", events: ["a", "b"].map((key) => ({ topic: "t", id: "1-1", key, data: "1" })) };

/** Follows a topic in virtual time. By default the relay never responds. */
function start(t, { topics = "t", ...options }, respond = () => new Promise(() => {})) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  t.mock.method(globalThis, "fetch", respond);
  const following = follow(topics, { relay, share: false, ...options });
  t.after(() => following.close());
  async function pass(ms) {
    for (let i = 0; i < ms; i += 4) {
      await new Promise(setImmediate);
      t.mock.timers.tick(4);
    }
  }
  return { following, pass };
}

test("every member works behind a Proxy", (t) => {
  const held = new Proxy(start(t, { initial }).following, {});
  assert.deepEqual(Object.getOwnPropertyNames(Object.getPrototypeOf(held)), ["constructor"]);
  held.on("status", assert.fail);
  held.off("status", assert.fail);
  held.subscribe(assert.fail)();
  held.setKeys(["b"]);
  assert.deepEqual([...held.state().keys()], ["b"]);
  held.refresh();
  held.close();
});

test("a late subscriber gets the map once, and the others get no call", async (t) => {
  const { following, pass } = start(t, { initial });
  const calls = [];
  const subscribe = (name) => following.subscribe((map) => calls.push(`${name} ${map.size}`));
  async function wants(...expected) {
    assert.deepEqual(calls, [], "no call is synchronous");
    await pass(100);
    assert.deepEqual(calls.splice(0), expected);
  }
  subscribe("first");
  await wants("first 2");
  subscribe("late");
  subscribe("removed")();
  await wants("late 2");

  subscribe("before a change");
  following.setKeys(["a"]);
  subscribe("after it");
  await wants("first 1", "late 1", "before a change 1", "after it 1");

  subscribe("closed");
  following.close();
  await wants();
});

for (const isAsync of [false, true]) {
  test(`a page that subscribes anew after each call is called only for changes (${isAsync})`, async (t) => {
    const { following, pass } = start(t, { initial });
    const sizes = [];
    function subscribeOnce() {
      const unsubscribe = following.subscribe((map) => {
        unsubscribe();
        sizes.push(map.size);
        if (isAsync) setTimeout(subscribeOnce, 20);
        else subscribeOnce();
      });
    }
    subscribeOnce();
    await pass(200);
    following.setKeys(["a"]);
    await pass(200);
    assert.deepEqual(sizes, [2, 1]);

    const late = t.mock.fn();
    const unsubscribe = following.subscribe(late);
    await pass(100);
    unsubscribe();
    following.subscribe(late);
    await pass(100);
    assert.equal(late.mock.callCount(), 2, "a component that mounts again still gets the map");
  });
}

for (const listens of [false, true]) {
  test(`a refusal is printed once, unless the page listens (${listens})`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const body = JSON.stringify({ title: "Forbidden", status: 403, detail: "no" });
    const headers = { "Content-Type": "application/problem+json", "Cache-Control": "no-store" };
    const { following, pass } = start(t, {}, async () => new Response(body, { status: 403, headers }));
    if (listens) following.on("status", () => {});
    await pass(100);
    following.refresh();
    await pass(100);
    assert.equal(fetch.mock.callCount(), 2);
    assert.deepEqual(warn.mock.calls.map((call) => call.arguments.slice(1)), listens ? [] : [["t", body]]);
  });
}

for (const [url, isPage, isNamed] of [[relay, true, true], [relay, false, false], ["https://relay.example", true, false]]) {
  test(`the limit of six is named only to a page without TLS (${url}, ${isPage})`, async (t) => {
    if (isPage) globalThis.location = new URL("http://site.example");
    t.after(() => delete globalThis.location);
    const { following, pass } = start(t, { relay: url });
    const reasons = [];
    following.on("status", (_, reason) => reasons.push(reason));
    await pass(7e3);
    assert.deepEqual(reasons.map((reason) => reason.includes("six")), [isNamed]);
  });
}

for (const options of [{}, { from: "state" }, { keys: ["a"] }, { initial }, { after: "1-1" }, { segment: "1s" }]) {
  test(`an empty list is empty and quiet (${Object.keys(options)})`, async (t) => {
    const token = t.mock.fn();
    const { following, pass } = start(t, { topics: [], token, ...options });
    const state = following.state();
    assert.deepEqual({ ...state }, { partial: false, stale: false, loading: false });
    const calls = [];
    following.on("status", (status) => calls.push(status));
    following.subscribe((map) => calls.push(map.size));
    await pass(100);
    following.on("goal", assert.fail);
    following.setKeys(["b"]);
    following.refresh();
    await pass(100);
    assert.deepEqual(calls, ["ended", 0]);
    assert.equal(following.state(), state);
    assert.throws(() => following.state("t"), RangeError);
    assert.equal(fetch.mock.callCount(), 0);
    assert.equal(token.mock.callCount(), 0);

    const now = Date.now();
    setTimeout(() => {}, 1); // runAll needs a timer
    t.mock.timers.runAll();
    assert.equal(Date.now(), now + 1, "no other timer is left");
  });
}

const stored = "2.1-1,1-1,2-1";
for (const options of [{ after: stored }, { initial: { id: stored, events: [] } }]) {
  test(`a topic that is named twice delivers each event once (${Object.keys(options)})`, async (t) => {
    const ids = ["1.1-1,1-2,2-1", "0.1-2,1-2,2-1", "2.1-2,1-2,2-2"];
    const body = ids.map((id) => `id: ${id}\nevent: goal\ndata: 1\n\n`).join("");
    const respond = async () => new Response(body, { headers: { "Content-Type": "text/event-stream" } });
    const { following, pass } = start(t, { topics: ["a", "a", "b"], ...options }, respond);
    const topics = [];
    following.on("goal", (event) => topics.push(event.topic));
    await pass(40);
    assert.deepEqual(topics, ["a", "b"]);

    const query = new URL(fetch.mock.calls[0].arguments[0]).searchParams;
    assert.equal(query.get("last_event_id"), stored);
    assert.deepEqual(query.getAll("topic"), ["a", "a", "b"], "each place of the id keeps its topic");
  });
}
