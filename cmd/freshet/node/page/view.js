// DOM and formatting. Names and event data are untrusted, and only ever become text nodes.

/** @typedef {string | HTMLElement} Cell */

/** @param {string} id */
export const $ = id => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id */
export const input = id => /** @type {HTMLInputElement} */ ($(id));

/** @param {string} tag @param {...Cell} children */
export function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children.map(child => typeof child === "string" ? visible(child) : child));
  return node;
}

/**
 * Escapes control characters, and those that would reverse the text around them.
 * @param {string} text
 */
export const visible = text => text.replace(/(?![\t\n])[\p{Cc}\p{Bidi_Control}]/gu,
  character => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @param {string} text @param {"good" | "warning" | "bad" | ""} kind */
export const pill = (text, kind) => Object.assign(element("span", text), { className: `pill ${kind}` });

/** @param {string} topic */
export const topicLink = topic =>
  Object.assign(element("a", topic), { href: `#${new URLSearchParams({ topic })}`, title: topic });

/**
 * Fills a table. Unchanged cells stay in place, so focus and selection survive a refresh.
 * @param {string} id @param {string[]} head @param {Cell[][]} rows @param {string} [empty]
 */
export function table(id, head, rows, empty = "None") {
  const target = /** @type {HTMLTableElement} */ ($(id));
  if (rows.length === 0) return target.replaceChildren(element("caption", empty));
  target.deleteCaption();
  while (target.rows.length > rows.length + 1) target.deleteRow(-1);
  [head, ...rows].forEach((cells, y) => {
    const row = target.rows[y] ?? target.insertRow();
    cells.forEach((content, x) => {
      const cell = element(y ? "td" : "th", content), old = row.cells[x];
      if (typeof content === "string") cell.title = content;
      if (y) cell.dataset.label = head[x]; // for narrow screens, which hide the head
      if (!old) row.append(cell);
      else if (!old.isEqualNode(cell)) old.replaceWith(cell);
    });
  });
}

/** @param {number} n */
export const number = n => Math.round(n).toLocaleString("en");

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(n || 1) / 10));
  return `${Number((n / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 60) return `${seconds.toFixed(seconds < 10 ? 1 : 0)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 86400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} d`;
}
