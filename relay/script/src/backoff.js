// All times are in ms.
const DEFAULT_RETRY = 2e3;
const SEGMENT_RETRY = 4e3;
const LOGIN_RETRY = 1e3;
const LONGEST_WAIT = 30e3;

/** A Backoff says how long to wait before the next attempt. */
export class Backoff {
  #random;
  #retry = DEFAULT_RETRY;
  /** Whether the server has chosen #retry for this client and the next wait. */
  #isTold = false;
  #failures = 0;

  /** @param {() => number} random in [0, 1) */
  constructor(random) {
    this.#random = random;
  }

  /** @param {number} retry that the server asks for */
  tell(retry) {
    this.#retry = retry;
    this.#isTold = true;
    this.reset();
  }

  reset() {
    this.#failures = 0;
  }

  /** @param {boolean} isSegmented whether a cache may have given the same retry to all viewers */
  afterFailure(isSegmented) {
    const isExact = this.#isTold && !isSegmented;
    const doublings = this.#failures++;
    this.#isTold = false;
    if (isExact) return this.#retry;
    return this.#spread(Math.max(this.#retry, isSegmented ? SEGMENT_RETRY : 1), doublings);
  }

  /**
   * A cached token is usually replaced within a moment, so this begins shorter than the relay's delay.
   * @param {number} waits since the last stream
   */
  forToken(waits) {
    return this.#spread(LOGIN_RETRY, waits);
  }

  /**
   * @param {number} first
   * @param {number} doublings
   */
  #spread(first, doublings) {
    const longest = Math.min(first * 2 ** doublings, LONGEST_WAIT);
    return longest * (0.5 + this.#random() / 2);
  }
}
