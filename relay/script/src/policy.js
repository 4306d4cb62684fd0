// When to connect, renew, wait and give up. A Policy does no I/O: it is told what has happened, and
// calls its Effects.
//
//	idle ─▶ login ─▶ opening ─▶ open ─▶ idle, if ended or refused
//	          ▲        │         │
//	          ├────────┴─────────┤      at once: next segment, new login, new keys, check
//	          └───── backoff ◀───┘      after a failure, or when the relay says to move
//
// The phase "login" is skipped unless a login is due. A reconnect "at once" leaves the status as it
// is, unless its login or its response takes longer than GRACE. So does a move, while the proof lasts.
//
// A response that does not begin may be held by a buffering proxy, or its relay or connection may be
// dead. A probe, whose response is complete at once, tells which. The stream may open meanwhile.
//
//	opening ─▶ probing ─▶ held ─▶ segments      if only the probe gets through
//	              └─────▶ backoff               if neither does
//
// A browser sends a new fetch over the same dead HTTP/2 or HTTP/3 connection. So the attempt after
// silence is a detour over a WebSocket. Whatever goes wrong there leads back to SSE, and to nothing else.
// A detour that works is left too, after a while; see return.js.
//
// A full network causes silence too. A WebSocket takes several times the bytes, so there each detour
// would silence other pages. So after a recent detour or late pulse, a detour waits for LONG_SILENCE.
// And a detour whose pulses stay late is given up, unless that has already led to a dead connection.

import { Backoff } from "./backoff.js";
import { Renewal } from "./renewal.js";
import { Return } from "./return.js";
import { Segments } from "./segments.js";

/**
 * @import { Status } from "../freshet.js"
 * @import { Occasion } from "./login.js"
 * @import { Outcome, Subscription } from "./types.js"
 * @typedef {"phase" | "grace" | "renewal" | "return" | "detour"} Timer
 */

/**
 * @typedef {object} Effects
 * @property {(segment: string | undefined, isNext: boolean, isDetour: boolean) => void} connect is
 *   answered by heard, opened, pulsed, expires and ended; isNext says that the last segment was complete
 * @property {() => void} probe is answered by probed, or never
 * @property {() => boolean} mayDetour whether a WebSocket can stand in for SSE
 * @property {() => void} tryReturn opens an SSE stream beside the WebSocket; answered by Return.opened,
 *   Return.failed and returned, or never
 * @property {() => void} cancelReturn closes that stream and clears the timer "return", as disconnect does too
 * @property {() => number} proofLeft in ms; 0 or less = there is none
 * @property {() => void} disconnect does nothing without a connection
 * @property {(occasion: Occasion) => void} logIn is answered by loggedIn or loginFailed, or never
 * @property {(status: Status, reason?: string) => void} report may call the Policy, so it comes last
 * @property {(reason: string) => void} reportDelay the grace is over
 * @property {() => void} loggedIn comes before the connection with that login, and may call stop
 * @property {() => void} discard drops the values, which the login may not read
 * @property {(timer: Timer, ms: number) => void} setTimer replaces that timer; answered by elapsed
 * @property {(timer: Timer) => void} clearTimer
 * @property {() => number} now in ms
 * @property {() => number} random in [0, 1)
 */

/**
 * @typedef {object} Credentials
 * @property {boolean} canRenew the page has given a function for login or token
 * @property {boolean} asksFirst token is a function
 * @property {string} [token] the current bearer token
 */

// All times are in ms.
const SILENCE = 45e3; // without a byte, after which a connection without pulses is dead
const RATION = 120e3; // after a detour or a late pulse, during which a detour waits for LONG_SILENCE
const LONG_SILENCE = 53e3; // with the backoff, at most 45 s more than usual; by then TCP has mostly recovered
const FIRST_BYTE = 6e3; // for a response to begin; it doubles while none does, up to SILENCE
const HELD = 1e3; // for a response to follow its probe's, as it does when a relay has only stalled
const LOGIN_TIMEOUT = 10e3;
const NEXT_SEGMENT = 1e3; // a shorter retry marks the regular end of a segment
const GRACE = 2e3;
const HURRY_PAUSE = 1e3; // between reconnects at the end of a login

/** How often a revoked token is replaced before the refusal is final. The page may have cached it. */
const REVOKED_RETRIES = 5;

export const NO_RESPONSE = "the relay's response has not arrived";

export class Policy {
  // static after construction
  toSSE;
  #effects;
  #credentials;
  #backoff;
  #renewal;
  #segments;

  /** @type {"idle" | "login" | "opening" | "probing" | "held" | "open" | "backoff"} */
  #phase = "idle";
  #firstByte = FIRST_BYTE;
  /** The age up to which a pulse is proof; 0 = the stream has none. */
  #bound = 0;
  /** How many streams have fallen silent since the last proof. A large value may be on its way. */
  #silences = 0;
  #openedAt = 0;
  #heardAt = 0;
  /** When the stream last brought proof, or else opened. */
  #provedAt = 0;
  #isSegmentComplete = false;
  /** Whether the connection, or else the next one, is a WebSocket in place of SSE. */
  #isDetour = false;
  #rationedUntil = 0;
  /** A detour was given up, and no SSE stream has opened since. */
  #hasLeftInVain = false;
  #isInGrace = false;
  #lastHurry = -Infinity;

  /** @type {Occasion | undefined} why the page must be asked before the next connection */
  #dueLogin;
  /** How often the login was rejected since the last stream. */
  #denials = 0;
  /** How many of those were revocations. */
  #revocations = 0;
  /** The relay has announced the end of this connection's login. */
  #isExpiring = false;
  /** No stream has opened since refresh(). */
  #isRefreshed = false;

  /**
   * @param {Subscription} subscription
   * @param {Credentials} credentials
   * @param {Effects} effects
   */
  constructor(subscription, credentials, effects) {
    this.#effects = effects;
    this.#credentials = credentials;
    this.#backoff = new Backoff(effects.random);
    this.#renewal = new Renewal(effects);
    this.toSSE = new Return(effects);
    this.#segments = new Segments(subscription);
    if (credentials.asksFirst) this.#dueLogin = "first";
  }

  /** Whether it is not known yet who the user is. */
  get awaitsLogin() {
    return this.#dueLogin === "first" || this.#dueLogin === "refresh";
  }

  get isOpen() {
    return this.#phase === "open";
  }

  get #segment() {
    return this.#isDetour ? undefined : this.#segments.length;
  }

  /** How long the connection may be silent before it counts as dead. */
  get #silence() {
    return this.#bound ? 2 * this.#bound * 2 ** this.#silences : SILENCE;
  }

  get #silenceReason() {
    return `the connection was silent for ${this.#silence / 1e3} s`;
  }

  // What the page wants.

  start() {
    if (this.#phase === "idle") this.#hurry();
  }

  stop() {
    this.#phase = "idle";
    this.#effects.disconnect();
    this.#effects.clearTimer("phase");
    this.#effects.clearTimer("detour");
    this.#endGrace();
    this.#renewal.cancel();
  }

  /** Replaces the connection, or ends the wait for the next one. */
  reconnect() {
    if (this.#phase === "idle" || this.#phase === "login") return;
    // Timers stand still while a device sleeps.
    const hasSlept = this.isOpen && this.#effects.now() - this.#heardAt > this.#silence;
    this.#hurry();
    if (hasSlept) this.#effects.reportDelay(this.#silenceReason);
  }

  /** Has the next connection use a new login. Call start afterwards. */
  refresh() {
    this.stop();
    this.#dueLogin = "refresh";
    this.#isRefreshed = true;
    this.#denials = 0;
    this.#revocations = 0;
    this.#backoff.reset();
  }

  // What the page's functions did.

  /** @param {boolean} mayDiffer false if the token is the same as before */
  loggedIn(mayDiffer) {
    if (!this.#dueLogin && !mayDiffer) return;
    this.#dueLogin = undefined;
    this.#renewal.cancel();
    this.#effects.loggedIn();
    if (this.#phase !== "idle") this.#hurry();
  }

  /** @param {string} reason */
  loginFailed(reason) {
    if (this.#phase === "login") this.#fail(reason);
  }

  // What the connection did.

  heard() {
    this.#heardAt = this.#effects.now();
    this.#effects.clearTimer("detour");
    this.#effects.setTimer("phase", this.#silence);
  }

  probed() {
    if (this.#phase !== "probing") return;
    this.#phase = "held";
    this.#effects.setTimer("phase", HELD);
  }

  /** @param {number} retry the relay's delay for a reconnect */
  told(retry) {
    // The short delay at the end of a segment must never become the delay after a failure.
    this.#isSegmentComplete = this.isOpen && !!this.#segment && retry < NEXT_SEGMENT;
    if (!this.#isSegmentComplete) this.#backoff.tell(retry);
  }

  /**
   * @param {number} [bound] the age up to which the stream's pulses are proof, if it has any
   * @param {number} [leastRetry] see Backoff.opened
   */
  opened(bound = 0, leastRetry = 0) {
    this.#phase = "open";
    this.#openedAt = this.#effects.now();
    this.#provedAt = this.#effects.now();
    this.#denials = 0;
    this.#revocations = 0;
    this.#isRefreshed = false;
    this.#backoff.opened(leastRetry);
    this.#endGrace();
    if (!this.#segment) this.#firstByte = FIRST_BYTE;
    if (this.#isDetour) this.toSSE.wait();
    else this.#hasLeftInVain = false;
    this.#bound = bound;
    this.heard();
  }

  /** The SSE stream of tryReturn has replaced the WebSocket. Its opening follows. */
  returned() {
    this.#isDetour = false;
    this.#isExpiring = false;
  }

  /**
   * @param {number} bound
   * @param {boolean} isProof
   */
  pulsed(bound, isProof) {
    this.#bound = bound;
    if (isProof) {
      this.#silences = 0;
      this.#provedAt = this.#effects.now();
    } else {
      this.#rationedUntil = this.#effects.now() + RATION;
    }
    this.heard();
    if (!this.#isDetour || this.#hasLeftInVain) return;
    if (this.#effects.now() - this.#provedAt > bound) this.toSSE.fellBehind();
    else this.toSSE.caughtUp();
  }

  /** @param {number} left ms until the relay ends the stream, for the sake of its login */
  expires(left) {
    this.#isExpiring = true;
    if (this.#credentials.canRenew && left > 0) this.#renewal.begin(left);
  }

  /**
   * @param {Outcome} outcome
   * @param {boolean} hasAdvanced whether the last id differs from the one that was requested
   */
  ended(outcome, hasAdvanced) {
    const { kind, status, reason, retry } = outcome;
    const now = this.#effects.now();
    const isDenied = status === 401 || status === 403;
    this.#effects.clearTimer("detour");
    if (kind === "moved") return this.#move(retry); // a detour goes on: SSE could still meet the dead connection
    const wasDetour = this.#isDetour;
    this.#isDetour = false;
    if (kind === "ended") return this.#finish("ended");
    const isUnreachable = !this.isOpen && retry === undefined;
    if (wasDetour && (kind === "refused" || isDenied || isUnreachable)) return this.#hurry();

    if (retry !== undefined) this.#backoff.tell(retry);
    if (this.#isRefreshed && isDenied) this.#effects.discard();
    const callsForLogin = status === 401 && this.#credentials.canRenew;
    if (kind === "refused" || callsForLogin) return this.#rejected(outcome);

    // A segment that leads to itself would be a loop on a cached response.
    if (this.#isSegmentComplete && hasAdvanced) {
      this.#segments.completed(now - this.#openedAt);
      return this.#hurry();
    }
    if (this.#isExpiring && Math.abs(now - this.#lastHurry) > HURRY_PAUSE) {
      this.#lastHurry = now;
      return this.#hurry();
    }
    const pause = this.#isInGrace && this.#backoff.forMove();
    if (pause) return this.#pause(pause);
    this.#fail(reason);
  }

  /**
   * @param {Timer} timer
   * @param {boolean} mayBeBuffered whether the transport is one that proxies can hold back
   */
  elapsed(timer, mayBeBuffered) {
    if (timer === "renewal") return this.#renewal.ask();
    if (timer === "return") {
      if (!this.toSSE.elapsed()) return;
      this.#hasLeftInVain = true;
      this.#heardAt = this.#provedAt - this.#bound; // if SSE is dead, the next detour follows within 45 s
      this.returned();
      return this.#hurry();
    }
    if (timer === "detour") {
      // The attempts on the dead connection must not lengthen the waits that follow.
      this.#firstByte = FIRST_BYTE;
      this.#backoff.reset();
      return this.#fail(NO_RESPONSE, true);
    }
    if (timer === "grace") {
      this.#isInGrace = false;
      return this.#effects.reportDelay(this.#phase === "login" ? "login or token has not returned" : NO_RESPONSE);
    }
    switch (this.#phase) {
      case "backoff":
        return this.#attempt();
      case "login":
        return this.#fail(`login or token did not return within ${LOGIN_TIMEOUT / 1e3} s`);
      case "open": {
        const reason = this.#silenceReason;
        const hasDetourFailed = this.#isDetour && this.#silences > 0; // it has brought no proof
        if (this.#bound) this.#silences++;
        return this.#fail(reason, !hasDetourFailed);
      }
      case "opening":
        this.#firstByte = Math.min(2 * this.#firstByte, SILENCE);
        if (this.#isDetour) return this.ended({ kind: "failed" }, false);
        if (mayBeBuffered && !this.#segment) return this.#probe();
        return this.#fail(NO_RESPONSE, true);
      case "probing":
        return this.#fail(NO_RESPONSE, true);
      case "held":
        this.#segments.fallBack();
        return this.#attempt();
    }
  }

  // The transitions.

  #probe() {
    this.#phase = "probing";
    // Without a detour, no new request would fare better than these two.
    this.#effects.setTimer("phase", this.#effects.mayDetour() ? this.#firstByte / 4 : this.#firstByte);
    this.#effects.probe();
    this.#effects.report("waiting", NO_RESPONSE);
  }

  /** @param {number} [delay] that the relay has named */
  #move(delay = 0) {
    const proofLeft = this.#effects.proofLeft();
    this.#backoff.moving();
    this.toSSE.moving();
    this.#isInGrace = true;
    this.#effects.setTimer("grace", proofLeft > 0 ? proofLeft : GRACE);
    this.#pause(delay);
  }

  #hurry() {
    const delay = this.#dueLogin ? 0 : this.#segments.longestDelay; // no proxy holds a login back
    const isNewStep = this.#phase === "login" || !!this.#dueLogin;
    if (!this.#isInGrace || isNewStep) this.#effects.setTimer("grace", GRACE + delay);
    this.#isInGrace = true;
    this.#attempt();
  }

  #endGrace() {
    this.#isInGrace = false;
    this.#effects.clearTimer("grace");
  }

  #attempt() {
    const isNext = this.#isSegmentComplete;
    this.#effects.disconnect();
    this.#isExpiring = false;
    this.#isSegmentComplete = false;
    if (this.#dueLogin) {
      this.#phase = "login";
      this.#effects.setTimer("phase", LOGIN_TIMEOUT);
      this.#effects.logIn(this.#dueLogin);
    } else {
      this.#phase = "opening";
      this.#effects.setTimer("phase", this.#firstByte + this.#segments.longestDelay);
      this.#effects.connect(this.#segment, isNext, this.#isDetour);
    }
  }

  /** @param {Outcome} outcome a refusal, or a failure with 401 */
  #rejected({ kind, status, reason = "" }) {
    const { canRenew, token } = this.#credentials;
    const isRevoked = status === 403 && reason.includes("revoked");
    if (!canRenew) return this.#finish("refused", reason);

    const denials = this.#denials++;
    const isFirst401 = denials === this.#revocations;
    if (isRevoked) this.#revocations++;
    const mayPass = kind === "failed" || (status === 401 && reason.includes("expired"));
    const deservesRenewal = isRevoked ? this.#revocations <= REVOKED_RETRIES : status === 401 && (isFirst401 || mayPass);
    if (!deservesRenewal) {
      if (status === 401 || status === 403) this.#effects.discard();
      return this.#finish("refused", reason);
    }
    this.#dueLogin = "refusal";
    if (denials === 0) return this.#hurry();
    if (token) return this.#wait(this.#backoff.forToken(denials - 1), reason);
    this.#fail(reason);
  }

  /**
   * @param {string} [reason]
   * @param {boolean} [needsNewConnection]
   */
  #fail(reason, needsNewConnection = false) {
    const wasLive = this.isOpen && !this.#isSegmentComplete;
    this.#isDetour = false;
    if (needsNewConnection && this.#effects.mayDetour()) this.#planDetour();
    this.#wait(this.#backoff.afterFailure(!!this.#segments.length, wasLive), reason);
  }

  /** Makes the next attempt a detour, or sets the timer for one. */
  #planDetour() {
    const dueIn = Math.min(this.#rationedUntil, this.#heardAt + LONG_SILENCE) - this.#effects.now();
    if (dueIn > 0) return this.#effects.setTimer("detour", dueIn);
    this.#isDetour = true;
    this.#rationedUntil = this.#effects.now() + RATION;
    this.toSSE.begin(this.#backoff.crowdSpread);
  }

  /**
   * @param {number} ms
   * @param {string} [reason]
   */
  #wait(ms, reason) {
    this.#endGrace();
    this.#pause(ms);
    this.#effects.report("waiting", reason);
  }

  /** @param {number} ms until the next attempt */
  #pause(ms) {
    this.#phase = "backoff";
    this.#effects.disconnect();
    this.#effects.setTimer("phase", ms);
  }

  /**
   * @param {"ended" | "refused"} status
   * @param {string} [reason]
   */
  #finish(status, reason) {
    this.stop();
    this.#effects.report(status, reason);
  }
}
