// Uses origin/resumable-stream as an application does that streams the answers of a language model. The argument is a relay whose connections
// break, and then the same relay without that.
import assert from "node:assert/strict";
import { createResumableStreamContext } from "../../../../../origin/resumable-stream/index.js";

const waits = [];
const streams = createResumableStreamContext({ relay: process.argv[2], waitUntil: (promise) => waits.push(promise) });

const words = Array.from({ length: 150 }, (_, i) => `word ${i} – "quoted"\r\n\n${i % 7 ? "" : "\n"} `);
const answer = words.join("");
const makeAnswer = () => new ReadableStream({
  async pull(controller) {
    const word = words[this.next++];
    if (word === undefined) return controller.close();
    await new Promise((done) => setTimeout(done, 3));
    controller.enqueue(word);
  },
  next: 0,
});
const makeNone = () => assert.fail("the stream was made again");

async function textOf(stream) {
  let text = "";
  for await (const part of stream) text += part;
  return text;
}

// Nobody has asked yet.
const id = "chat 1/answer-ü";
assert.equal(await streams.hasExistingStream(id), null);
assert.equal(await streams.resumeExistingStream(id), undefined);

// The first to ask makes the answer. The others get it from its start, or from where they stopped, however late they come.
const first = await streams.resumableStream(id, makeAnswer);
assert.equal(await streams.hasExistingStream(id), true);
const second = await streams.resumableStream(id, makeNone);
const third = await streams.resumeExistingStream(id, 1000);
const texts = await Promise.all([first, second, third].map(textOf));
assert.equal(texts[0], answer);
assert.equal(texts[1], answer);
assert.equal(texts[2], answer.slice(1000));

// It can be read when it is done.
await Promise.all(waits);
assert.equal(await streams.hasExistingStream(id), "DONE");
assert.equal(await textOf(await streams.resumeExistingStream(id)), answer);
assert.equal(await textOf(await streams.resumableStream(id, makeNone, answer.length - 3)), answer.slice(-3));

// Another stream under the same id replaces it, whether or not the earlier one has ended.
const makeText = (text) => () => new ReadableStream({ start: (c) => (c.enqueue(text), c.close()) });
for (const text of ["second", "third"]) {
  assert.equal(await textOf(await streams.createNewResumableStream(id, makeText(text))), text);
  assert.equal(await textOf(await streams.resumeExistingStream(id)), text);
  assert.equal(await textOf(await streams.resumableStream(id, makeNone)), text);
}
let slow;
await streams.createNewResumableStream("regenerated", () => new ReadableStream({ start: (c) => (slow = c).enqueue("old") }));
const old = await streams.resumeExistingStream("regenerated");
await streams.createNewResumableStream("regenerated", makeText("new"));
assert.equal(await textOf(await streams.resumeExistingStream("regenerated")), "new");
slow.close();
assert.equal(await textOf(old), "old");

// Any prefix works, and a part may be larger than an event. That needs a connection that lasts.
const direct = createResumableStreamContext({ relay: process.argv[3], keyPrefix: "app:chat/{ü} #1/" });
const large = "x" + "😀".repeat(80_000);
await direct.createNewResumableStream("large", makeText(large));
let copy = "";
for await (const part of await direct.resumeExistingStream("large")) copy += part.toWellFormed();
assert.ok(copy === large, "the large part has changed");

// The answer goes on when its first reader leaves, or has never read.
const left = await streams.createNewResumableStream("left", makeAnswer);
const reader = left.getReader();
await reader.read();
await reader.cancel();
assert.equal(await textOf(await streams.resumeExistingStream("left")), answer);

// Of several that ask at once, one makes the answer.
let made = 0;
const makeOnce = () => (made++, makeAnswer());
const rush = await Promise.all(Array.from({ length: 5 }, () => streams.resumableStream("rush", makeOnce)));
for (const text of await Promise.all(rush.map(textOf))) assert.equal(text, answer);
assert.equal(made, 1);

// An error of the source reaches all readers.
const broken = await streams.createNewResumableStream("broken", () => { throw new Error("the model is gone"); });
await assert.rejects(textOf(broken), /the model is gone/);
await assert.rejects(textOf(await streams.resumeExistingStream("broken")), /the model is gone/);
console.log("fine");
