// Today's matches. Each key is the topic of a match.
import { drawRows, find, followState, show } from "./live.js";
import { drawSummary } from "./summary.js";

/** @import { Event, State } from "/freshet.js" */
/** @import { Summary } from "../types.js" */

const section = find("#list");

/** @type {(a: Event<Summary>, b: Event<Summary>) => number} */
const byKickoff = (a, b) => Date.parse(a.data.kickoff) - Date.parse(b.data.kickoff) || a.data.home.localeCompare(b.data.home);

/** @param {State<Summary>} state */
function draw(state) {
  drawRows(section, [...state.values()].sort(byKickoff), (row, { key = "", data }) => {
    const id = key.slice("matches/".length);
    find("a", row).setAttribute("href", `match.html?match=${encodeURIComponent(id)}`);
    drawSummary(row, data);
  });
  return state.size > 0;
}

followState(section, "scores/today").subscribe((state) => show(section, state, draw));
