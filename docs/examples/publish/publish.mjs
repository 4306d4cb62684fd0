// Publishes one event, and retries under one idempotency key. For a relay without -dev, add the header
// "Authorization: Bearer TOKEN". For an https:// URL, see "HTTP/2 in Node" in docs/reference/publishers.md.
import { randomUUID } from "node:crypto";

/**
 * @param {string} topic
 * @param {string} type
 * @param {string} data
 * @returns {Promise<string>} the event's id
 */
async function publish(topic, type, data) {
  const path = topic.split("/").map(encodeURIComponent).join("/");
  const url = `http://127.0.0.1:8080/events/${path}?event=${encodeURIComponent(type)}`;
  const request = { method: "POST", body: data, headers: { "Idempotency-Key": randomUUID() } };
  for (let wait = 100; ; wait = Math.min(2 * wait, 5000)) {
    const response = await fetch(url, { ...request, signal: AbortSignal.timeout(10_000) }).catch(() => null);
    if (response?.ok) return (await response.json()).id;
    if (response && response.status < 500 && ![408, 429].includes(response.status)) throw new Error(await response.text());
    await new Promise((done) => setTimeout(done, Math.random() * wait));
  }
}

console.log(await publish("scores/match-42", "goal", JSON.stringify({ score: "1:0" })));
