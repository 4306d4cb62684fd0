import { useTopic } from "freshet/react";
import { useState } from "react";

/**
 * @typedef {{ home: string, away: string, score: string }} Match
 * @typedef {{ relay: string, initial: import("freshet").Page }} Props
 */

async function token() {
  const response = await fetch("/token");
  if (!response.ok) throw new Error(`no token: ${response.status}`);
  return response.text();
}

/** @param {Props} props */
export function App(props) {
  const [league, setLeague] = useState("");
  return (
    <main>
      <h1>Today</h1>
      <Connection {...props} />
      {[["All", ""], ["England", "eng/"], ["Spain", "esp/"]].map(([name, prefix]) => (
        <button key={name} aria-pressed={league === prefix} onClick={() => setLeague(prefix)}>{name}</button>
      ))}
      <Board {...props} league={league} />
    </main>
  );
}

/** @param {Props & { league: string }} props */
function Board({ relay, initial, league }) {
  /** @type {import("freshet/react").TopicState<Match>} */
  const matches = useTopic("scores/today", { relay, token, initial, keys: [`matches/${league}*`] });
  const rows = [...matches].sort(([a], [b]) => (a < b ? -1 : 1));
  const isEmpty = matches.size === 0 && !matches.loading;
  return (
    <>
      <ul className={matches.stale || matches.partial ? "marked" : ""}>
        {rows.map(([key, { data }]) => <li key={key}>{data.home} {data.score} {data.away}</li>)}
        {isEmpty && <li>No matches right now.</li>}
      </ul>
      <div className="warning" role="alert">Scores may be missing or out of date.</div>
    </>
  );
}

/**
 * It needs no key, and shares the board's stream.
 * @param {Props} props
 */
function Connection({ relay }) {
  const { status, reason } = useTopic("scores/today", { relay, token, keys: [] });
  return <p role="status" className={status} title={reason}>{status}</p>;
}
