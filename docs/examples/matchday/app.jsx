import { useTopic } from "freshet/react";
import { useState } from "react";

/**
 * @typedef {{ home: string, away: string, score: string }} Match
 * @typedef {object} Props
 * @property {string} cache the URL of the cache, for public topics
 * @property {string} relay the URL of the relays, for topics that need a token
 * @property {import("freshet").Options["segment"]} segment
 * @property {import("freshet").Page} initial the list that the server has rendered
 * @property {boolean} hasPaid
 */

async function token() {
  const response = await fetch("/token");
  if (response.status === 401) return null; // logged out
  if (!response.ok) throw new Error(`no token: ${response.status}`);
  return response.text();
}

/** @param {Props} props */
export function App({ cache, relay, segment, initial, hasPaid }) {
  const [isPaying, setIsPaying] = useState(hasPaid);
  const [topic, setTopic] = useState("");
  async function togglePlan() {
    const response = await fetch(isPaying ? "/logout" : "/pay", { method: "POST" });
    if (response.ok) setIsPaying(!isPaying);
  }
  return (
    <main>
      <h1>Today</h1>
      <List cache={cache} segment={segment} initial={initial} onOpen={setTopic} />
      {topic && (isPaying ? <Details relay={relay} topic={topic} /> : <p>Pay to read the commentary.</p>)}
      <button id="plan" onClick={togglePlan}>{isPaying ? "Log out" : "Pay"}</button>
    </main>
  );
}

/** @param {Pick<Props, "cache" | "segment" | "initial"> & { onOpen: (topic: string) => void }} props */
function List({ cache, segment, initial, onOpen }) {
  /** @type {import("freshet/react").TopicState<Match>} */
  const matches = useTopic("scores/today", { relay: cache, segment, initial });
  const rows = [...matches].sort(([a], [b]) => (a < b ? -1 : 1));
  const isEmpty = matches.size === 0 && !matches.loading;
  return (
    <>
      <ul className={matches.stale || matches.partial ? "marked" : ""}>
        {rows.map(([topic, { data }]) => (
          <li key={topic}>
            <button onClick={() => onOpen(topic)}>{data.home} {data.score} {data.away}</button>
          </li>
        ))}
        {isEmpty && <li>No matches right now.</li>}
      </ul>
      <div className="warning" role="alert">Scores may be missing or out of date.</div>
    </>
  );
}

/** @param {{ relay: string, topic: string }} props */
function Details({ relay, topic }) {
  const details = useTopic(topic, { relay, token });
  if (details.status === "refused") return <p role="alert" title={details.reason}>Your session has ended.</p>;
  /** @type {Match | undefined} A finished match leaves the list, so its result is shown here. */
  const match = details.get("summary")?.data;
  const placeholder = details.loading ? "Loading..." : "No such match.";
  const commentary = details.get("commentary")?.text ?? "";
  return (
    <>
      <section className={details.stale || details.partial ? "marked" : ""}>
        <h2>{match ? `${match.home} ${match.score} ${match.away}` : placeholder}</h2>
        <blockquote>{commentary}</blockquote>
      </section>
      <div className="warning" role="alert">The score and the commentary may be out of date.</div>
    </>
  );
}
