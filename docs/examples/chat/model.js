// A stand-in for a provider's model, which needs no account. It answers "count to N".
import { setTimeout as pause } from "node:timers/promises";
import { MockLanguageModelV4 } from "ai/test";

/** @typedef {import("@ai-sdk/provider").LanguageModelV4StreamPart} Part */

/**
 * @param {number} last
 * @returns {AsyncGenerator<Part>}
 */
async function* countTo(last) {
  yield { type: "text-start", id: "1" };
  for (let n = 1; n <= last; n++) {
    if (last <= 1000) await pause(50);
    else if (n % 10 === 0) await pause(5);
    yield { type: "text-delta", id: "1", delta: `${n} ` };
  }
  yield { type: "text-end", id: "1" };
  const usage = {
    inputTokens: { total: 3, noCache: 3, cacheRead: 0, cacheWrite: 0 },
    outputTokens: { total: last, text: last, reasoning: 0 },
  };
  yield { type: "finish", finishReason: { unified: "stop", raw: "stop" }, usage };
}

export const model = new MockLanguageModelV4({
  async doStream({ prompt }) {
    const parts = countTo(Number(/\d{1,5}/.exec(JSON.stringify(prompt.at(-1)?.content))?.[0] ?? 200));
    /** @type {ReadableStream<Part>} */
    const stream = new ReadableStream({
      async pull(controller) {
        const { done, value } = await parts.next();
        if (done) controller.close();
        else controller.enqueue(value);
      },
    });
    return { stream };
  },
});
