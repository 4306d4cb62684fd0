// All times are in ms.
const DEFAULT_RETRY = 2e3;
const SEGMENT_RETRY = 4e3;
const LOGIN_RETRY = 1e3;
const MOVE_RETRY = 250;
const LONGEST_WAIT = 30e3;

/** How often a failed move is repeated quickly. A load balancer may pick the draining relay again. */
const MOVE_REPEATS = 3;

/** A Backoff says how long to wait before the next attempt. */
export class Backoff {
  #random;
  #retry = DEFAULT_RETRY;
  /** Whether the server has chosen #retry for this client and the next wait. */
  #isTold = false;
  #failures = 0;
  /** The shortest delay that the relay names, if it has named none since the stream opened; else 0. */
  #least = 0;
  /** How often the current move was repeated; MOVE_REPEATS if there is none. */
  #moveRepeats = MOVE_REPEATS;

  /** @param {() => number} random in [0, 1) */
  constructor(random) {
    this.#random = random;
  }

  /** What a crowd adds to the relay's delay, which is otherwise at most twice the shortest. */
  get crowdSpread() {
    return Math.max(this.#retry - 2 * (this.#least || DEFAULT_RETRY), 0);
  }

  /** @param {number} retry that the server asks for */
  tell(retry) {
    this.#retry = retry;
    this.#isTold = true;
    this.#least = 0;
    this.reset();
  }

  /** @param {number} [least] the relay's setting retry, to which it adds a random part */
  opened(least) {
    this.#least = least || DEFAULT_RETRY;
    this.reset();
  }

  reset() {
    this.#failures = 0;
    this.#moveRepeats = MOVE_REPEATS;
  }

  moving() {
    this.#moveRepeats = 0;
  }

  /** Returns 0 if the failure counts as any other. */
  forMove() {
    return this.#moveRepeats < MOVE_REPEATS ? this.#spread(MOVE_RETRY, this.#moveRepeats++, 0.5) : 0;
  }

  /**
   * @param {boolean} isSegmented whether a cache may have given the same retry to all viewers
   * @param {boolean} wasLive whether a stream has broken. The wait then has only its random part,
   *   unless the relay has named a delay as it closed the stream.
   */
  afterFailure(isSegmented, wasLive) {
    const isExact = this.#isTold && !isSegmented;
    const least = wasLive ? this.#least : 0;
    const doublings = this.#failures++;
    this.#isTold = false;
    this.#moveRepeats = MOVE_REPEATS;
    if (isExact) return this.#retry >= least ? this.#retry - least : this.#retry * this.#random();
    const first = Math.max(this.#retry, isSegmented ? SEGMENT_RETRY : 1);
    return this.#spread(first, doublings, least ? 0 : 0.5);
  }

  /**
   * A cached token is usually replaced within a moment, so this begins shorter than the relay's delay.
   * @param {number} waits since the last stream
   */
  forToken(waits) {
    return this.#spread(LOGIN_RETRY, waits, 0.5);
  }

  /**
   * @param {number} first
   * @param {number} doublings
   * @param {number} fixed the share of the wait that is not random
   */
  #spread(first, doublings, fixed) {
    const longest = Math.min(first * 2 ** doublings, LONGEST_WAIT);
    return longest * (fixed + this.#random() / 2);
  }
}
