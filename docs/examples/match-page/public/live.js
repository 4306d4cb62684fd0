// What all parts of the site share: the connection, and the display of marks.
import { follow } from "/freshet.js";

/** @import { State } from "/freshet.js" */

const relay = "http://127.0.0.1:8080";

// Without TLS, a browser allows only six SSE streams to a host, in all tabs together.
const transport = relay.startsWith("https:") ? undefined : "websocket";

// Anybody can write a link, so only a plain id may become part of a topic's name.
const requested = new URLSearchParams(location.search).get("match") ?? "";
export const matchID = /^[\w:-]+(\/[\w:-]+)*$/.test(requested) ? requested : "none";

/**
 * Follows the topic that a section shows. The relay refuses a topic that was erased.
 * @param {HTMLElement} section
 * @param {string} topic
 * @param {string[]} [keys]
 */
export function followState(section, topic, keys) {
  const following = follow(topic, { relay, transport, from: "state", keys });
  following.on("status", (status) => section.classList.toggle("refused", status === "refused"));
  return following;
}

/**
 * @param {string} selector
 * @param {ParentNode} [parent]
 */
export function find(selector, parent = document) {
  return /** @type {HTMLElement} */ (parent.querySelector(selector));
}

/**
 * Shows a state's marks in a section, and draws its values once they have loaded.
 * @param {HTMLElement} section
 * @param {State} state
 * @param {(state: State) => boolean} draw returns whether there is anything to show
 */
export function show(section, state, draw) {
  section.classList.toggle("marked", state.stale || state.partial);
  if (state.loading) return;
  const hasValues = draw(state);
  section.dataset.state = hasValues ? "filled" : "empty";
}

/**
 * Gives a section's list one copy of its template for each item. Rows are reused, so that an
 * update does not take the focus from a link.
 * @template Item
 * @param {HTMLElement} section
 * @param {Item[]} items
 * @param {(row: HTMLElement, item: Item) => void} drawRow
 */
export function drawRows(section, items, drawRow) {
  const list = find("ol", section);
  const template = /** @type {HTMLTemplateElement} */ (find("template", section));
  while (list.children.length > items.length) list.lastElementChild?.remove();
  while (list.children.length < items.length) list.append(template.content.cloneNode(true));
  items.forEach((item, index) => drawRow(/** @type {HTMLElement} */ (list.children[index]), item));
}
