// The transport for WebSocket; see docs/reference/websocket.md.

import { parseOrKeep } from "./event.js";
import { covers, escapeKey } from "./keys.js";
import { outcomeOf } from "./refusal.js";
import { fetchOptionsOf } from "./sse.js";

/** @import { Block, Outcome, Request, Transport } from "./types.js" */

const NORMAL_CLOSURE = 1000;
const ABNORMAL_CLOSURE = 1006;
const HTTP_CLOSURES = 4000; // plus the status
const END_CHECK_TIMEOUT = 3e3; // ms; within the policy's wait for a first byte

/** @type {Transport} */
export function openWebSocket(request, receiver) {
  const protocols = request.token ? ["freshet", `bearer.${encodeToken(request.token)}`] : [];
  const socket = new WebSocket(`${request.url.replace(/^http/, "ws")}&heartbeat=true`, protocols);
  /** @type {string[][]} the filters that the relay has yet to acknowledge */
  const pending = [];
  let hasMessages = false;
  let isClosed = false;

  /** @param {Outcome} outcome */
  function end(outcome) {
    if (!isClosed) receiver.end(outcome);
  }

  socket.onmessage = ({ data }) => {
    if (isClosed) return;
    hasMessages = true;
    const message = parseOrKeep(data);
    if (message?.event === "freshet.ack") pending.shift();
    // The next request has the same keys, and the relay answers it with a refusal or a delay.
    if (message?.event === "freshet.error") return end({ kind: "failed", reason: message.error?.detail });
    receiver.receive(blocksOf(message, pending));
  };
  /** @param {{ code: number, reason?: string }} closure */
  async function closed({ code, reason = "" }) {
    socket.onclose = null;
    if (isClosed) return;
    // Firefox can drop messages that precede a close. So if none has come, a JSON request may have to
    // check the end. Otherwise the subscription ends only with freshet.end, as over SSE.
    const hasOnlyEnd = code === NORMAL_CLOSURE && reason === "the topic has ended" && !hasMessages;
    if (hasOnlyEnd) return end({ kind: (await mayHaveEvents(request)) ? "closed" : "ended" });
    // A client without an Origin, which no browser is, gets a refusal as a status that it cannot see.
    const mayBeRefused = code === ABNORMAL_CLOSURE && !hasMessages && !globalThis.document && !request.isDetour;
    const refusal = mayBeRefused && (await askOverHTTP(request).catch(() => undefined));
    end(refusal || outcomeOfClosure(code, reason, hasMessages));
  }
  socket.onclose = closed;
  // Some clients throw without a listener, and Node's has no close event after a failed handshake.
  socket.onerror = () => {
    if (!hasMessages && socket.onclose) closed({ code: ABNORMAL_CLOSURE });
  };

  return {
    close() {
      isClosed = true;
      socket.close();
    },
    setKeys(keys) {
      pending.push(keys);
      socket.send(JSON.stringify({ keys: keys.map(escapeKey), ref: "keys" }));
    },
  };
}

/**
 * A subprotocol is an HTTP token, which has no parentheses.
 * @param {string} token
 */
function encodeToken(token) {
  return encodeURIComponent(token).replace(/[()]/g, escape);
}

/**
 * @param {Block} message
 * @param {string[][]} pending filters, which the relay had not seen when it sent the message
 * @returns {Block[]}
 */
function blocksOf(message, pending) {
  const { id, event, key } = message ?? {};
  const isOfConnection = event === "freshet.pulse" || event === "freshet.move";
  if (id === undefined && !isOfConnection) return []; // a heartbeat or a reply
  const isForOlderKeys = event === "freshet.keys" && pending.length > 0;
  if (event === "freshet.progress" || isForOlderKeys) return [{ id }];
  // If a later filter has the key again, the relay sends its value anew.
  if (key && !pending.every((filter) => covers(filter, key))) return [{ ...message, isUnwanted: true }];
  return [message];
}

/**
 * @param {number} code
 * @param {string} text
 * @param {boolean} hasMessages
 * @returns {Outcome}
 */
function outcomeOfClosure(code, text, hasMessages) {
  const [prefix, delay] = /^retry=(\d+) ?/.exec(text) ?? [""];
  const reason = text.slice(prefix.length) || `the WebSocket was closed with code ${code}`;
  const retry = delay ? Number(delay) : undefined;
  const status = code - HTTP_CLOSURES;
  // A proxy that restarts may close normally too.
  if (code === NORMAL_CLOSURE) return { kind: "closed" };
  const isRefusal = !hasMessages && [400, 401, 403, 404, 410].includes(status);
  return { kind: isRefusal ? "refused" : "failed", status, reason, retry };
}

/**
 * Requests a JSON page of the same subscription.
 * @param {Request} request
 * @param {AbortSignal} [signal]
 */
function fetchPage(request, signal) {
  const url = `${request.url.replace(/&added=[^&]*/, "")}&format=json&limit=1`;
  return fetch(url, { ...fetchOptionsOf(request, "application/json"), signal });
}

/**
 * Returns the outcome of a JSON page if that is final.
 * @param {Request} request
 * @returns {Promise<Outcome | undefined>}
 */
async function askOverHTTP(request) {
  const response = await fetchPage(request);
  if (response.status !== 200) return outcomeOf(response, request.url);
  const { ended, events } = await response.json();
  return ended && !events.length ? { kind: "ended" } : undefined;
}

/**
 * Reports whether an ended subscription may have more events.
 * @param {Request} request
 */
async function mayHaveEvents(request) {
  if (!request.needsReplay) return false;
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), END_CHECK_TIMEOUT);
  try {
    const { events, status } = await (await fetchPage(request, stop.signal)).json();
    return events?.length > 0 || status === 503; // the problem of a relay that drains
  } catch {
    return false; // a 204, or the page can use only WebSockets
  } finally {
    clearTimeout(timer);
  }
}
