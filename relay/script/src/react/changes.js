// Tells when a component's token function may be that of another login. One that is written inline
// is new in every render, and calling it may cost a request. So the renders that events cause do
// not count, and calls are paced.

/**
 * @import { Options } from "../../freshet.js"
 * @import { TopicState } from "../../react.js"
 * @import { View } from "./view.js"
 * @typedef {{ view: View, state: TopicState, options: Options }} Render
 */

// All times are in ms.
const FIRST_PAUSE = 250;
const LONGEST_PAUSE = 8e3;
const QUIET = 30e3; // without a run, after which the pauses start over

/** Whether the current commit shows a new state in any component, which also renders its children. */
let showsNewState = false;

/** A TokenWatch compares the token functions of a component's renders. */
export class TokenWatch {
  /** @type {Render | undefined} */
  #last;
  /** Whether the last two renders had the same function, so that it is not written inline. */
  #isStable = false;

  /** @param {Render} render that React has committed */
  committed(render) {
    const { view, state, options } = render;
    const last = this.#last;
    this.#last = render;
    if (!last || last.options === options) return; // strict mode repeats effects

    if (view === last.view && state !== last.state) markNewState();
    const wasStable = this.#isStable;
    this.#isStable = options.token === last.options.token;
    if (this.#isStable || view.id !== last.view.id) return; // a view with another id asks anyway

    // The effects of a parent run after those of its children.
    queueMicrotask(() => {
      if (wasStable || !showsNewState) view.stream?.checkLogin();
    });
  }
}

function markNewState() {
  if (showsNewState) return;
  showsNewState = true;
  // The second microtask follows those that the commit's other effects add.
  queueMicrotask(() => queueMicrotask(() => (showsNewState = false)));
}

/** A Pacer runs a job soon after each request, with pauses that double while requests keep coming. */
export class Pacer {
  #job;
  #pause = 0;
  #lastRun = -Infinity;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {() => void} job */
  constructor(job) {
    this.#job = job;
  }

  request() {
    const idle = Math.abs(Date.now() - this.#lastRun);
    if (idle > QUIET) this.#pause = 0;
    this.#timer ??= setTimeout(() => this.#run(), Math.max(this.#pause - idle, 0));
  }

  cancel() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #run() {
    this.#timer = undefined;
    this.#lastRun = Date.now();
    this.#pause = Math.min(2 * this.#pause || FIRST_PAUSE, LONGEST_PAUSE);
    this.#job();
  }
}
