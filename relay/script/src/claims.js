// Tells a renewed token from that of another plan or user. Only the relay verifies tokens.

/** @import { Token } from "../freshet.js" */

/** The claims that differ between two tokens of one login. */
const PER_TOKEN = ["exp", "iat", "nbf", "jti"];

/**
 * Returns a text that is equal for tokens that allow the same: a JWT's lasting claims, or else the
 * token itself.
 * @param {Token} token
 */
export function loginOf(token) {
  const claims = claimsOf(token);
  if (!claims) return token ?? "";
  return JSON.stringify(Object.entries(claims).filter(([name]) => !PER_TOKEN.includes(name)));
}

/**
 * Returns a JWT's subject.
 * @param {Token} token
 */
export function userOf(token) {
  return claimsOf(token)?.sub;
}

/**
 * @param {Token} token
 * @returns {Record<string, unknown> | undefined} undefined unless it is a JWT
 */
function claimsOf(token) {
  try {
    const payload = `${token}`.split(".")[1];
    return JSON.parse(atob(payload.replace(/-/g, "+").replace(/_/g, "/")));
  } catch {
    return undefined;
  }
}
