/* global expect, test */
import { follow } from "freshet";
import { createPublisher } from "freshet/publisher";
import { useTopic } from "freshet/react";
import { createResumableStreamContext } from "freshet/resumable-stream";
import { createElement } from "react";
import { renderToString } from "react-dom/server";

const relay = process.env.FRESHET_URL;

test("follow gets a value", async () => {
  await fetch(`${relay}/events/scores?key=first`, { method: "POST", body: "1:0" });
  const scores = follow("scores", { relay, from: "state" });
  const map = await new Promise((resolve) => scores.subscribe((state) => state.size && resolve(state)));
  scores.close();
  expect(map.get("first").text).toBe("1:0");
}, 120e3);

test.each([null, undefined])("the topic %s follows nothing", (topic) => {
  function Score() {
    const { size, loading } = useTopic(topic, { relay });
    return `${size} ${loading}`;
  }
  expect(renderToString(createElement(Score))).toBe("0 false");
});

test("the modules for servers load", () => {
  expect([typeof createPublisher, typeof createResumableStreamContext]).toEqual(["function", "function"]);
});
