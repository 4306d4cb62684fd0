// A publisher that works only while somebody watches; see docs/reference/audience.md.
// For an https:// URL, see "HTTP/2 in Node" in docs/reference/publishers.md.

const relay = "http://127.0.0.1:8080", token = "";

// whileWatched calls start when a topic gets its first subscriber, and stop after the last has left.
async function whileWatched(start, stop) {
  const watched = new Set();
  const end = (topic) => watched.delete(topic) && stop(topic);
  for (;;) {
    const missing = new Set(watched); // topics that the new list has not named yet
    const silence = new AbortController();
    let listed, timer;
    const hear = () => { // the relay sends a line every 15 seconds, unless the connection has died silently
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), 45_000);
    };
    try {
      hear();
      const response = await fetch(`${relay}/events/freshet/audience?control=off`, { headers: { Authorization: `Bearer ${token}` }, signal: silence.signal });
      if (!response.ok) throw new Error(await response.text());
      listed = setTimeout(() => missing.forEach(end), 10_000);
      let rest = "";
      for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
        hear();
        const lines = (rest + text).split("\n");
        rest = lines.pop();
        for (const line of lines.filter((line) => line.startsWith("data: "))) {
          const { topic, subscribers } = JSON.parse(line.slice("data: ".length));
          missing.delete(topic);
          if (subscribers === 0) end(topic);
          else if (!watched.has(topic)) watched.add(topic) && start(topic);
        }
      }
    } catch (error) {
      console.error(error.message); // the work continues while the relay is unreachable
    }
    clearTimeout(listed);
    clearTimeout(timer);
    await new Promise((done) => setTimeout(done, 1000 + Math.random() * 1000));
  }
}

const cameras = new Map();
whileWatched(
  (topic) => {
    console.log(`${topic} is watched`);
    const publish = () => fetch(`${relay}/events/${topic}`, { method: "POST", body: "a picture", headers: { Authorization: `Bearer ${token}` } });
    cameras.set(topic, setInterval(() => publish().catch(() => {}), 1000));
  },
  (topic) => {
    console.log(`nobody watches ${topic}`);
    clearInterval(cameras.get(topic));
  },
);
