// The options relay, token, initial and delta of freshet.js. The argument is a relay with -dev, the secret
// in SECRET, and public topics under open/.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

const relay = process.argv[2];
const dir = mkdtempSync(`${tmpdir()}/freshet-`);
writeFileSync(`${dir}/freshet.mjs`, await (await fetch(`${relay}/freshet.js`)).text());
const script = await import(`${dir}/freshet.mjs`);
rmSync(dir, { recursive: true });

function follow(t, topics, options) {
  const following = script.follow(topics, { relay, from: "state", ...options });
  t.after(() => following.close());
  return following;
}

async function publish(...items) {
  const response = await fetch(`${relay}/events`, { method: "POST", body: JSON.stringify(items), headers: { "Content-Type": "application/json" } });
  assert.equal(response.status, 201, await response.text());
}

async function until(done) {
  for (const deadline = Date.now() + 30e3; !done(); await pause(5)) assert.ok(Date.now() < deadline, `${done}`);
}

function tokenFor(seconds) {
  const claims = { exp: Math.floor(Date.now() / 1000) + seconds, freshet: { read: ["private"] } };
  const text = [{ alg: "HS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${createHmac("sha256", process.env.SECRET).update(text).digest("base64url")}`;
}

const firstStatus = (following) => new Promise((done) => following.on("status", (...values) => done(values)));
const pageOf = async (query) => (await fetch(`${relay}/events?from=state&format=json&${query}`)).json();
const textsOf = (state) => [...state].map(([key, { text }]) => `${key}=${text}`).sort().join(" ");

test("relay is a URL or a path, with or without a last slash", async (t) => {
  const { mock } = t.mock.method(globalThis, "fetch", async () => new Response("", { status: 404 }));
  globalThis.document = { baseURI: "https://site.example/app/page" };
  t.after(() => delete globalThis.document);
  for (const [relay, want] of [
    ["/", "https://site.example/"],
    ["/live", "https://site.example/live/"],
    ["/events", "https://site.example/"],
    ["live/", "https://site.example/app/live/"],
    ["https://relay.example", "https://relay.example/"],
    ["https://relay.example/v1.2?a#b", "https://relay.example/v1.2/"],
    [new URL("https://relay.example/live/freshet.js?v=3"), "https://relay.example/live/"],
  ]) {
    await firstStatus(follow(t, "a", { relay }));
    assert.equal(mock.calls.at(-1).arguments[0], `${want}events/a?from=state&pulse=true&move=true`);
  }
  assert.throws(() => script.follow("a"), /needs the option relay/);
});

test("a site that responds with its own page is named as the reason", async (t) => {
  t.mock.method(globalThis, "fetch", async () => new Response("<!doctype html>", { headers: { "Content-Type": "text/html" } }));
  assert.match(`${await firstStatus(follow(t, "a", { relay: "https://site.example" }))}`, /^waiting,.*relay at https:\/\/site.example\/ \(status 200\)/);
});

test("a token goes with the first request", async (t) => {
  const { mock } = t.mock.method(globalThis, "fetch");
  const token = t.mock.fn(async () => tokenFor(600));
  for (const options of [{ token: tokenFor(600) }, { token }, { token, login: assert.fail }]) {
    const following = follow(t, "private", options);
    assert.deepEqual(await firstStatus(following), ["live", undefined]);
    following.close(); // or on a busy machine, its reconnects would be counted
  }
  assert.deepEqual([mock.callCount(), token.mock.callCount()], [3, 2]);
  assert.equal((await firstStatus(follow(t, "open/a", { token: () => null })))[0], "live");
});

test("a token function is called again after it failed, after a 401, and before expiry", async (t) => {
  const answers = [() => Promise.reject(new Error("offline")), () => "wrong", () => tokenFor(20), () => tokenFor(600)];
  const statuses = [];
  follow(t, "private", { token: () => answers.shift()() }).on("status", (...values) => statuses.push(values.join()));
  await until(() => !answers.length);
  assert.deepEqual(statuses, ["waiting,Error: offline", "live,"]);
});

test("a token that cannot be renewed is refused, also on a resume", async (t) => {
  for (const after of [undefined, "1-1"]) assert.equal((await firstStatus(follow(t, "private", { token: "wrong", after })))[0], "refused");
  assert.match(`${await firstStatus(follow(t, "private", { token: () => "wrong", after: "1-1" }))}`, /^waiting,.*login/);
});

test("initial is the state at once, and the place to resume", async (t) => {
  const topic = ["open/x", "open/y"];
  await publish({ topic, key: "a", data: "1.10" }, { topic, key: "b", data: "2" });
  const initial = await pageOf("topic=open/x&topic=open/y");
  await publish({ topic: "open/y", key: "a", data: "gone", remove: true });
  const seen = [];
  const list = follow(t, topic, { initial, from: undefined }).on("message", ({ text }) => seen.push(text));
  assert.deepEqual(topic.map((name) => textsOf(list.state(name))), ["a=1.10 b=2", "a=1.10 b=2"]);
  assert.equal(list.state().loading, false);
  await until(() => seen.length);
  assert.deepEqual([seen, ...topic.map((name) => textsOf(list.state(name)))], [["gone"], "a=1.10 b=2", "b=2"]);
});

test("initial may be cut short, of other keys, or from a relay that has forgotten it", async (t) => {
  await publish(...["a", "b", "c/1"].map((key) => ({ topic: "open/z", key, data: "1" })));
  const whole = await pageOf("topic=open/z");
  for (const [options, want] of [
    [{ initial: await pageOf("topic=open/z&limit=1") }, "a=1 b=1 c/1=1"],
    [{ initial: await pageOf("topic=open/z&keys=a,b"), keys: ["b", "c/*"] }, "b=1 c/1=1"],
    [{ initial: { id: "old-1", events: [{ ...whole.events[0], key: "old" }] } }, "a=1 b=1 c/1=1"],
  ]) {
    const list = follow(t, "open/z", options);
    await until(() => textsOf(list.state()) === want && !list.state().loading);
  }
  assert.equal(follow(t, "open/z", { initial: { ...whole, partial: true } }).state().partial, true);
  assert.throws(() => follow(t, "open/z", { initial: { status: 401 } }), TypeError);
});

test("a gap within the log keeps the values", async (t) => {
  const stream = 'key: a\ndata: 1\nid: e-9\n\nevent: freshet.gap\ndata: {"reason":"unknown"}\nid: e-10\n\n';
  t.mock.method(globalThis, "fetch", async () => new Response(stream, { headers: { "Content-Type": "text/event-stream" } }));
  const list = follow(t, "a");
  await new Promise((done) => list.on("gap", done));
  assert.equal(textsOf(list.state()), "a=1");
});

test("an empty state is told from one that is loading", async (t) => {
  const list = follow(t, "open/empty");
  assert.equal(list.state().loading, true);
  assert.equal((await new Promise((done) => list.subscribe((state) => state.loading || done(state)))).size, 0);
});

test("off removes one listener of one type", async (t) => {
  await publish({ topic: "open/off", data: "1" }, { topic: "open/off", event: "goal", data: "2" });
  const seen = [];
  const listener = ({ text }) => seen.push(text);
  follow(t, "open/off", { from: "oldest" }).on("message", listener).on("goal", listener).off("message", listener).off("goal", () => {});
  await until(() => seen.length);
  assert.deepEqual(seen, ["2"]);
});

const documentOf = (n) => `\ufeff${n}\n ${"the same text, ".repeat(50)}${"äå😀😁".match(/./gu)[n % 4]}${"and more of it. ".repeat(50)}\n`;

// update publishes values of the key "k" until one has come as a delta, and returns the last number.
async function update(following, topic, n) {
  do {
    await publish({ topic, key: "k", data: documentOf(++n) });
    await until(() => following.state(topic).get("k")?.text === documentOf(n));
  } while (!following.state(topic).get("k").delta);
  return n;
}

test("deltas arrive as whole values, for each topic", async (t) => {
  const following = follow(t, ["open/d1", "open/d2"], { delta: true, every: "100ms" });
  let n = 0;
  for (const topic of ["open/d1", "open/d2", "open/d1", "open/d2"]) n = await update(following, topic, n);
  assert.ok(following.state("open/d2").get("k").delta.length < 60);
  const removed = new Promise((done) => following.on("message", done));
  await publish({ topic: "open/d2", key: "k", data: documentOf(n), remove: true });
  assert.equal((await removed).text, documentOf(n));
  assert.equal(following.state("open/d2").size, 0);
});

test("after a delta for another base, the value comes whole and nothing is skipped", async (t) => {
  const { fetch } = globalThis;
  let connections = 0;
  const damage = new TransformStream({ transform: (text, out) => out.enqueue(text.replaceAll("the same", "the SAME")) });
  t.mock.method(globalThis, "fetch", async (url, options) => {
    const response = await fetch(url, options);
    if (options.method || connections++) return response;
    return new Response(response.body.pipeThrough(new TextDecoderStream()).pipeThrough(damage).pipeThrough(new TextEncoderStream()), response);
  });
  await publish({ topic: "open/d3", key: "k", data: documentOf(0) });
  const [texts, reasons] = [[], []];
  const following = follow(t, "open/d3", { delta: true }).on("message", ({ text }) => texts.push(text));
  following.on("status", (_, reason) => reason && reasons.push(reason));
  await until(() => texts.length);
  for (let n = 1; connections < 2; n++) {
    await publish({ topic: "open/d3", key: "k", data: documentOf(n) });
    await until(() => texts.length > n);
  }
  assert.deepEqual(texts.map((text) => parseInt(text)), [...texts.keys()]);
  assert.equal(texts.at(-1), documentOf(texts.length - 1));
  assert.match(reasons.join(), /another base/);
});
