// The handover from a detour's WebSocket to SSE.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Clock } from "./clock.js";
import { Connection } from "./connection.js";
import { Replica } from "./replica.js";

const START = 1.8e12;
const event = (n) => ({ id: `x-${n}`, data: `${n}` });
const control = (name, more) => ({ event: `freshet.${name}`, data: JSON.stringify({ time: Date.now(), interval: 3000 }), ...more });
const opening = (n) => [control("open", { id: `x-${n}` }), control("pulse")];
const textOf = (block) => `${Object.entries(block).map(([name, value]) => `${name}: ${value}\n`).join("")}\n`;

/** Returns a client that has read event 1 on a detour, and has just requested SSE again. */
async function setUp(t) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"], now: START });
  t.mock.method(Math, "random", () => 0);
  const [streams, sockets, events, reports, probes] = [[], [], [], [], []];
  t.mock.method(globalThis, "fetch", async (url, { signal, method }) => {
    if (method === "HEAD") {
      probes.push(signal);
      return new Response();
    }
    const body = new ReadableStream({ start: (controller) => streams.push({ url, signal, controller }) });
    return new Response(body, { headers: { "Content-Type": "text/event-stream" } });
  });
  globalThis.WebSocket = class {
    constructor() {
      sockets.push(this);
    }
    send() {}
    close() {
      this.isClosed = true;
    }
  };
  const subscription = { relay: "http://relay.example/", topics: ["a"], from: "state" };
  const clock = new Clock(() => Date.now(), () => Date.now());
  const replica = new Replica(subscription, { keys: ["*"] }, clock);
  const connection = new Connection(subscription, {}, replica, clock, {
    receive: (blocks) => events.push(...blocks.flatMap((block) => replica.apply(block)).map(({ text }) => text)),
    report: (status) => reports.push(status),
    reportDelay: () => reports.push("late"),
    loggedIn() {},
    changed() {},
    needsEvents: () => true,
  });
  const settle = () => new Promise((resolve) => setImmediate(resolve));
  const overSocket = (...blocks) => blocks.forEach((block) => sockets[0].onmessage({ data: JSON.stringify(block) }));
  function overSSE(...blocks) {
    streams.at(-1).controller.enqueue(new TextEncoder().encode(blocks.map(textOf).join("")));
    return settle();
  }
  function passUntil(isOver, each) {
    for (let steps = 0; !isOver(); steps++) {
      assert.ok(steps < 1000, "the client has not connected");
      each?.();
      t.mock.timers.tick(250);
    }
  }
  const awaitStream = (count) => passUntil(() => streams.length === count, () => overSocket(control("pulse")));

  connection.policy.start();
  await overSSE(...opening(0));
  passUntil(() => sockets.length);
  overSocket(...opening(0), event(1));
  awaitStream(2);
  reports.length = 0;
  return { connection, replica, streams, socket: sockets[0], events, reports, probes, overSocket, overSSE, awaitStream, settle };
}

test("SSE takes over at the WebSocket's place, whichever of them is ahead", async (t) => {
  for (const place of [1, 2, 3, 4]) {
    await t.test(`after event ${place}`, async (t) => {
      const { replica, streams, socket, events, reports, overSocket, overSSE } = await setUp(t);
      assert.match(streams[1].url, /last_event_id=x-1/);
      overSocket(...[2, 3, 4].filter((n) => n <= place).map(event));
      assert.ok(!socket.isClosed);
      await overSSE(...opening(1), event(2), event(3));
      assert.equal(!!socket.isClosed, place < 4);
      await overSSE(event(4), event(5));
      assert.deepEqual(events, ["1", "2", "3", "4", "5"]);
      assert.deepEqual([socket.isClosed, streams[1].signal.aborted, replica.proof.holds, reports], [true, false, true, []]);
    });
  }
});

test("a return that fails leaves the WebSocket alone, and is repeated later", async (t) => {
  const { streams, socket, events, reports, overSocket, awaitStream, settle } = await setUp(t);
  const failedAt = Date.now();
  streams[1].controller.error(new Error("reset"));
  await settle();
  overSocket(event(2));
  awaitStream(3);
  assert.equal(Math.round((Date.now() - failedAt) / 1e3), 30);
  assert.deepEqual([events, !!socket.isClosed, reports], [["1", "2"], false, []]);
});

test("new keys and a stop both end a return", async (t) => {
  for (const interrupt of [(connection) => connection.updateKeys(true), (connection) => connection.policy.stop()]) {
    await t.test(async (t) => {
      const { connection, streams } = await setUp(t);
      interrupt(connection);
      assert.ok(streams[1].signal.aborted);
    });
  }
});

test("a detour's HEAD request ends with its WebSocket", async (t) => {
  const endings = {
    stop: ({ connection }) => connection.policy.stop(),
    reconnect: ({ connection }) => connection.policy.reconnect(),
    return: ({ overSSE }) => overSSE(...opening(1)),
  };
  for (const [name, end] of Object.entries(endings)) {
    await t.test(name, async (t) => {
      const client = await setUp(t);
      const signal = client.probes.at(-1);
      assert.equal(signal?.aborted, false);
      await end(client);
      assert.ok(signal.aborted);
    });
  }
});
