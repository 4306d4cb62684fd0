// The commentary. An entry's key is PAGE/NUMBER, and the key "newest-page" says where to begin.
import { drawRows, find, followState, matchID, show } from "./live.js";

/** @import { State } from "/freshet.js" */
/** @import { Entry } from "../types.js" */

const section = find("#commentary");
const older = find("button", section);
const commentary = followState(section, `commentary/${matchID}`, ["newest-page"]);
let oldestPage = Infinity;

// Follows at least the last two pages, because the newest may have only one entry. It also follows
// the next page in advance, so that new entries need no further request.
function followPages() {
  const newestPage = commentary.state().get("newest-page")?.data;
  if (newestPage === undefined) return;
  oldestPage = Math.max(0, Math.min(oldestPage, newestPage - 1));
  const keys = ["newest-page"];
  for (let page = oldestPage; page <= newestPage + 1; page++) keys.push(`${page}/*`);
  commentary.setKeys(keys);
}

/** @param {State} state */
function draw(state) {
  const events = [...state.values()].filter(({ key }) => key !== "newest-page");
  /** @type {Entry[]} */
  const entries = events.map(({ data }) => data);
  entries.sort((a, b) => b.number - a.number);
  drawRows(section, entries, (row, { minute, text, corrected }) => {
    find(".minute", row).textContent = `${minute}′`;
    find(".text", row).textContent = text;
    find("small", row).hidden = !corrected;
  });
  const hasOlder = state.has("newest-page") && oldestPage > 0;
  older.hidden = !hasOlder;
  return entries.length > 0 || hasOlder;
}

commentary.subscribe(() => {
  followPages(); // first, because new keys make the state loading
  show(section, commentary.state(), draw);
});
older.onclick = () => {
  oldestPage--;
  followPages();
};
