// Each team's chance to win, as one bar for each minute. A minute without data has no bar.
import { drawRows, find, followState, matchID, show } from "./live.js";

/** @import { State } from "/freshet.js" */
/** @import { Chances } from "../types.js" */

const section = find("#chart");

/** @param {State<Chances>} state */
function draw(state) {
  const points = [...state.values()].map(({ data }) => data);
  points.sort((a, b) => a.minute - b.minute);
  const newest = points.at(-1);
  if (!newest) return false;

  const lastMinute = Math.max(90, Math.floor(newest.minute));
  section.style.setProperty("--bars", `${lastMinute + 1}`);
  drawRows(section, points, (bar, { minute, home, away }) => {
    bar.style.gridColumn = `${Math.floor(minute) + 1}`;
    bar.style.setProperty("--home", `${home}%`);
    bar.style.setProperty("--away", `${away}%`);
  });
  find(".last-minute", section).textContent = `${lastMinute}′`;
  find(".home", section).textContent = `Home ${Math.round(newest.home)}%`;
  find(".draw", section).textContent = `Draw ${Math.round(100 - newest.home - newest.away)}%`;
  find(".away", section).textContent = `Away ${Math.round(newest.away)}%`;
  return true;
}

followState(section, `chart/chances/${matchID}`).subscribe((state) => show(section, state, draw));
