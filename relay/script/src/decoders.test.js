// Seeded random input for the parser of event streams and the decoder of deltas.
import assert from "node:assert/strict";
import { test } from "node:test";
import { applyDelta } from "./delta.js";
import { Parser } from "./sse.js";

let seed = 1;
function below(n) {
  seed = (seed * 48271) % 0x7fffffff;
  return seed % n;
}
const textOf = (alphabet, longest) => Array.from({ length: below(longest) }, () => alphabet[below(alphabet.length)]).join("");

test("blocks come back as they were written, wherever the stream is cut", () => {
  for (let round = 0; round < 500; round++) {
    const blocks = Array.from({ length: 1 + below(4) }, (_, id) => ({ data: textOf([..."a: \né😀\u2028"], 12), id: `${id}` }));
    const stream = blocks.map(({ data, id }) => `:\ndata: ${data.replaceAll("\n", "\ndata: ")}\nid: ${id}\n\n`).join("") + "retry: 25\n";
    const parser = new Parser();
    const parsed = [];
    for (let at = 0; at < stream.length; ) {
      const end = at + 1 + below(20);
      parsed.push(...parser.parse(stream.slice(at, end)));
      at = end;
    }
    assert.deepEqual(parsed, [...blocks, { retry: 25 }]);
  }
});

test("a delta's offsets count bytes, and a damaged one gives no wrong value", () => {
  const base = '{"home":"Northbridge United","away":"Eastmoor Athletic","venue":"Riverside Park","clock":9}';
  const delta = "1S\n1P@0,3:10}2WnfCd;";
  const want = base.replace("9", "10");
  assert.equal(applyDelta(base, delta), want);
  assert.equal(applyDelta(base.replace("N", "Ñ"), delta), undefined);
  for (let round = 0; round < 2000; round++) {
    const at = below(delta.length);
    const damaged = delta.slice(0, at) + textOf([..."19Z~@,:;\né"], 3) + delta.slice(at + 1);
    assert.ok([undefined, want, ""].includes(applyDelta(base, damaged)), damaged);
  }
});
