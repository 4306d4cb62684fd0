// Differences between two samples of GET /top.

/** @typedef {import("./overview.js").Relay} Relay */

/** The increase of a counter; 0 after a restart. @param {number} before @param {number} now */
export const increase = (before, now) => Math.max(0, now - before);

/** Seconds between the last two samples, by the relay's clock. @param {Relay} r */
export const elapsed = r => Math.max(1, Date.parse(r.now.time) - Date.parse(r.before.time)) / 1000;

/** @param {Relay} r */
export const deliveryRate = r => increase(r.before.deliveries, r.now.deliveries) / elapsed(r);

/** @param {number[]} numbers */
export const sumOf = numbers => numbers.reduce((sum, n) => sum + n, 0);
