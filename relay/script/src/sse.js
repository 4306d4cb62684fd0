// The transport for Server-Sent Events. It uses fetch, since EventSource can send no token, and
// hides statuses and the fields key and remove.

import { isForOtherRequest } from "./fingerprint.js";
import { outcomeOf } from "./refusal.js";

/** @import { Block, Outcome, Receiver, Request, StreamHeaders, Transport } from "./types.js" */

const OTHER_REQUEST = "a cache sent the response to another request: it must pass on the whole query, and have it in its key";

/** A pulse's Unix time in ms, in base 36, or a gateway's word. Ages tells which. */
const PULSE_COMMENT = /^:[\da-z]{8}$/;

/** React Native's fetch returns a response only when it is complete. */
export function canStream() {
  return !!globalThis.TextDecoderStream && !!globalThis.Response && "body" in Response.prototype;
}

/** @type {Transport} */
export function openSSE(request, receiver) {
  const controller = new AbortController();
  const { signal } = controller;
  /** @type {Receiver["receive"]} */
  const receive = (blocks, headers) => {
    if (!signal.aborted) receiver.receive(blocks, headers);
  };
  read(request, signal, receive)
    .catch((error) => /** @type {Outcome} */ ({ kind: "failed", reason: `${error}` }))
    .then((outcome) => {
      if (!signal.aborted) receiver.end(outcome);
    });
  return {
    close: () => controller.abort(),
    probe: () => probe(request, signal),
  };
}

/**
 * Requests only the headers of a stream. With other credentials, a browser would use another connection.
 * @param {Request} request
 * @param {AbortSignal} signal
 */
export function probe(request, signal) {
  return fetch(request.url, { ...fetchOptionsOf(request, "text/event-stream"), method: "HEAD", signal });
}

/**
 * Returns the options of fetch that carry a login, and bypass the browser's cache, which would replay
 * old segments. React Native's fetch would instead add a parameter that defeats a CDN.
 * @param {Request} request
 * @param {string} accept
 * @returns {RequestInit}
 */
export function fetchOptionsOf({ token, withCredentials }, accept) {
  return {
    headers: { Accept: accept, ...(token && { Authorization: `Bearer ${token}` }) },
    credentials: withCredentials ? "include" : "same-origin",
    ...(canStream() && { cache: "no-store" }),
  };
}

/**
 * @param {Request} request
 * @param {AbortSignal} signal
 * @param {Receiver["receive"]} receive
 * @returns {Promise<Outcome>}
 */
async function read(request, signal, receive) {
  const response = await fetch(request.url, { ...fetchOptionsOf(request, "text/event-stream"), signal });
  const isStream = response.status === 200 && response.headers.get("Content-Type")?.startsWith("text/event-stream");
  if (!isStream) return outcomeOf(response, request.url);
  if (isForOtherRequest(response, request.url)) return { kind: "failed", reason: OTHER_REQUEST };

  const parser = new Parser();
  const headers = headersOf(response);
  if (!response.body?.getReader) {
    receive(parser.parse(await response.text()), headers);
    return { kind: "closed", isUnstreamed: true };
  }
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  while (!signal.aborted) {
    const { done, value } = await reader.read();
    if (done) break;
    receive(parser.parse(decoder.decode(value, { stream: true })), headers);
  }
  return { kind: "closed" };
}

/**
 * @param {Response} response
 * @returns {StreamHeaders}
 */
function headersOf({ headers }) {
  const seconds = parseInt(headers.get("Age") ?? "");
  return {
    age: seconds >= 0 ? seconds * 1e3 : undefined,
    date: Date.parse(headers.get("Date") ?? "") || undefined,
    ignoresCookies: headers.get("Freshet-Cookies") === "ignored",
  };
}

/** A Parser reads a relay's event stream, whose lines end with a line feed. */
export class Parser {
  #rest = "";
  /** @type {Record<string, string>} */
  #fields = {};

  /**
   * Returns the blocks that a text completes.
   * @param {string} text
   */
  parse(text) {
    const lines = text.split("\n");
    lines[0] = this.#rest + lines[0];
    this.#rest = lines.pop() ?? "";
    /** @type {Block[]} */
    const blocks = [];
    for (const line of lines) {
      if (!line) {
        blocks.push(this.#fields);
        this.#fields = {};
        continue;
      }
      const [prefix, name] = /^(\w*):? ?/.exec(line) ?? [""];
      const value = line.slice(prefix.length);
      if (name === "retry") blocks.push({ retry: parseInt(value) || undefined });
      else if (PULSE_COMMENT.test(line)) blocks.push({ pulseTime: parseInt(value, 36) });
      else if (name === "data" && "data" in this.#fields) this.#fields.data += `\n${value}`;
      else if (name) this.#fields[name] = value;
    }
    return blocks;
  }
}
