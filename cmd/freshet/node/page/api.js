// Requests to the admin listener.

/** The key of the admin token in sessionStorage. */
export const tokenKey = "freshet.admin_token";

const timeout = 15_000;

/** After so many milliseconds without a response, what the page shows no longer counts as current. */
const overdueAfter = 5000;

/** Aborted when the relay responds 401. All polling ends then. */
export const session = new AbortController();

/** How far the relay's clock is ahead of the browser's, in milliseconds. */
let clockOffset = 0;

/** The relay's time, by which ages are right even if the browser's clock is not. */
export const relayTime = () => Date.now() + clockOffset;

/**
 * Moves relayTime into the second that a response names. It stays as it is while the clocks agree.
 * @param {string | null} date the Date header @param {number} sent the browser's time of the request
 */
function adjustClock(date, sent) {
  const second = Date.parse(date ?? "");
  if (Number.isNaN(second)) return;
  clockOffset = Math.min(Math.max(clockOffset, second - Date.now()), second + 1000 - sent);
}

/**
 * @param {string} path @param {Record<string, string>} [query]
 * @returns {Promise<unknown>} the JSON body; null after a 204
 */
export async function get(path, query) {
  const token = sessionStorage.getItem(tokenKey);
  const sent = Date.now();
  const response = await fetch(`${path}?${new URLSearchParams(query)}`, {
    headers: token ? { Authorization: `Bearer ${token}` } : {},
    cache: "no-store",
    signal: AbortSignal.timeout(timeout),
  });
  adjustClock(response.headers.get("Date"), sent);
  if (response.status === 401) session.abort();
  if (response.ok) return response.status === 204 ? null : response.json();
  const problem = await response.json().catch(() => ({}));
  throw new Error(problem.detail ?? `status ${response.status}`);
}

/**
 * Loads and shows something now, and again at an interval.
 * @template T
 * @param {number} interval in milliseconds
 * @param {() => Promise<T>} load @param {(result: T) => void} show @param {(message: string) => void} fail
 * @param {(message: string) => void} [warn] is called when a response is overdue, but may still come
 * @returns {() => void} stops polling, and discards a response that is in flight
 */
export function poll(interval, load, show, fail, warn = fail) {
  let stopped = false;
  const active = () => !stopped && !session.signal.aborted;
  (async () => {
    while (active()) {
      const overdue = setTimeout(() => {
        if (active()) warn(`waiting for over ${overdueAfter / 1000} s`);
      }, overdueAfter);
      try {
        const result = await load();
        if (active()) show(result);
      } catch (error) {
        if (active()) fail(error instanceof Error ? error.message : String(error));
      }
      clearTimeout(overdue);
      await new Promise(resolve => setTimeout(resolve, interval));
    }
  })();
  return () => { stopped = true; };
}
