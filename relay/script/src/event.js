/**
 * @import { Event } from "../freshet.js"
 * @import { Block } from "./types.js"
 */

/**
 * Returns what listeners and the state get for a block.
 * @param {string} topic
 * @param {Block} block
 * @returns {Event}
 */
export function eventOf(topic, { event = "message", data: text = "", id = "", key, remove, delta }) {
  const type = event === "freshet.gap" ? "gap" : event;
  return { topic, type, data: parseOrKeep(text), text, id, key, removed: !!remove, ...(delta && { delta }) };
}

/**
 * Returns the value of a JSON text, and any other text as it is.
 * @param {string} text
 * @returns {any}
 */
export function parseOrKeep(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
