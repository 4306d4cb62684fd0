import { parseOrKeep } from "./event.js";

/** @import { Outcome } from "./types.js" */

/**
 * Returns what a response means that is no stream. A proxy answers with any status while the relay
 * is deployed, so only the relay's own 204 is an end, and only its own problem is a refusal.
 * Both are no-store, a header that pages of other origins may read too.
 * @param {Response} response
 * @param {string} url
 * @returns {Promise<Outcome>}
 */
export async function outcomeOf(response, url) {
  const { status, headers } = response;
  const mayBeRelays = headers.get("Cache-Control")?.includes("no-store");
  if (mayBeRelays && status === 204) return { kind: "ended" };
  const isLasting = status >= 400 && status < 500 && status !== 408 && status !== 429;
  if (mayBeRelays && isLasting && headers.get("Content-Type")?.startsWith("application/problem+json")) {
    const body = await response.text();
    if (isRelaysProblem(parseOrKeep(body), status)) return { kind: "refused", status, reason: body };
  }
  const relay = url.replace(/\/events[/?].*/, "/");
  const reason = `no event stream from the relay at ${relay} (status ${status})`;
  const seconds = Math.min(Number(headers.get("Retry-After")), 60);
  return { kind: "failed", status, reason, retry: seconds > 0 ? seconds * 1e3 * (1 + Math.random()) : undefined };
}

/**
 * Gateways use RFC 9457 too, but unlike the relay they give a type or an instance.
 * @param {any} problem
 * @param {number} status
 */
function isRelaysProblem(problem, status) {
  return problem?.status === status && !!problem.title && !!problem.detail && !problem.type && !problem.instance;
}
