import { Ages } from "./ages.js";
import { loginOf, userOf } from "./claims.js";
import { restore } from "./delta.js";
import { parseOrKeep } from "./event.js";
import { isInSnapshot, isPastEnd, topicIndexOf } from "./ids.js";
import { joinKeys } from "./keys.js";
import { Login } from "./login.js";
import { NO_RESPONSE, Policy } from "./policy.js";
import { millisecondsOf } from "./segments.js";
import { canStream, openSSE, probe } from "./sse.js";
import { urlOf } from "./subscription.js";
import { openWebSocket } from "./websocket.js";

/**
 * @import { Options, Status } from "../freshet.js"
 * @import { Clock } from "./clock.js"
 * @import { Occasion } from "./login.js"
 * @import { Timer } from "./policy.js"
 * @import { Replica } from "./replica.js"
 * @import { Block, Link, Outcome, Pulse, StreamHeaders, Subscription } from "./types.js"
 */

/**
 * @typedef {object} Owner
 * @property {(blocks: Block[], isCurrent: () => boolean) => void} receive applies blocks to the
 *   replica, for as long as their connection is current
 * @property {(status: Status, reason?: string) => void} report
 * @property {(reason: string) => void} reportDelay a reconnect is taking too long to count as live
 * @property {() => void} loggedIn the token may have changed
 * @property {() => void} changed the replica has changed
 * @property {() => boolean} needsEvents whether anybody listens for single events, in any sharing tab
 */

/** So many ms at the end of a long timer are a timer of their own. See Connection.#setTimer. */
const LAST_CALL = 250;

/** A Connection is a tab's own stream, across reconnects. It carries out what its Policy decides. */
export class Connection {
  policy;
  login;

  #subscription;
  #replica;
  #owner;
  #transport;
  #ages;
  /** @type {Link | undefined} */
  #link;
  /** @type {Link | undefined} the SSE stream that is to replace a detour's link */
  #successor;
  /** @type {AbortController | undefined} of the HEAD request that began a detour; it ends with the link */
  #detourProbe;
  /** Whether the link's request has let the relay send the state in place of missed events. */
  #mayCatchUp = false;
  /** Whether a WebSocket is known to count the same cookies as fetch. */
  #hasSameCookies;
  /** @type {Map<Timer, ReturnType<typeof setTimeout>>} */
  #timers = new Map();

  /**
   * @param {Subscription} subscription
   * @param {Options} options
   * @param {Replica} replica
   * @param {Clock} clock
   * @param {Owner} owner
   */
  constructor(subscription, options, replica, clock, owner) {
    this.#subscription = subscription;
    this.#replica = replica;
    this.#owner = owner;
    this.#transport = transportOf(subscription);
    this.#hasSameCookies = isOwnOrigin(subscription.relay);
    this.#ages = new Ages(clock, () => Math.random());
    this.login = new Login(options);
    const segment = this.#transport === openSSE ? subscription.segment : undefined;
    this.policy = new Policy({ ...subscription, segment }, this.login, {
      connect: (segment, isNext, isDetour) => this.#connect(segment, isNext, isDetour),
      probe: () => this.#probe(),
      mayDetour: () => this.#mayDetour(),
      tryReturn: () => this.#tryReturn(),
      cancelReturn: () => this.#cancelReturn(),
      proofLeft: () => replica.proof.lease.left,
      disconnect: () => this.#disconnect(),
      logIn: (occasion) => this.#logIn(occasion),
      report: (status, reason) => owner.report(status, reason && this.#explain(reason)),
      reportDelay: (reason) => owner.reportDelay(this.#explain(reason)),
      loggedIn: owner.loggedIn,
      discard: () => {
        replica.discard();
        owner.changed();
      },
      setTimer: (timer, ms) => this.#setTimer(timer, ms),
      clearTimer: (timer) => clearTimeout(this.#timers.get(timer)),
      now: () => clock.now(),
      random: () => Math.random(),
    });
  }

  /**
   * Tells the relay of the replica's new keys.
   * @param {boolean} wasFiltered if not, a WebSocket would send no values for added keys
   */
  updateKeys(wasFiltered) {
    const { keys = [], added } = this.#replica;
    if (this.#successor) this.policy.toSSE.failed(); // it has the old keys
    this.#replica.expectAdded();
    const getsValues = !this.#replica.giveUpAdded() && (wasFiltered || !added.length);
    if (this.policy.isOpen && this.#link?.setKeys && getsValues) this.#link.setKeys(keys);
    else this.policy.reconnect();
  }

  /** Takes back a request for the state in place of missed events, unless the relay has responded. */
  demandEvents() {
    if (this.#mayCatchUp && this.#link && !this.policy.isOpen) this.policy.reconnect();
  }

  /**
   * Without TLS there is no HTTP/2, and a browser queues the seventh request. All tabs share that limit,
   * so a page cannot count whether it is reached.
   * @param {string} reason
   */
  #explain(reason) {
    const isLimited = !!globalThis.location && this.#transport === openSSE && this.#subscription.relay.startsWith("http:");
    return isLimited && reason === NO_RESPONSE ? `${reason}; without TLS, a browser allows only six streams per host` : reason;
  }

  #mayDetour() {
    const { transport, segment } = this.#subscription;
    const usesSSEByDefault = this.#transport === openSSE && !transport && !segment;
    return usesSSEByDefault && this.#hasSameCookies && !!globalThis.WebSocket;
  }

  #probe() {
    const link = this.#link;
    const settled = () => this.#link === link && this.policy.probed();
    link?.probe?.().then(settled, settled); // a proxy that rejects HEAD has responded too
  }

  /**
   * @param {string | undefined} segment
   * @param {boolean} isNext whether the id is the last of a segment, which all its viewers have
   * @param {boolean} isDetour
   */
  #connect(segment, isNext, isDetour) {
    const { id, added } = this.#replica;
    const bases = this.#newBases();
    this.#replica.expectAdded();
    this.#replica.doubtAdded();
    const isUnique = this.#ages.requested(millisecondsOf(segment), isNext);
    const resumesState = this.#subscription.from === "state" && !!id && !added.length;
    this.#mayCatchUp = resumesState && !segment && !this.#owner.needsEvents();
    const needsReplay = !isPastEnd(id ?? "", this.#subscription);
    const parameters = {
      catch_up: this.#mayCatchUp && "state",
      move: !segment,
      same_origin: isDetour && isOwnOrigin(this.#subscription.relay), // behind a proxy the relay may not see that
      fresh: isUnique && Math.random().toString(36).slice(2),
    };
    try {
      const open = isDetour ? openWebSocket : this.#transport;
      const request = this.#request(parameters, segment, isNext);
      // Chromium gives up a dead connection 10 s after a new request on it, and so in time for the return.
      if (isDetour) {
        this.#detourProbe = new AbortController();
        probe(request, this.#detourProbe.signal).catch(() => {});
      }
      this.#link = open(
        { ...request, isDetour, needsReplay },
        {
          receive: (blocks, headers) => this.#receive(blocks, bases, headers),
          end: (outcome) => this.#end(outcome, id),
        },
      );
    } catch (error) {
      // The page has yet to add its listeners.
      const link = { close() {} };
      this.#link = link;
      Promise.resolve().then(() => this.#link === link && this.#end({ kind: "failed", reason: `${error}` }, id));
    }
  }

  /**
   * Returns the request for a stream from the replica's place.
   * @param {Record<string, string | boolean>} more parameters
   * @param {string} [segment]
   * @param {boolean} [isNext]
   */
  #request(more, segment, isNext) {
    const { id, keys, added, log, partial, wantsPulses } = this.#replica;
    const resumesWithPulses = wantsPulses && !!id;
    const parameters = {
      segment,
      last_event_id: id,
      added: joinKeys(added),
      pulse: wantsPulses,
      log: resumesWithPulses && !isNext && log,
      partial: resumesWithPulses && partial,
      ...more,
    };
    const url = urlOf(this.#subscription, keys, parameters);
    return { url, token: this.login.token, withCredentials: this.#subscription.withCredentials };
  }

  #newBases() {
    return this.#subscription.delta ? this.#replica.topics.map(() => new Map()) : undefined;
  }

  /**
   * Opens an SSE stream, and holds its blocks back until they include the id that the WebSocket has
   * reached meanwhile. What follows that id is what a resume would bring.
   */
  #tryReturn() {
    const { toSSE } = this.policy;
    const { id, added } = this.#replica;
    if (added.length) return toSSE.failed(); // both streams would send their values
    const bases = this.#newBases();
    /** @type {Block[]} */
    const held = [];
    const link = openSSE(this.#request({ move: true }), {
      receive: (blocks, headers) => {
        if (this.#link === link) return this.#receive(blocks, bases, headers);
        for (const block of blocks) held.push(block);
        if (blocks.some(isOpening)) toSSE.opened();
        const place = this.#replica.id;
        const seen = held.findIndex((block) => (place === id ? isOpening(block) : block.id === place)) + 1;
        if (!seen) return;
        this.#successor = undefined;
        this.#disconnect();
        this.#link = link;
        this.policy.returned();
        this.#receive(held.splice(0), bases, headers, seen);
      },
      end: (outcome) => (this.#link === link ? this.#end(outcome, id) : toSSE.failed()),
    });
    this.#successor = link;
  }

  #cancelReturn() {
    clearTimeout(this.#timers.get("return"));
    this.#successor?.close();
    this.#successor = undefined;
  }

  #disconnect() {
    this.#cancelReturn();
    this.#detourProbe?.abort();
    this.#link?.close();
    this.#link = undefined;
  }

  /**
   * @param {Block[]} blocks
   * @param {Map<string, string>[] | undefined} bases of deltas, for each topic
   * @param {StreamHeaders} [headers]
   * @param {number} [seen] how many of the blocks the replica has from another stream; their pulses still count
   */
  #receive(blocks, bases, headers, seen = 0) {
    const link = this.#link;
    const isCurrent = () => this.#link === link;
    /** @type {Outcome | undefined} */
    let failure;
    let count = 0;
    // A gateway's comments say nothing about the relay. Without a block, a large event may be arriving.
    const hasOnlyComments = blocks.length > 0 && !blocks.some((block) => block.id || block.data);
    if (!hasOnlyComments || !this.#ages.bound) this.policy.heard();
    for (const block of blocks) {
      failure = this.#inspect(block, bases, headers);
      if (failure) break;
      count++;
    }
    const news = blocks.slice(0, count).filter((block, i) => i >= seen || block.lease);
    if (news.length) this.#owner.receive(news, isCurrent);
    if (!isCurrent()) return;
    if (failure) return this.#end(failure, this.#replica.id);
    const checksOffset = this.#ages.needsRoundTrip && !isInSnapshot(this.#replica.id ?? ""); // that would start again
    if (this.#replica.giveUpAdded() || checksOffset) this.policy.reconnect();
  }

  /**
   * Restores a block's value, gives a pulse its lease, and tells the policy what concerns it.
   * @param {Block} block
   * @param {Map<string, string>[] | undefined} bases
   * @param {StreamHeaders} [headers]
   * @returns {Outcome | undefined} if the connection must end before this block
   */
  #inspect(block, bases, headers) {
    if (bases && !restore(block, bases[topicIndexOf(block.id, bases.length)])) {
      return { kind: "failed", reason: "a delta has another base" }; // after a resume its key comes whole
    }
    if (block.retry) this.policy.told(block.retry);
    if (isOpening(block)) this.#opened(parseOrKeep(block.data ?? ""), headers);
    if (block.event === "freshet.pulse") block.lease = this.#pulsed(parseOrKeep(block.data ?? ""));
    if (block.pulseTime) block.lease = this.#pulsed({ time: block.pulseTime });
    if (block.event === "freshet.move") return { kind: "moved", retry: parseOrKeep(block.data ?? "").in };
    if (block.event !== "freshet.auth") return undefined;
    const notice = parseOrKeep(block.data ?? "");
    if (notice.reason === "expired") return { kind: "refused", status: 401, reason: "the login is invalid or has expired" };
    this.policy.expires(notice.reason === "expires" ? Math.max(notice.in ?? 0, 1) * 1e3 : 0);
    return undefined;
  }

  /**
   * @param {Pulse} opening
   * @param {StreamHeaders} [headers]
   */
  #opened(opening, headers) {
    // A WebSocket always sends cookies. With credentials, CORS has shown that the relay trusts this page.
    const { relay, withCredentials } = this.#subscription;
    if (headers) this.#hasSameCookies = isOwnOrigin(relay) || !!withCredentials || !!headers.ignoresCookies;
    this.#ages.opened(opening, headers);
    this.policy.opened(this.#ages.bound, opening.retry);
  }

  /** @param {Pulse} pulse */
  #pulsed(pulse) {
    const lease = this.#ages.pulsed(pulse);
    if (lease) this.policy.pulsed(this.#ages.bound, lease.left > 0);
    return lease;
  }

  /**
   * @param {Outcome} outcome
   * @param {string | undefined} requestedID
   */
  #end(outcome, requestedID) {
    if (outcome.kind === "ended" && this.#replica.giveUpAdded(true)) return this.policy.reconnect();
    const { id, hasEnded } = this.#replica;
    const { canRenew, token } = this.login;
    if (outcome.kind === "closed" && hasEnded && this.policy.isOpen) outcome = { kind: "ended" };

    // A client that resumes has had a login, and its page may be renewing that. Only a fixed token is lost.
    const awaitsRenewal = outcome.status === 401 && !!requestedID && (canRenew || !token);
    if (awaitsRenewal) outcome = { ...outcome, kind: "failed" };

    if (outcome.isUnstreamed && !this.#subscription.transport && globalThis.WebSocket) this.#transport = openWebSocket;
    this.policy.ended(outcome, id !== requestedID);
  }

  /** @param {Occasion} occasion */
  #logIn(occasion) {
    /** @type {Parameters<Login["ask"]>[1]} */
    const answered = (previous, isCookie) => {
      const { token } = this.login;
      const isOtherUser = !!previous && (!token || userOf(token) !== userOf(previous));
      const isOtherPlan = previous ? loginOf(token) !== loginOf(previous) : occasion === "refresh";
      if (isOtherUser) this.#replica.discard();
      else if (isOtherPlan) this.#replica.doubtValues();
      this.#owner.changed();
      this.policy.loggedIn(isCookie || token !== previous);
    };
    this.login.ask(occasion, answered, (reason) => this.policy.loginFailed(reason));
  }

  /**
   * After the main thread was busy, Firefox runs overdue timers before it delivers what has arrived.
   * So a timer ends with a short one, which cannot be overdue as well.
   * @param {Timer} timer
   * @param {number} ms
   */
  #setTimer(timer, ms) {
    clearTimeout(this.#timers.get(timer));
    const elapse = () => this.policy.elapsed(timer, this.#transport === openSSE);
    const lastCall = () => this.#timers.set(timer, setTimeout(elapse, LAST_CALL));
    this.#timers.set(timer, ms > 4 * LAST_CALL ? setTimeout(lastCall, ms - LAST_CALL) : setTimeout(elapse, ms));
  }
}

/** @param {Block} block */
function isOpening(block) {
  return block.event === "freshet.open";
}

/**
 * Outside a browser there are no cookies, so any relay counts as the page's own.
 * @param {string} relay
 */
function isOwnOrigin(relay) {
  const origin = globalThis.location?.origin;
  return !origin || relay.startsWith(`${origin}/`);
}

/** @param {Subscription} subscription */
function transportOf({ transport }) {
  const hasWebSocket = !!globalThis.WebSocket;
  if (transport === "websocket" && !hasWebSocket) throw new TypeError('transport "websocket" needs a global WebSocket');
  const usesWebSocket = transport ? transport === "websocket" : hasWebSocket && !canStream();
  return usesWebSocket ? openWebSocket : openSSE;
}
