// What the site's backend publishes. It keeps no state: ids and numbers come from your database.
// FRESHET_URL names the relay, and FRESHET_TOKEN is the publish token.
import { createPublisher } from "../../../origin/publisher/index.js"; // in your project: "freshet/publisher"

/** @import { Chances, Entry, Summary } from "./types.js" */

const ENTRIES_PER_PAGE = 10;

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
 * Makes the commentary equal to your database's, as after a crash of the backend.
 * @param {string} id
 * @param {Entry[]} entries all that are not deleted
 */
export function replaceCommentary(id, entries) {
  const topic = `commentary/${id}`;
  const items = entries.map((entry) => ({ topic, key: keyOf(entry.number), data: entry }));
  const newest = Math.max(1, ...entries.map((entry) => entry.number));
  publisher.snapshot([...items, { topic, key: "newest-page", data: pageOf(newest), remove: !entries.length }]);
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
export function sendHeartbeat(ids) {
  const topic = ["matches/heartbeat", ...ids.flatMap(topicsOf)];
  publisher.publish({ topic, event: "heartbeat", data: "" });
}

/**
 * Takes a match off the list. Its page stays, but can no longer be corrected.
 * @param {string} id
 */
export function closeMatch(id) {
  publisher.publish({ topic: topicsOf(id), end: true });
}
