// Tabs with the same subscription and token share a stream. The leader, which holds a Web Lock,
// broadcasts what it reads. A new tab gets the leader's backlog. A tab that is at another id reads
// its own stream until the two meet.
//
// The ids of streams with different grants differ, so such tabs never meet. Cookies may have changed since
// the leader connected, so a new tab without a token takes the backlog only if a HEAD request shows that
// the topics are public. A new tab also reads its own stream first if the leader's renewed token may be
// for another plan.
//
// A browser may throttle a hidden tab, or suspend it without an event and leave it the lock. So a visible
// tab takes the lock from a hidden leader, and from any that does not answer within a second. Hidden tabs
// replace a hung leader within eight seconds, or as their browser throttles them.

import { parseOrKeep } from "./event.js";
import { placeOf } from "./ids.js";
import { visibility } from "./page.js";

/**
 * @import { Status } from "../freshet.js"
 * @import { Replica } from "./replica.js"
 * @import { Block } from "./types.js"
 */

/**
 * @typedef {object} Tab what Tabs needs of this tab
 * @property {Replica} replica
 * @property {() => { status?: Status, reason?: string }} status
 * @property {() => Block[] | undefined} backlog for a new tab
 * @property {() => boolean} isReading whether its own stream is open
 * @property {() => boolean} isRefreshing whether its values await a stream with a new login
 * @property {() => boolean} listens whether it has a listener for single events
 * @property {() => void} demandEvents another tab has one
 * @property {() => void} read starts its own stream, unless it has one
 * @property {() => void} reconnect
 * @property {(news: News, blocks: Block[], isCurrent: () => boolean) => void} follow ends its own
 *   stream, and takes the leader's status and blocks
 * @property {() => Promise<boolean>} isPublic whether the subscription needs no login
 */

/**
 * @typedef {object} News a message of the leader
 * @property {number} term differs from leader to leader
 * @property {string} [id] the leader's, before the blocks
 * @property {string} [log] that id is of
 * @property {string[]} partial its topics that are
 * @property {Status} [status]
 * @property {string} [reason]
 * @property {boolean} hasStream whether its stream is open. The status stays live during a reconnect.
 * @property {boolean} isHidden
 * @property {boolean} hasListeners see Tabs.hasListeners
 * @property {Block[]} [blocks]
 * @property {Block[] | false} [backlog] for new tabs; false = they must read their own stream
 * @property {Block[]} [marks] for new tabs, and those that have just met the leader
 *
 * @typedef {object} Question a message to the leader
 * @property {undefined} [term]
 * @property {boolean} [isNew] the tab wants the backlog
 * @property {boolean} [reconnect]
 * @property {boolean} [hasListeners] the tab listens for single events
 */

/** Change it with the messages: tabs with another version of the script then have their own leader. */
const PROTOCOL = "freshet/4";

const CHECK_INTERVAL = 2e3; // ms
const VISIBLE_CHECK_INTERVAL = 200; // ms
const MOST_SILENT_CHECKS = 3; // after more, the leader hangs and is replaced
const MOST_RECENT = 1e3; // blocks of the leader that are kept to meet it

export function canShare() {
  return !!globalThis.navigator?.locks && !!globalThis.BroadcastChannel;
}

/** Tabs is this tab's membership among those with the same identity. */
export class Tabs {
  identity;
  /** Whether any of the tabs has listened for single events. A tab that crashes could not take that back. */
  hasListeners = false;

  #tab;
  /** @type {BroadcastChannel | undefined} */
  #channel;
  #left = new AbortController();
  /** Whether this tab is known to be allowed what it would get from the leader. */
  #isAdmitted;
  /** Whether askToReconnect was called before there was a channel. */
  #owesReconnect = false;
  /** This tab's term while it leads, else 0. */
  #term = 0;

  /** @type {News | undefined} the leader's last */
  #news;
  /** @type {Block[] | undefined} the leader's last blocks; undefined while this tab follows it */
  #recent = [];
  #silentChecks = 0;
  /** @type {ReturnType<typeof setInterval> | undefined} */
  #checks;
  /** Aborting it ends the wait for the lock, which is then stolen. */
  #turn = new AbortController();

  /**
   * @param {string} identity
   * @param {boolean} hasToken which is part of the identity. Cookies may have changed since the leader connected.
   * @param {Tab} tab
   */
  constructor(identity, hasToken, tab) {
    this.identity = identity;
    this.#tab = tab;
    this.#isAdmitted = hasToken || tab.isReading();
    this.#watchLeader(); // also while the browser has yet to answer any of join's calls
    this.#join().catch(() => {
      if (this.#hasLeft) return;
      this.leave(); // this page may not use locks
      tab.read();
    });
  }

  leave() {
    this.#term = 0;
    this.#left.abort();
    this.#turn.abort();
    clearInterval(this.#checks);
    this.#channel?.close();
    this.#channel = undefined;
  }

  /**
   * Tells the other tabs, if this one leads, of its status and of blocks that it is about to apply.
   * @param {Pick<News, "blocks" | "backlog" | "marks">} [more]
   */
  announce(more) {
    if (!this.#term) return;
    const { id, log, partial } = this.#tab.replica;
    const hasStream = this.#tab.isReading();
    const isHidden = visibility() === "hidden";
    const hasListeners = this.hasListeners || this.#tab.listens();
    this.#post({ term: this.#term, id, log, partial, hasStream, isHidden, hasListeners, ...this.#tab.status(), ...more });
  }

  /** A tab that is shown takes the lock from any leader, whose connection may have died unnoticed. */
  visibilityChanged() {
    this.announce();
    this.#watchLeader();
    if (!this.#term && visibility() === "visible") this.#takeOver();
  }

  listenerAdded() {
    if (this.#term) this.announce();
    else this.#ask();
  }

  /** Call it when this tab has applied blocks of its own stream. */
  advanced() {
    this.#isAdmitted ||= this.#tab.isReading();
    this.#meet();
  }

  /** Has the leader, if that is another tab, replace its connection. */
  askToReconnect() {
    this.#owesReconnect = !this.#channel;
    if (!this.#term) this.#post({ reconnect: true });
  }

  get #hasLeft() {
    return this.#left.signal.aborted;
  }

  get #outranksLeader() {
    return !!this.#news?.isHidden && visibility() === "visible";
  }

  /** @param {News | Question} message */
  #post(message) {
    this.#channel?.postMessage(message);
  }

  #ask() {
    this.#post({ isNew: !this.#tab.replica.id, hasListeners: this.#tab.listens() });
  }

  async #join() {
    // Any script of the origin can list the locks, so the name must not reveal the token.
    const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(this.identity));
    const name = `${PROTOCOL} ${new Uint32Array(digest)}`;
    if (!this.#isAdmitted && (await this.#isLedAndPublic(name).catch(() => false))) this.#isAdmitted = true;
    if (this.#hasLeft) return;

    this.#channel = new BroadcastChannel(name);
    this.#channel.onmessage = ({ data }) => this.#receive(data);
    if (this.#silentChecks > MOST_SILENT_CHECKS) this.#silentChecks = 0; // it reads already, and nobody was asked yet
    const left = new Promise((resolve) => this.#left.signal.addEventListener("abort", resolve));
    if (!this.#isAdmitted) this.#tab.read();
    if (this.#owesReconnect) this.askToReconnect();
    this.#ask();

    let steals = false;
    while (!this.#hasLeft) {
      this.#turn = new AbortController();
      const options = steals ? { steal: true } : { signal: this.#turn.signal };
      try {
        await navigator.locks.request(name, options, () => this.#lead(left));
      } catch (error) {
        // This tab has stopped waiting, or another has stolen the lock.
        steals = !this.#term;
        this.#term = 0;
        this.#watchLeader();
        if (/** @type {Error} */ (error).name !== "AbortError") throw error;
      }
    }
  }

  /** @param {string} lock */
  async #isLedAndPublic(lock) {
    const { held = [] } = await navigator.locks.query();
    return held.some(({ name }) => name === lock) && this.#tab.isPublic();
  }

  /** @param {Promise<unknown>} left releases the lock */
  #lead(left) {
    if (this.#hasLeft) return undefined;
    this.#term = 1 + Math.random();
    this.#news = undefined;
    this.#recent = [];
    this.#watchLeader();
    this.announce();
    this.#tab.read();
    return left;
  }

  /** Starts the checks anew, unless this tab leads. */
  #watchLeader() {
    clearInterval(this.#checks);
    this.#silentChecks = 0;
    if (this.#term || this.#hasLeft) return;
    const interval = visibility() === "visible" ? VISIBLE_CHECK_INTERVAL : CHECK_INTERVAL;
    this.#checks = setInterval(() => this.#checkLeader(), interval);
  }

  #checkLeader() {
    this.#silentChecks++;
    if (this.#silentChecks > MOST_SILENT_CHECKS) this.#takeOver();
    else if (this.#silentChecks > 1 || !this.#tab.replica.id) this.#ask();
  }

  /** Reads at once, without waiting for the lock. */
  #takeOver() {
    if (this.#hasLeft) return;
    this.#news = undefined;
    this.#recent = [];
    this.#turn.abort();
    this.#tab.read();
  }

  /** @param {News | Question} message */
  #receive(message) {
    if (message.hasListeners && !this.hasListeners) {
      this.hasListeners = true;
      this.#tab.demandEvents();
    }
    if (message.term === undefined) return this.#answer(message);
    this.#hear(message);
    // A new tab takes the backlog first, which is on its way.
    const awaitsBacklog = !this.#tab.replica.id && message.backlog === undefined;
    if (this.#outranksLeader && !awaitsBacklog) this.#takeOver();
  }

  /** @param {Question} question */
  #answer({ isNew, reconnect }) {
    if (!this.#term) return;
    if (reconnect) this.#tab.reconnect();
    const marks = this.#tab.replica.marks(this.#tab.status().status === "live");
    this.announce(isNew ? { backlog: this.#tab.backlog() ?? false, marks } : { marks });
  }

  /** @param {News} news */
  #hear(news) {
    if (this.#term || this.#hasLeft) return;
    const { term, id, blocks = [], backlog, marks } = news;
    if (term !== this.#news?.term || this.#wouldLoseEvents(blocks)) this.#recent = [{ id }];
    this.#news = news;
    this.#silentChecks = 0;
    if (!this.#recent) {
      const hasMarks = marks && news.status === "live";
      return this.#follow(news, hasMarks ? [...marks, { id }] : blocks);
    }

    const isNew = !this.#tab.replica.id;
    if (isNew && backlog && this.#isAdmitted) return this.#follow(news, [...backlog, ...(marks ?? []), { id }]);
    this.#recent = this.#recent.concat(blocks).slice(-MOST_RECENT);
    if (this.#meet()) return;
    if (!isNew || backlog === false) this.#tab.read();
    else if (!blocks.length && this.#isAdmitted) this.#ask();
  }

  /** Switches to the leader's stream if that has passed this tab's place, and reports whether it did. */
  #meet() {
    const { id, log, topics, partial, needsProof } = this.#tab.replica;
    const place = placeOf(id, topics.length);
    const news = this.#news;
    if (!place || !news || !this.#recent || !this.#isAdmitted || this.#hasLeft) return false;
    // Until the leader's stream opens, its id and its proof may be of an earlier login.
    const isLeaderReading = news.status === "live" && news.hasStream;
    if (!isLeaderReading && (this.#tab.isReading() || this.#tab.isRefreshing())) return false;
    // Equal ids may be of different logs, and the leader's pulses know nothing of what this tab lacks.
    const mayBeOtherLog = !!log && log !== news.log && !this.#tab.isReading();
    const lacksMore = needsProof && partial.some((name) => !news.partial.includes(name));
    if (mayBeOtherLog || lacksMore || this.#outranksLeader) return false;
    const at = this.#recent.findIndex((block) => placeOf(block.id, topics.length) === place);
    if (at < 0) return false;
    const missed = this.#recent.slice(at + 1);
    if (this.#wouldLoseEvents(missed)) return false;
    this.#follow(news, missed);
    this.#ask(); // for the marks
    return true;
  }

  /**
   * Reports whether blocks have the state in place of events that this tab listens for. The leader may
   * not have heard of the listener, as when this tab was suspended.
   * @param {Block[]} blocks
   */
  #wouldLoseEvents(blocks) {
    const catchesUp = blocks.some((block) => block.event === "freshet.state" && parseOrKeep(block.data ?? "").catch_up);
    return catchesUp && this.#tab.listens();
  }

  /**
   * @param {News} news
   * @param {Block[]} blocks
   */
  #follow(news, blocks) {
    this.#recent = undefined;
    this.#tab.follow(news, blocks, () => !this.#hasLeft);
  }
}
