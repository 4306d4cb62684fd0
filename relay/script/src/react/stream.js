// Which views share a stream. They need equal options, and the same login. A token function says
// what that is only when it is called. So new views with one begin on a stream of their own, which
// merges into another, before it connects, if the tokens turn out to allow the same.
// A login function is called only after a 401, so its views part and merge when it returns a token.

import { follow } from "../../freshet.js";
import { loginOf } from "../claims.js";
import { covers } from "../keys.js";
import { Pacer } from "./changes.js";

/**
 * @import { Following, Options, Token } from "../../freshet.js"
 * @import { TopicState } from "../../react.js"
 * @import { View } from "./view.js"
 */

// Beyond these a relay may refuse the request, so the stream has the whole topic.
const MOST_KEYS = 1000;
const LONGEST_FILTER = 6000; // characters; added keys are in the URL twice, and limits.header_bytes is 16 KiB

/** @type {Set<Stream>} */
const streams = new Set();
/** @type {Set<View>} that have come or gone since the last call of settle */
const unsettled = new Set();

/**
 * Gives an active view a stream, and takes an inactive one from it. All effects of a commit take
 * effect together, also those that strict mode repeats.
 * @param {View} view
 */
export function place(view) {
  if (!unsettled.size) queueMicrotask(settle);
  unsettled.add(view);
}

function settle() {
  const views = [...unsettled];
  unsettled.clear();
  const active = views.filter((view) => view.isActive);

  // A component whose keys have changed stays on its stream.
  for (const view of active) {
    const stream = view.previous?.stream;
    view.previous = undefined;
    if (stream) stream.add(view);
    else if (view.stream && !view.stream.has(view)) view.detach();
  }

  // A stream that loses all its components ends here. Those that replace them may have another cookie.
  for (const view of views) {
    if (!view.isActive) view.stream?.remove(view);
  }

  /** @type {Map<Options["token"], Stream[]>} */
  const asking = new Map();
  for (const view of active) {
    if (view.stream) continue;
    const { token } = view.options;
    const mustAsk = typeof token === "function";
    const candidates = mustAsk ? (asking.get(token) ?? []) : [...streams].filter((each) => !each.hasTokenOfLogin);
    let stream = candidates.find((each) => each.id === view.id && each.status !== "refused");
    if (!stream) {
      stream = new Stream(view.id, /** @type {string} */ (view.topic));
      if (mustAsk) asking.set(token, [...candidates, stream]);
    }
    stream.add(view);
  }
}

/** A Stream is the subscription of the components with the same topic, options and login. */
export class Stream {
  id;
  /** @type {Following | undefined} */
  following;
  /** @type {TopicState["status"]} */
  status = "connecting";
  /** @type {string | undefined} */
  reason;
  /** @type {unknown} from invalid options; the components throw it */
  error;
  /** Whether a login function has returned a token, which a new component's might not. */
  hasTokenOfLogin = false;

  #topic;
  /** @type {Set<View>} */
  #views = new Set();
  /** @type {Set<string>} that following has */
  #keys = new Set();
  #isUpdating = false;
  /** @type {string | undefined} see loginOf; undefined while it is not known */
  #login;
  #hasAsked = false;
  #isRefreshing = false;
  #asks = 0;
  /** As in follow, the answers to earlier asks than this one are outdated. */
  #oldestValid = 0;
  /** Whether a component has replaced its token function, perhaps after the first call. */
  #hasOtherFunction = false;
  #checks = new Pacer(() => this.#check());

  /**
   * @param {string} id
   * @param {string} topic
   */
  constructor(id, topic) {
    this.id = id;
    this.#topic = topic;
    streams.add(this);
  }

  /** @param {View} view */
  has(view) {
    return this.#views.has(view);
  }

  /** @param {View} view */
  add(view) {
    view.stream = this;
    this.#views.add(view);
    this.#updateSoon();
  }

  /** @param {View} view */
  remove(view) {
    this.#views.delete(view);
    view.detach();
    if (this.#views.size) this.#updateSoon();
    else this.#close();
  }

  /** @param {string[]} keys */
  covers(keys) {
    return keys.every((key) => this.#keys.has(key) || covers([...this.#keys], key));
  }

  refresh() {
    // Each row of a list may ask in the same commit.
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    queueMicrotask(() => (this.#isRefreshing = false));
    this.#oldestValid = this.#asks;
    this.#login = undefined;
    for (const view of this.#views) view.distrustLast();
    this.following?.refresh();
    this.#notify();
  }

  /** Refreshes if a component's token function now gives another login. */
  checkLogin() {
    this.#hasOtherFunction = true;
    this.#checks.request();
  }

  async #check() {
    if (this.hasTokenOfLogin) return;
    const tokens = await tokensOf([...this.#views], "token").catch(() => undefined);
    if (!this.following) return;
    if (!tokens) this.checkLogin();
    else if (tokens.some((token) => loginOf(token) !== this.#login)) this.refresh();
  }

  #close() {
    this.#checks.cancel();
    this.following?.close();
    this.following = undefined;
    streams.delete(this);
  }

  #updateSoon() {
    if (this.#isUpdating) return;
    this.#isUpdating = true;
    queueMicrotask(() => {
      this.#isUpdating = false;
      try {
        if (this.#views.size) this.#update();
      } catch (error) {
        this.error = error;
      }
      this.#notify();
    });
  }

  #update() {
    const views = [...this.#views];
    const keys = unionOf(views);
    const isWhole = keys[0] === "*";
    if (!this.following) {
      const initial = views.find((view) => view.page && keys.every((key) => view.keys.includes(key)))?.page;
      this.#start({ ...views[0].options, initial, keys: isWhole ? undefined : keys });
    } else if (!isWhole || !this.#keys.has("*")) {
      this.following.setKeys(keys);
    }
    this.#keys = new Set(keys);
  }

  /** @param {Options} options */
  #start(options) {
    if (typeof options.token === "function") options.token = () => this.#askForToken("token");
    if (options.login) options.login = () => this.#logIn();
    this.following = follow(this.#topic, options).on("status", (status, reason) => {
      this.status = status;
      this.reason = reason;
      queueMicrotask(() => this.#notify());
    });
    this.following.subscribe(() => this.#notify());
  }

  /** Calls the first component's login function. A cookie is for all components, but a token is not. */
  async #logIn() {
    const login = [...this.#views][0]?.options.login;
    const ask = this.#asks++;
    const answer = await login?.();
    if (typeof answer !== "string" || ask < this.#oldestValid) return answer;
    this.hasTokenOfLogin = true;
    return this.#askForToken("login", new Map([[login, answer]]));
  }

  /**
   * Asks every component's function, and keeps the components whose login is that of the first.
   * @param {"token" | "login"} option
   * @param {Map<unknown, unknown>} [answers] of the functions that were just called
   */
  async #askForToken(option, answers) {
    const views = [...this.#views];
    const ask = this.#asks++;
    const tokens = await tokensOf(views, option, answers);
    const [token] = tokens;
    if (ask < this.#oldestValid) return token;
    this.#oldestValid = ask;

    const login = loginOf(token);
    const logins = new Map(views.map((view, i) => [view, loginOf(tokens[i])]));
    const isUnchanged = login === this.#login;
    for (const view of [...this.#views]) {
      // A view that has come meanwhile has the stream's old login, or else continues the first one.
      const own = logins.get(view) ?? (isUnchanged || !this.#hasAsked ? login : undefined);
      if (own !== undefined) view.setLogin(own);
      if (own === login) continue;
      this.remove(view);
      place(view);
    }
    // If a renewal returns nothing, follow keeps the old token.
    this.#login = token || !this.#hasAsked ? login : undefined;
    setTimeout(() => this.#notify()); // follow has the token by then
    if (!this.#hasAsked) {
      this.#hasAsked = true;
      this.#merge();
      await new Promise((resolve) => setTimeout(resolve)); // for the other components of the commit to merge
    }
    return token;
  }

  /** Hands the views to another stream with the same login, if there is one. */
  #merge() {
    for (const other of streams) {
      const isTwin = other !== this && other.id === this.id && other.#login === this.#login;
      if (!isTwin || other.status === "refused") continue;
      for (const view of this.#views) other.add(view);
      if (this.#hasOtherFunction) other.checkLogin();
      this.#views.clear();
      return this.#close();
    }
  }

  #notify() {
    for (const view of this.#views) view.notify();
  }
}

/**
 * Returns the filter that has the keys of all views; ["*"] is the whole topic.
 * @param {View[]} views
 */
function unionOf(views) {
  const keys = [...new Set(views.flatMap((view) => view.keys))];
  const length = encodeURIComponent(keys.join("_")).length; // follow leaves commas unescaped
  const isTooLong = keys.length > MOST_KEYS || length > LONGEST_FILTER;
  return isTooLong || keys.includes("*") ? ["*"] : keys;
}

/**
 * Returns the token of each view. A function that several have is called once.
 * @param {View[]} views
 * @param {"token" | "login"} option
 * @param {Map<unknown, unknown>} answers by function
 * @returns {Promise<Token[]>}
 */
function tokensOf(views, option, answers = new Map()) {
  /** @param {View} view */
  const ask = async ({ options }) => {
    const source = /** @type {() => unknown} */ (options[option]);
    if (!answers.has(source)) answers.set(source, Promise.resolve().then(source));
    const answer = await answers.get(source);
    return typeof answer === "string" ? answer : undefined;
  };
  return Promise.all(views.map(ask));
}
