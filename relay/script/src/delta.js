// Deltas in Fossil's format; see docs/reference/deltas.md. Their offsets count bytes. React Native
// has no TextDecoder, so bytes are held in strings, one in each character.

/** @import { Block } from "./types.js" */

const DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz~";

/**
 * Gives a block its whole value, and notes that as the base of the key's next delta.
 * @param {Block} block
 * @param {Map<string, string>} bases of the block's topic on this connection
 * @returns {boolean} false if the delta has another base
 */
export function restore(block, bases) {
  const { event, key, data = "" } = block;
  if (event === "freshet.state") bases.clear();
  if (!key) return true;
  const whole = block.delta ? applyDelta(bases.get(key) ?? "", data) : data;
  if (whole === undefined) return false;
  if (block.delta) block.delta = data;
  block.data = whole;
  if (block.remove) bases.delete(key);
  else bases.set(key, whole);
  return true;
}

/**
 * @param {string} baseText
 * @param {string} deltaText
 * @returns {string | undefined} undefined if the delta is malformed or its checksum is wrong
 */
export function applyDelta(baseText, deltaText) {
  const base = bytesOf(baseText);
  const delta = bytesOf(deltaText);
  let result = "";
  let length = 0;
  let number = 0;
  for (let at = 0; at < delta.length; ) {
    const character = delta[at++];
    const digit = DIGITS.indexOf(character);
    if (digit >= 0) {
      number = number * 64 + digit;
      continue;
    }
    switch (character) {
      case "@":
        length = number;
        break;
      case ",":
        result += base.slice(number, number + length);
        break;
      case ":":
        result += delta.slice(at, at + number);
        at += number;
        break;
      case ";":
        return checksumOf(result) === number ? textOf(result) : undefined;
    }
    number = 0;
  }
  return undefined;
}

/** @param {string} text */
function bytesOf(text) {
  return unescape(encodeURIComponent(text));
}

/** @param {string} bytes */
function textOf(bytes) {
  try {
    return decodeURIComponent(escape(bytes));
  } catch {
    return undefined;
  }
}

/**
 * Returns the sum of the big-endian 32-bit words.
 * @param {string} bytes
 */
function checksumOf(bytes) {
  let sum = 0;
  for (let i = 0; i < bytes.length; i++) {
    const shift = 24 - 8 * (i % 4);
    sum = (sum + (bytes.charCodeAt(i) << shift)) >>> 0;
  }
  return sum;
}
