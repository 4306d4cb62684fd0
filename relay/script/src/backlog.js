/** @import { Block } from "./types.js" */

const MOST_CHARACTERS = 1e6;

/** A Backlog has the blocks that a new stream would begin with, so that a new tab needs none. */
export class Backlog {
  #from;
  /** @type {Map<string | number, Block> | undefined} undefined once they are not known */
  #blocks;
  #characters = 0;

  /**
   * @param {string} from
   * @param {boolean} isResumed
   */
  constructor(from, isResumed) {
    this.#from = from;
    const isRelative = from.startsWith("-");
    if (!isResumed && !isRelative) this.#blocks = new Map();
  }

  /** Returns undefined if a new tab must ask the relay. */
  blocks() {
    return this.#blocks && [...this.#blocks.values()];
  }

  /**
   * @param {Block} block
   * @param {number} index of its topic
   * @param {boolean} hasKeys whether that topic has any
   */
  add(block, index, hasKeys) {
    if (!this.#blocks || this.#from === "live") return;
    if (this.#from !== "state") {
      this.#characters += (block.data ?? "").length + 1;
      this.#blocks.set(this.#characters, block);
      if (this.#characters > MOST_CHARACTERS) this.abandon();
    } else if (block.key || block.event === "freshet.state") {
      const key = block.key ?? "";
      this.remove(index, key); // a snapshot is in the order of the log
      if (!block.remove) this.#blocks.set(`${index} ${key}`, block);
    } else if (!hasKeys) {
      this.abandon(); // without keys, a state can be a feed's snapshot and all that followed
    }
  }

  /**
   * @param {number} index of the topic
   * @param {string} key
   */
  remove(index, key) {
    this.#blocks?.delete(`${index} ${key}`);
  }

  abandon() {
    this.#blocks = undefined;
  }
}
