// The React hook of the npm package. react.d.ts has its API, and build.mjs makes react.js of this
// directory.
//
//	component ─▶ View, with its keys ─┐
//	component ─▶ View, with its keys ─┴▶ Stream, with the keys of all ─▶ follow
//
// Only effects create a Stream, so a server keeps nothing between its requests.

import { useEffect, useMemo, useRef, useSyncExternalStore } from "react";
import { filterOf } from "../keys.js";
import { TokenWatch } from "./changes.js";
import { View } from "./view.js";

/** @type {typeof import("../../react.js").useTopic} */
export const useTopic = (topic = null, options = {}) => {
  const { keys, initial, ...shared } = { ...options, from: options.from ?? "state" };
  const id = streamIDOf(topic, shared);
  const filter = keys ? filterOf(keys) : ["*"];

  const committed = useRef(/** @type {View | undefined} */ (undefined));
  const refresh = useMemo(() => () => committed.current?.stream?.refresh(), []);
  const view = useMemo(
    () => new View({ id, topic, keys: filter, options: shared, refresh }, initial, committed.current),
    [id, JSON.stringify(filter)],
  );
  const state = useSyncExternalStore(view.subscribe, view.read, view.readRendered);
  const watch = useMemo(() => new TokenWatch(), []);
  useEffect(() => {
    view.options = shared;
    committed.current = view;
    watch.committed({ view, state, options: shared });
  });
  return state;
};

/**
 * Returns a text that is equal for equal options. Functions may be written inline, so all count as
 * equal here. Their tokens are compared later.
 * @param {string | null} topic
 * @param {import("../../freshet.js").Options} options
 */
function streamIDOf(topic, options) {
  const given = Object.entries(options).filter(([, value]) => value != null);
  given.sort(([a], [b]) => (a < b ? -1 : 1));
  return JSON.stringify([topic, given], (_, value) => typeof value === "function" || value);
}
