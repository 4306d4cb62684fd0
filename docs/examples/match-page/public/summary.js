// Draws a match's summary, in the list, on its page and in the widget.
import { find } from "./live.js";

/** @import { Summary } from "../types.js" */

const kickoffFormat = new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short", hour: "numeric", minute: "2-digit" });

/**
 * @param {HTMLElement} element
 * @param {Summary} summary
 */
export function drawSummary(element, { home, away, kickoff, status, score, minute }) {
  const labels = { fixture: "Not started", live: `${minute}′`, "half-time": "Half-time", finished: "Full time" };
  element.dataset.status = status;
  find(".home", element).textContent = home;
  find(".away", element).textContent = away;
  find(".goals", element).textContent = score?.join("–") ?? "v";
  find(".status", element).textContent = labels[status] ?? status;
  find("time", element).textContent = kickoffFormat.format(new Date(kickoff));
}
