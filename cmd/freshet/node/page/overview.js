// Load, relays and feeds, from GET /top. Rates are differences between two samples.

import { get, poll } from "./api.js";
import { deliveryRate, elapsed, increase, sumOf } from "./rates.js";
import { showRelays } from "./relays.js";
import { $, duration, number, pill, table, topicLink } from "./view.js";

/**
 * @typedef {object} Census One relay. An older release omits the optional fields.
 * @property {string} time
 * @property {string} ready why it is not ready; "" if it is
 * @property {string} region
 * @property {string} [version]
 * @property {number} [memory]
 * @property {number} [memory_limit]
 * @property {number} [connections]
 * @property {number} [connection_limit]
 * @property {number} [arrivals_waiting]
 * @property {number} [subscriber_limit]
 * @property {boolean} [congested]
 * @property {{name: string, region?: string, version?: string, state: string, link?: {quiet_seconds: number}}[]} [missing]
 *   members without a census
 * @property {number} subscribers
 * @property {number} deliveries
 * @property {number} timed
 * @property {number} delay
 * @property {number} topic_count
 * @property {Record<string, number>} refused
 * @property {{topic: string, subscribers: number, head: number, epoch: number}[]} topics
 * @property {{client: string, taken: number}[]} clients
 * @property {{client: string, cores: number, throttled: boolean}[]} [costly]
 * @property {{client: string, topic: string, seconds: number}[] | null} slow
 * @property {{feed: string, lag: number, event_delay?: number, topics?: number, status?: string, demand?: Demand}[] | null} feeds
 * @property {{view: string, sources: number, lag: number, events: number, errors?: Record<string, number>, last_error?: string}[]} [views]
 */
/** @typedef {{count: number, keys?: string[]}} KeyGroup */
/** @typedef {{max_keys: number} & Record<"wanted" | "subscribed" | "waiting" | "refused" | "without_value", KeyGroup>} Demand */
/** @typedef {{name: string, now: Census, before: Census, first: Census}} Relay */

const interval = 2000, chartPoints = 900, lookback = 600_000, topRows = 12;
/** @type {{time: number, relays: Map<string, Census>}[]} */
const samples = [];
/** @type {Record<string, number[]>} */
const charts = { viewers: [], deliveries: [], delay: [] };

export function startOverview() {
  poll(interval, () => /** @type {Promise<Record<string, Census>>} */ (get("top")), show, message => {
    $("dashboard").hidden = false;
    $("dashboard").classList.add("stale");
    document.title = "disconnected · freshet admin";
    $("health").replaceChildren(pill("disconnected", "bad"));
    $("trouble").textContent = `The relay does not respond (${message}). The figures below are stale.`;
  });
}

/** @param {Record<string, Census>} response */
function show(response) {
  const entries = Object.entries(response);
  samples.push({ time: Date.now(), relays: new Map(entries) });
  while (Date.now() - samples[0].time > lookback) samples.shift();
  const relays = entries.map(([name, now]) => ({
    name, now,
    before: samples.at(-2)?.relays.get(name) ?? now,
    first: samples.find(s => s.relays.has(name))?.relays.get(name) ?? now,
  }));
  showRelays(relays);
  showCharts(relays);
  showFeeds(relays);
  showDemand(relays);
  showViews(relays);
  showTopTopics(relays);
  showClients(relays);
  showRejections(relays);
  $("dashboard").hidden = false;
  $("dashboard").classList.remove("stale");
  document.title = `${$("viewers").textContent} viewers · freshet admin`;
}

/** @param {Relay[]} relays */
function showCharts(relays) {
  /** @param {(r: Relay) => number} value */
  const sum = value => relays.reduce((total, r) => total + value(r), 0);
  draw("viewers", sum(r => r.now.subscribers));
  if (samples.length < 2) return; // no rates yet
  draw("deliveries", sum(deliveryRate));
  const timed = sum(r => increase(r.before.timed, r.now.timed));
  draw("delay", timed ? 1000 * sum(r => increase(r.before.delay, r.now.delay)) / timed : charts.delay.at(-1) ?? 0);
  if (!timed) $("delay").textContent = "–";
  // A delivery is timed when the kernel takes it.
  if (relays.some(r => r.now.congested)) $("delay").textContent = "?";
}

/** @param {string} id @param {number} value */
function draw(id, value) {
  const line = charts[id];
  if (line.push(value) > chartPoints) line.shift();
  $(id).textContent = id === "delay" ? value.toFixed(1) : number(value);
  const max = Math.max(1, ...line), step = 900 / Math.max(1, line.length - 1);
  const points = line.map((v, i) => `L${i ? i * step : -9} ${86 - 80 * v / max}`);
  $(`${id}Line`).setAttribute("d", `M-9 99 ${points.join(" ")} H909 V99 Z`); // closed outside the view box
}

/** It warns where FreshetOriginLate does. @param {number | undefined} seconds */
function eventDelayCell(seconds) {
  if (seconds === undefined) return "–";
  return seconds > 10 ? pill(duration(seconds), "warning") : duration(seconds);
}

/** @param {Relay[]} relays */
function showFeeds(relays) {
  const feeds = relays.flatMap(r => (r.now.feeds ?? []).map(f => ({ ...f, relay: r.name })))
    .sort((a, b) => Number(a.status === "up") - Number(b.status === "up") || a.feed.localeCompare(b.feed));
  $("feedsSection").hidden = feeds.length === 0;
  table("feeds", ["Feed", "Lag", "Event delay", "On-demand topics", "Relay", "Status"], feeds.map(f => [
    f.feed, duration(f.lag), eventDelayCell(f.event_delay), f.topics ? number(f.topics) : "–", f.relay,
    f.status ? pill(f.status, f.status === "up" ? "good" : f.status === "down" ? "bad" : "warning") : "–",
  ]));
}

/** @param {Relay[]} relays */
function showDemand(relays) {
  const rows = relays.flatMap(r => r.now.feeds ?? []).flatMap(({ feed, demand }) => demand ? [[
    feed,
    keyGroup(demand.wanted),
    `${number(demand.subscribed.count)} of ${number(demand.max_keys)}`,
    keyGroup(demand.waiting),
    keyGroup(demand.refused),
    keyGroup(demand.without_value),
  ]] : []);
  $("demandSection").hidden = rows.length === 0;
  table("demand", ["Feed", "Wanted", "Subscribed", "Waiting", "Refused by allow", "Without a value"], rows);
}

/**
 * The number of keys and the first few. Viewers choose them, so they stay text.
 * @param {KeyGroup} group
 */
function keyGroup({ count, keys = [] }) {
  const shown = keys.slice(0, 3).map(key => key.length > 16 ? `${key.slice(0, 16)}…` : key);
  if (count > shown.length) shown.push("…");
  return count === 0 ? "0" : `${number(count)} (${shown.join(", ")})`;
}

/** One row for each view, over all relays. @param {Relay[]} relays */
function showViews(relays) {
  const parts = relays.flatMap(r => (r.now.views ?? []).map(v => {
    const before = r.before.views?.find(o => o.view === v.view) ?? v;
    return { ...v, rate: increase(before.events, v.events) / elapsed(r), failures: sumOf(Object.values(v.errors ?? {})) };
  }));
  $("viewsSection").hidden = parts.length === 0;
  table("views", ["View", "Sources", "Events/s", "Lag", "Errors", "Last error"], [...new Set(parts.map(v => v.view))].map(name => {
    const its = parts.filter(v => v.view === name), failures = sumOf(its.map(v => v.failures));
    return [
      name, number(sumOf(its.map(v => v.sources))), number(sumOf(its.map(v => v.rate))), duration(Math.max(...its.map(v => v.lag))),
      pill(number(failures), failures ? "warning" : "good"), its.find(v => v.last_error)?.last_error ?? "–",
    ];
  }));
}

/** @param {Relay[]} relays */
function showTopTopics(relays) {
  /** @type {Map<string, {viewers: number, rate: number}>} */
  const topics = new Map();
  for (const r of relays) {
    for (const t of r.now.topics) {
      const old = r.before.topics.find(o => o.topic === t.topic && o.epoch === t.epoch) ?? t;
      const { viewers, rate } = topics.get(t.topic) ?? { viewers: 0, rate: 0 };
      // Every relay sees all events of a topic, so rates do not add up.
      topics.set(t.topic, { viewers: viewers + t.subscribers, rate: Math.max(rate, increase(old.head, t.head) / elapsed(r)) });
    }
  }
  table("topics", ["Topic", "Viewers", "Events/s"], [...topics].sort(([, a], [, b]) => b.viewers - a.viewers)
    .slice(0, topRows).map(([name, t]) => [topicLink(name), number(t.viewers), t.rate.toFixed(1)]));
}

/** @param {Relay[]} relays */
function showClients(relays) {
  const clients = relays.flatMap(r => r.now.clients.map(c => ({ ...c, relay: r.name })));
  table("clients", ["Client", "Viewers", "Relay"], clients.sort((a, b) => b.taken - a.taken)
    .slice(0, topRows).map(c => [c.client.replace("/32", ""), number(c.taken), c.relay]));
  const costly = relays.flatMap(r => (r.now.costly ?? []).map(c => ({ ...c, relay: r.name })));
  table("costly", ["Client", "CPU", "Relay", "Status"], costly.sort((a, b) => b.cores - a.cores).slice(0, topRows).map(c => [
    c.client.replace("/32", ""), `${(100 * c.cores).toFixed(1)}%`, c.relay,
    c.throttled ? pill("throttled", "warning") : pill("ok", "good"),
  ]));
  const slow = relays.flatMap(r => (r.now.slow ?? []).map(s => ({ ...s, relay: r.name })));
  table("slow", ["Client", "Topic", "Stalled for", "Relay"], slow.sort((a, b) => b.seconds - a.seconds)
    .slice(0, topRows).map(s => [s.client, s.topic || "–", duration(s.seconds), s.relay]));
}

/** @param {Relay[]} relays */
function showRejections(relays) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const r of relays) {
    for (const [limit, n] of Object.entries(r.now.refused)) {
      counts.set(limit, (counts.get(limit) ?? 0) + increase(r.first.refused[limit] ?? 0, n));
    }
  }
  table("refused", ["Limit", "Rejections"], [...counts].filter(([, n]) => n > 0).map(([limit, n]) => [`limits.${limit}`, number(n)]));
}
