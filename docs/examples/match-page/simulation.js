// Stands in for a data provider and an editor. A minute takes two seconds, and a day five minutes.
import { setTimeout as sleep } from "node:timers/promises";
import * as backend from "./backend.js";

/** @import { Entry, Summary } from "./types.js" */

const MINUTE = 2000; // ms
const HALF_TIME = 5; // minutes
const DAY = 150; // minutes

// The day begins with some matches under way. Goals are the minutes at which each team scores.
const FIXTURES = [
  { home: "Bristol", away: "Derby", start: -100, goals: [[31], [12, 77]] },
  { home: "Leeds", away: "Hull", start: -62, goals: [[18, 66, 84], [40]] },
  { home: "Norwich", away: "Stoke", start: -20, goals: [[58], [9]] },
  { home: "Preston", away: "Swansea", start: 30, goals: [[], [71]] },
];

const PLAYS = [
  "win a corner, but the goalkeeper claims it.",
  "keep the ball in midfield, and look for a way through.",
  "break down the left. The cross is just too high.",
  "have a free kick near the box. It hits the wall.",
  "go close with a header at the far post.",
];

/**
 * @param {number} minute
 * @param {[number, number]} score
 */
function chancesAt(minute, [home, away]) {
  const played = minute / 90;
  const lead = home - away + 0.15 * Math.sin(minute / 4) * (1 - played);
  const certainty = 1 / Math.sqrt(1.001 - played);
  /** @param {number} goalsAhead */
  const percent = (goalsAhead) => Math.round(100 / (1 + Math.exp((0.5 - goalsAhead) * certainty)));
  return { minute, home: percent(lead), away: percent(-lead) };
}

/**
 * @param {string} id
 * @param {typeof FIXTURES[number]} fixture
 */
async function play(id, { home, away, start, goals }) {
  const kickoff = Date.now() + start * MINUTE;
  /** @param {number} minutes since kick-off */
  const reach = (minutes) => sleep(Math.max(0, kickoff + minutes * MINUTE - Date.now()));
  /** @type {Summary} */
  const fixture = { home, away, kickoff: new Date(kickoff).toISOString(), status: "fixture" };
  /** @type {[number, number]} */
  const score = [0, 0];
  /** @type {Entry[]} */
  const entries = [];
  /** @type {(minute: number, text: string) => void} */
  const comment = (minute, text) => {
    const entry = { number: entries.length + 1, minute, text };
    entries.push(entry);
    backend.addEntry(id, entry);
  };

  backend.setSummary(id, fixture);
  for (let minute = 1; minute <= 90; minute++) {
    await reach(minute > 45 ? minute + HALF_TIME : minute);
    const scorer = goals.findIndex((minutes) => minutes.some((each) => each === minute));
    const isGoal = scorer >= 0;
    if (isGoal) {
      score[scorer]++;
      comment(minute, `Goal for ${[home, away][scorer]}! A low shot from the edge of the box.`);
    } else if (minute % 2) {
      comment(minute, `${minute % 3 ? home : away} ${PLAYS[minute % PLAYS.length]}`);
    }
    const mistake = entries.find((entry) => entry.minute === minute - 4 && entry.text.startsWith("Goal"));
    if (mistake) backend.correctEntry(id, { ...mistake, text: mistake.text.replace("A low", "A deflected") });

    const status = minute === 45 ? "half-time" : "live";
    backend.setSummary(id, { ...fixture, status, score, minute }, isGoal ? "goal" : undefined);
    backend.setChances(id, chancesAt(minute, score));
  }
  comment(90, "Full time.");
  backend.setSummary(id, { ...fixture, status: "finished", score });
}

/** Plays one day after another. */
export async function simulate() {
  for (let day = 0; ; day++) {
    const ids = FIXTURES.map((_, index) => `${day * FIXTURES.length + index + 1}`);
    const liveness = setInterval(() => backend.sendLivenessEvent(ids), 10_000);
    const matches = FIXTURES.map((fixture, index) => play(ids[index], fixture));
    await Promise.all([...matches, sleep(DAY * MINUTE)]);
    clearInterval(liveness);
    ids.forEach(backend.closeMatch);
  }
}
