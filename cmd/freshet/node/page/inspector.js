// The state and the newest events of the topic in the URL's fragment. Polling bounds the page's
// work however fast the topic is, and a changed token takes effect at once.

import { get, poll, relayTime, session } from "./api.js";
import { openTrace } from "./tracer.js";
import { $, duration, element, input, number, pill, table } from "./view.js";

/**
 * @typedef {{id?: string, event?: string, key?: string, remove?: boolean, data?: string, time?: string}} TopicEvent
 * @typedef {{events: TopicEvent[], id?: string, more?: boolean, partial?: unknown, ended?: unknown, source?: unknown}} Page
 */

const interval = 500, stateRows = 200, tailRows = 50, tailPages = 10, maxCharacters = 2000;
const dialog = /** @type {HTMLDialogElement} */ ($("inspector"));
let stop = () => {};

export function startInspector() {
  window.onhashchange = open;
  dialog.onclose = () => {
    stop();
    history.replaceState(null, "", location.pathname);
  };
  $("dismiss").onclick = () => dialog.close();
  open();
}

function open() {
  if (session.signal.aborted) return;
  const topic = new URLSearchParams(location.hash.slice(1)).get("topic");
  if (!topic) return dialog.close();
  $("inspected").textContent = topic;
  $("inspectorNotice").textContent = input("keys").value = "";
  $("contents").hidden = true;
  $("keys").oninput = () => follow(topic);
  $("traceKey").onclick = () => openTrace(topic, input("keys").value.trim());
  dialog.showModal();
  follow(topic);
}

/** @param {string} topic */
function follow(topic) {
  const keys = input("keys").value.trim();
  $("traceKey").toggleAttribute("disabled", /[,*]/.test(keys)); // a list or a prefix
  /** @param {Record<string, string>} start @returns {Promise<Page>} */
  const read = async start => {
    const page = await get("events", { topic, ...start, format: "json", limit: String(stateRows), ...(keys ? { keys } : {}) });
    return /** @type {Page | null} */ (page) ?? { events: [], ended: true };
  };
  // A page ends before each gap, so the newest events may be on a later one.
  const readTail = async () => {
    let tail = await read({ from: `-${tailRows}` });
    for (let pages = 1; tail.more && tail.id && pages < tailPages; pages++) {
      const next = await read({ last_event_id: tail.id });
      tail = { ...next, events: [...tail.events, ...next.events].slice(-tailRows) };
    }
    return tail;
  };
  stop();
  stop = poll(interval, () => Promise.all([read({ from: "state" }), readTail()]), pages => show(topic, pages), message => {
    $("inspectorNotice").textContent = `Cannot read this topic: ${message}`;
    $("contents").hidden = true;
  }, message => {
    $("inspectorNotice").textContent = `The relay does not respond (${message}). Any values below are stale.`;
  });
  $("pause").textContent = "Pause";
  $("pause").onclick = () => {
    stop();
    $("pause").textContent = "Resume";
    $("pause").onclick = () => follow(topic);
  };
}

/** @param {string} topic @param {[Page, Page]} pages */
function show(topic, [state, tail]) {
  const values = state.events.toSorted((a, b) => (a.key ?? "").localeCompare(b.key ?? ""));
  table("state", ["Key", "Age", "Value"], values.map(e => [keyButton(e), age(e), data(e)]), "No state.");
  $("state").onclick = ({ target }) => {
    if (target instanceof HTMLButtonElement) openTrace(topic, target.value);
  };
  table("tail", ["ID", "Type", "Key", "Data"],
    tail.events.toReversed().map(e => [e.id ?? "", e.event ?? "message", e.key ?? "–", data(e)]), "No events.");
  $("contents").hidden = false;
  $("inspectorNotice").textContent = [
    state.partial && "The state is partial: it has lost keys, or has values that precede a gap.",
    state.more && `Showing ${number(values.length)} values; filter by key to see others.`,
    tail.more && "The live tail lacks the newest events; use freshet tail.",
    tail.source && "The topic's source is down.",
    tail.ended && "The topic has ended.",
  ].filter(Boolean).join(" ");
}

/** @param {TopicEvent} event */
function keyButton({ key }) {
  if (!key) return "–";
  return Object.assign(element("button", key), { className: "link", value: key, title: `Trace ${key}` });
}

/** In whole seconds, as precise as the relay's clock is known. @param {TopicEvent} event */
function age({ time }) {
  if (!time) return "–";
  const seconds = Math.floor(Math.max(0, relayTime() - Date.parse(time)) / 1000);
  return seconds < 60 ? `${seconds} s` : duration(seconds);
}

/** @param {TopicEvent} event */
function data({ remove, data = "" }) {
  if (remove) return pill("removed", "warning");
  return element("code", data.length > maxCharacters ? `${data.slice(0, maxCharacters)}…` : data);
}
