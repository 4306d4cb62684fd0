// What the site's backend publishes. It keeps no state: ids and numbers come from your database.
// FRESHET_URL names the relay, and FRESHET_TOKEN is the publish token.
import { createPublisher } from "../../../origin/publisher/index.js"; // in your project: "freshet/publisher"

/** @import { Chances, Entry, Match, Summary } from "./types.js" */

const ENTRIES_PER_PAGE = 10;
const ITEMS_PER_SNAPSHOT = 10_000; // half of the relay's limit, which leaves room for one more commentary

export const publisher = createPublisher({ retryFor: Infinity });

/** @param {string} id */
const topicsOf = (id) => [`matches/${id}`, `commentary/${id}`, `chances/${id}`];

/** @param {number} number of an entry */
const pageOf = (number) => Math.floor((number - 1) / ENTRIES_PER_PAGE);

/** @param {number} number of an entry */
const keyOf = (number) => `${pageOf(number)}/${number}`;

/**
 * Announces a match, or changes its score, minute or status.
 * @param {string} id
 * @param {Summary} summary
 * @param {"goal"} [event] makes open pages announce a goal
 */
export function setSummary(id, summary, event) {
  publisher.publish({ topic: `matches/${id}`, key: "summary", event, data: summary });
}

/**
 * @param {string} id
 * @param {Entry} entry with a higher number than all earlier ones
 */
export function addEntry(id, entry) {
  publisher.publish({ topic: `commentary/${id}`, key: keyOf(entry.number), data: entry });
  publisher.publish({ topic: `commentary/${id}`, key: "newest-page", data: pageOf(entry.number) });
}

/**
 * @param {string} id
 * @param {Entry} entry with the number of the entry that it replaces
 */
export function correctEntry(id, entry) {
  publisher.publish({ topic: `commentary/${id}`, key: keyOf(entry.number), data: { ...entry, corrected: true } });
}

/**
 * @param {string} id
 * @param {number} number
 */
export function deleteEntry(id, number) {
  publisher.publish({ topic: `commentary/${id}`, key: keyOf(number), remove: true });
}

/**
 * @param {string} id
 * @param {Chances} chances
 */
export function setChances(id, chances) {
  publisher.publish({ topic: `chances/${id}`, key: "now", data: chances });
}

/**
 * Tells the relay that the values are still current. Call it every ten seconds.
 * @param {string[]} ids of all matches that are announced and not closed
 */
export function sendLivenessEvent(ids) {
  const topic = ["matches/liveness", ...ids.flatMap(topicsOf)];
  publisher.publish({ topic, event: "liveness", data: "" });
}

/**
 * Takes a match off the list. Its page stays, but can no longer be corrected.
 * @param {string} id
 */
export function closeMatch(id) {
  publisher.publish({ topic: topicsOf(id), end: true });
}

/** @param {Match} match */
function commentaryItems({ id, entries }) {
  const topic = `commentary/${id}`;
  const items = entries.map((entry) => ({ topic, key: keyOf(entry.number), data: entry }));
  const newest = Math.max(1, ...entries.map((entry) => entry.number));
  return [...items, { topic, key: "newest-page", data: pageOf(newest) }];
}

/**
 * Makes the topics equal to your database, as after a crash of the backend. Each snapshot takes a
 * round trip, during which new goals wait, so many matches share a snapshot.
 * @param {Match[]} matches all that are announced and not closed
 */
export function restoreMatches(matches) {
  for (const { id, summary, chances } of matches) {
    setSummary(id, summary);
    if (chances) setChances(id, chances);
  }
  let items = [];
  for (const match of matches) {
    items.push(...commentaryItems(match));
    if (items.length >= ITEMS_PER_SNAPSHOT) {
      publisher.snapshot(items);
      items = [];
    }
  }
  if (items.length) publisher.snapshot(items);
}
