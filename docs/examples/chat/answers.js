// Produces and resumes answers. Both functions return a Response, as a route handler of Next.js does.
import { convertToModelMessages, JsonToSseTransformStream, streamText, toUIMessageStream, UI_MESSAGE_STREAM_HEADERS } from "ai";
import { createResumableStreamContext } from "freshet/resumable-stream";
import { model } from "./model.js";
import { loadChat, saveChat } from "./store.js";

const streams = createResumableStreamContext({ producerTimeout: Number(process.env.PRODUCER_TIMEOUT ?? 10_000) });

/**
 * @param {string} chat
 * @param {import("ai").UIMessage[]} messages
 */
export async function answer(chat, messages) {
  const id = crypto.randomUUID();
  const prompt = await convertToModelMessages(messages);
  const stream = await streams.createNewResumableStream(`${chat}/${id}`, () => {
    saveChat(chat, { messages, pending: id });
    return toUIMessageStream({
      stream: streamText({ model, messages: prompt }).stream,
      originalMessages: messages,
      generateMessageId: () => id,
      onEnd({ messages }) {
        if (loadChat(chat).pending === id) saveChat(chat, { messages }); // unless a newer question came
      },
    }).pipeThrough(new JsonToSseTransformStream());
  });
  return respond(chat, id, stream);
}

/**
 * @param {string} chat
 * @param {string} id of the answer
 * @param {number} skip characters that the page has
 */
export async function resume(chat, id, skip) {
  return respond(chat, id, await streams.resumeExistingStream(`${chat}/${id}`, skip));
}

/**
 * @param {string} chat
 * @param {string} id
 * @param {ReadableStream<string> | null | undefined} stream
 */
function respond(chat, id, stream) {
  if (!stream) return new Response("This answer has expired.", { status: 410 });
  const reader = stream.getReader();
  const text = new ReadableStream({
    async pull(controller) {
      const { done, value } = await reader.read().catch((error) => {
        // A broken response would look like a lost network, and the page would resume it for ever.
        console.error(error);
        return { done: true, value: `data: ${JSON.stringify({ type: "error", errorText: "This answer was interrupted." })}\n\n` };
      });
      if (value) controller.enqueue(value);
      if (done) controller.close();
    },
    cancel: () => reader.cancel(),
  });
  const headers = { ...UI_MESSAGE_STREAM_HEADERS, "Content-Location": `/api/chat/${chat}/answers/${id}` };
  return new Response(text.pipeThrough(new TextEncoderStream()), { headers });
}
