import { useTopic } from "freshet/react";
import { StrictMode, useState } from "react";
import { createRoot } from "react-dom/client";

/** @type {{ relay: string, name?: string }} */
const { relay, name } = JSON.parse(document.getElementById("props")?.textContent ?? "");

async function token() {
  const response = await fetch("/token");
  if (response.status === 401) return null; // logged out
  if (!response.ok) throw new Error(`no token: ${response.status}`);
  return response.text();
}

/** @param {string} path */
async function post(path) {
  const response = await fetch(path, { method: "POST" });
  if (!response.ok) throw new Error(`${path}: ${response.status}`);
}

function App() {
  const [user, setUser] = useState(name);
  /** @param {string} [next] */
  async function changeUser(next) {
    if (next === user) setUser(undefined); // remounts the prices, whose stream may have been refused
    await post(next ? `/login/${next}` : "/logout");
    setUser(next);
  }
  return (
    <main>
      <h1>{user ? `Live prices for ${user}` : "Delayed prices"}</h1>
      {user ? <LivePrices key={user} /> : <DelayedPrices />}
      <p>
        <button onClick={() => changeUser("ada")}>Log in as Ada</button>
        <button onClick={() => changeUser("bob")}>Log in as Bob</button>
        <button onClick={() => changeUser()}>Log out</button>
      </p>
    </main>
  );
}

function DelayedPrices() {
  return <Prices quotes={useTopic("delayed/quotes/us", { relay })} />;
}

function LivePrices() {
  const quotes = useTopic("quotes/us", { relay, token });
  /** @param {string} plan */
  async function changePlan(plan) {
    await post(`/plan/${plan}`);
    quotes.refresh();
  }
  if (quotes.status === "refused") return <p role="alert" title={quotes.reason}>Please log in again.</p>;
  return (
    <>
      <Prices quotes={quotes} />
      <button onClick={() => changePlan("pro")}>Upgrade</button>
      <button onClick={() => changePlan("basic")}>Downgrade</button>
    </>
  );
}

/** @param {{ quotes: import("freshet/react").TopicState }} props */
function Prices({ quotes }) {
  const rows = [...quotes].sort(([a], [b]) => (a < b ? -1 : 1));
  const isEmpty = quotes.size === 0 && !quotes.loading;
  return (
    <>
      <p role="status" className={quotes.status} title={quotes.reason}>{quotes.status}</p>
      <ul className={quotes.stale || quotes.partial ? "marked" : ""}>
        {rows.map(([symbol, { text }]) => <li key={symbol}>{symbol} {text}</li>)}
        {isEmpty && <li>No prices yet.</li>}
      </ul>
      <div className="warning" role="alert">Prices may be missing or out of date.</div>
    </>
  );
}

const root = /** @type {HTMLElement} */ (document.getElementById("root"));
createRoot(root).render(<StrictMode><App /></StrictMode>);
