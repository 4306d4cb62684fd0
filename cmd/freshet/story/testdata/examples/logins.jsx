// Checks whose values useTopic shows. The page's origin is a relay with -dev, whose topic "private"
// has the keys ada and bob. window.tokens has two tokens for each, which grant that key. It sets
// window.result.
import { useTopic } from "freshet/react";
import { Activity, StrictMode } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";

const { tokens } = window;
const plainFetch = fetch;
let requests = 0;
window.fetch = (url, options) => (requests++, plainFetch(url, options));
const publish = (key, data) => plainFetch(`/events/private?key=${key}`, { method: "POST", body: data });

let renders = {};
const states = {};
function Row({ name, inline, ...options }) {
  if (inline) options.token = () => inline();
  const state = useTopic("private", { relay: "/", share: false, ...options });
  const text = [...state].map(([key, { text }]) => key + text).sort().join();
  const texts = (renders[name] ??= []);
  if (texts.at(-1) !== text) texts.push(text);
  states[name] = state;
  return <p>{state.status === "refused" ? `refused${text}` : state.loading || state.stale ? "..." : text}</p>;
}

const container = document.body.appendChild(document.createElement("div"));
const root = createRoot(container);
function render(rows, mode = "visible") {
  const children = rows.map((row) => <Row key={row.name} {...row} />);
  flushSync(() => root.render(<StrictMode><Activity mode={mode}>{children}</Activity></StrictMode>));
}

async function until(isDone, describe) {
  for (const deadline = Date.now() + 60e3; !isDone(); await new Promise((done) => setTimeout(done, 5))) {
    if (Date.now() > deadline) throw new Error(describe());
  }
}

function shows(...texts) {
  const shown = () => [...container.children].map((row) => row.textContent).join("|");
  return until(() => shown() === texts.join("|"), () => `the rows are ${shown()}, not ${texts.join("|")}`);
}

function equal(what, got, want) {
  if (JSON.stringify(got) !== JSON.stringify(want)) throw new Error(`${what}: ${JSON.stringify(got)}, not ${JSON.stringify(want)}`);
}

async function startOver() {
  render([]);
  await new Promise((done) => setTimeout(done));
  renders = {};
  requests = 0;
}

async function hide(rows) {
  render(rows, "hidden");
  await until(() => states[rows[0].name].stale, () => "a hidden row is not stale");
}

async function check() {
  await publish("ada", "1");
  await publish("bob", "1");
  let user = "ada";
  let calls = 0;
  const current = async () => (calls++, tokens[user]?.[0]);
  const own = (name, user, n = 0) => ({ name, token: async () => tokens[user][n] });

  render([own("a", "ada"), own("b", "bob"), own("c", "ada", 1)]);
  await shows("ada1", "bob1", "ada1");
  equal("two logins in strict mode request", requests, 2);
  equal("side by side, rows show", renders, { a: ["", "ada1"], b: ["", "bob1"], c: ["", "ada1"] });

  await startOver();
  const stays = { name: "stays", token: current };
  render([stays, { name: "first", token: current }]);
  await shows("ada1", "ada1");
  equal("one function is called", calls, 1);
  user = "bob";
  render([stays, { name: "second", token: current }]);
  await shows("ada1", "bob1");
  equal("after a remount, the row shows", renders.second, ["", "bob1"]);
  const { refresh } = states.stays;
  refresh();
  await shows("bob1", "bob1");
  equal("refresh is the same function", states.stays.refresh === refresh, true);
  user = undefined;
  refresh();
  await shows("refused", "bob1");
  user = "ada";
  refresh();
  await shows("ada1", "bob1");

  await startOver();
  render([own("a", "ada"), { name: "b", token: current }]);
  await shows("ada1", "ada1");
  user = "bob";
  states.b.refresh();
  await shows("ada1", "bob1");
  equal("while its neighbor changes the user, the row shows", renders.a, ["", "ada1"]);

  await startOver();
  for (const [token, text] of [[tokens.ada[0], "ada1"], [tokens.ada[1], "ada1"], [tokens.bob[0], "bob1"]]) {
    render([{ name: "a", token }]);
    await shows(text);
  }
  equal("while a token string changes, the row shows", renders.a, ["", "ada1", "", "bob1"]);

  await startOver();
  for (const name of ["ada", "bob", "nobody", "ada"]) {
    render([{ name: "a", token: async () => tokens[name]?.[0] }, own("b", "ada")]);
    await shows(tokens[name] ? `${name}1` : "refused", "ada1");
  }

  await startOver();
  render([own("a", "ada")]);
  await shows("ada1");
  const changesWhileAsked = async () => {
    render([own("a", "ada"), own("b", "bob")]);
    return tokens.ada[0];
  };
  render([own("a", "ada"), { name: "b", token: changesWhileAsked }]);
  await shows("ada1", "bob1");

  await startOver();
  calls = 0;
  for (const name of ["ada", "bob"]) {
    const inline = async () => (calls++, tokens[name][0]);
    render([{ name: "a", inline }]);
    await shows(`${name}1`);
    const before = calls;
    for (const value of ["2", "3", "1"]) {
      await publish(name, value);
      await shows(name + value);
    }
    equal("events call an inline function", calls - before, 0);
  }
  const before = { calls, requests };
  for (let i = 0; i < 20; i++) render([{ name: "a", inline: async () => (calls++, tokens.bob[1]) }]);
  await until(() => calls > before.calls, () => "another function is not called");
  await publish("bob", "2");
  await shows("bob2");
  await publish("bob", "1");
  equal("twenty functions of one login cause", { calls, requests }, { ...before, calls: before.calls + 1 });

  await startOver();
  const logsIn = (name, user) => ({ name, token: undefined, login: async () => tokens[user][0] });
  const both = [logsIn("a", "ada"), logsIn("b", "bob")];
  render(both);
  await shows("ada1", "bob1");
  render([...both, logsIn("c", "bob")]);
  await shows("ada1", "bob1", "bob1");
  equal("with tokens from login, rows show", renders, { a: ["", "ada1"], b: ["", "bob1"], c: ["", "bob1"] });

  await startOver();
  for (const name of ["ada", "bob"]) {
    document.cookie = `login=${tokens[name][0]}`;
    render([{ name }]);
    await shows(`${name}1`);
  }
  document.cookie = "login=; max-age=0";
  equal("after a remount with another cookie, the row shows", renders.bob, ["", "bob1"]);

  await startOver();
  user = "ada";
  const headers = { Authorization: `Bearer ${tokens.ada[0]}` };
  const initial = await (await plainFetch("/events/private?from=state&format=json", { headers })).json();
  const page = [{ name: "page", token: current, initial }];
  render(page);
  await publish("ada", "2");
  await shows("ada2");
  await hide(page);
  await publish("ada", "3");
  render(page);
  await shows("ada3");
  equal("across an Activity, the row shows", renders.page, ["ada1", "ada2", "ada3"]);
  await hide(page);
  user = "bob";
  render(page);
  await shows("bob1");
  render([{ name: "again", token: current, initial }]);
  await shows("bob1");
  equal("remounted with an old page, the row shows", renders.again, ["", "bob1"]);

  await startOver();
  return "fine";
}

check().catch((error) => `${error}`).then((result) => (window.result = result));
