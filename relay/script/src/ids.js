// All that the script reads from ids. Otherwise they are opaque.

/**
 * Returns the index of a block's topic. On a stream of several topics, each id begins with it.
 * @param {string | undefined} id
 * @param {number} topics
 */
export function topicIndexOf(id, topics) {
  return (topics > 1 && parseInt(id ?? "")) || 0;
}

/**
 * Returns a text that is equal for two clients if, and only if, the same blocks follow for both.
 * It is undefined for ids that repeat within a snapshot or around a gap.
 * @param {string | undefined} id
 * @param {number} topics
 */
export function placeOf(id, topics) {
  if (!id || /~(state|gap)/.test(id)) return undefined;
  return topics > 1 ? id.replace(/^\d+\./, "") : id;
}

/** @param {string} id */
export function isInSnapshot(id) {
  return id.includes("~state");
}

/**
 * Reports whether a subscription gets no message if all its topics have ended.
 * @param {string} id "" if it has none
 * @param {{ topics: string[], from: string }} subscription
 */
export function isPastEnd(id, { topics, from }) {
  const places = id.replace(/^\d+\.|~k\w+$/g, ""); // without the topic's index and the mark of limited keys
  return topics.every((_, index) => {
    const place = partOf(places, index, topics.length);
    return place ? /-\w+~end$/.test(place) : from === "live";
  });
}

/**
 * Returns what an id says about one topic.
 * @param {string} id
 * @param {number} index of the topic
 * @param {number} topics
 */
export function partOf(id, index, topics) {
  return topics > 1 ? (id.split(",")[index] ?? "") : id;
}

/**
 * Reports whether an id is before the first event of a topic's log.
 * @param {string} id
 * @param {number} index of the topic
 */
export function isAtStartOfLog(id, index) {
  return /^[^~]*-0(~|$)/.test(id.split(",")[index]);
}
