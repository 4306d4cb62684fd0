/** @import { Effects } from "./policy.js" */

const SHORTEST_PAUSE = 1e3; // ms

/**
 * A Renewal asks for the next login while the stream still runs on the old one. The page's function
 * may fail, hang or return a cached token, so it is asked again whenever half the time has passed.
 */
export class Renewal {
  #effects;
  /** The ms that the login will have left when the timer elapses; 0 = no timer runs. */
  #left = 0;
  #lastAsked = -Infinity;

  /** @param {Effects} effects */
  constructor(effects) {
    this.#effects = effects;
  }

  /** @param {number} left ms until the login expires */
  begin(left) {
    if (this.#left) return;
    // The relay warns of a short-lived token as soon as the stream opens. Without a pause, each
    // renewal would bring the next.
    const pause = Math.max(left / 2, SHORTEST_PAUSE);
    const wait = Math.min(pause, this.#lastAsked + pause - this.#effects.now());
    this.#left = left;
    if (wait > 0) this.#askIn(wait);
    else this.ask();
  }

  ask() {
    this.#lastAsked = this.#effects.now();
    if (this.#left > SHORTEST_PAUSE) this.#askIn(this.#left / 2);
    else this.#left = 0;
    this.#effects.logIn("renewal");
  }

  cancel() {
    this.#left = 0;
    this.#effects.clearTimer("renewal");
  }

  /** @param {number} wait */
  #askIn(wait) {
    this.#left = Math.max(this.#left - wait, 1);
    this.#effects.setTimer("renewal", wait);
  }
}
