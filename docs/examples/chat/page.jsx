import { useChat } from "@ai-sdk/react";
import { DefaultChatTransport } from "ai";
import { StrictMode } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";
import { resumingFetch } from "./resuming-fetch.js";

/** @param {{ id: string, saved: import("./store.js").Chat }} props */
function Chat({ id, saved }) {
  const { messages, sendMessage, regenerate, status, error } = useChat({
    id,
    messages: saved.messages,
    resume: !!saved.pending, // a saved answer is in messages already
    throttle: 50,
    transport: new DefaultChatTransport({
      api: `/api/chat/${id}`,
      prepareReconnectToStreamRequest: () => ({ api: `/api/chat/${id}/answers/${saved.pending}` }),
      fetch: resumingFetch,
    }),
  });
  return (
    <main data-status={status}>
      {messages.map(({ id, role, parts }) => (
        <p key={id} className={role}>{parts.map((part) => (part.type === "text" ? part.text : "")).join("")}</p>
      ))}
      {error && <p><span role="alert">{error.message}</span> <button onClick={() => regenerate()}>Retry</button></p>}
      <form action={(form) => void sendMessage({ text: `${form.get("text")}` })}>
        <input name="text" aria-label="Question" defaultValue="Count to 200" required />
        <button disabled={status === "submitted" || status === "streaming"}>Send</button>
      </form>
    </main>
  );
}

const id = encodeURIComponent(new URLSearchParams(location.search).get("chat") ?? "first");
const saved = await (await fetch(`/api/chat/${id}`)).json();
const root = createRoot(/** @type {HTMLElement} */ (document.getElementById("root")));
// StrictMode stops the chat once after mounting. Without flushSync, that could discard the first question.
flushSync(() => root.render(<StrictMode><Chat id={id} saved={saved} /></StrictMode>));
