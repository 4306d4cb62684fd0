// What the script's modules pass to each other.

import type { Options } from "../freshet.js";

/** The options that stay the same for all requests, with their defaults applied. */
export interface Subscription extends Pick<Options, "every" | "delta" | "segment" | "transport" | "withCredentials"> {
  /** The relay's URL. It ends with a slash. */
  relay: string;
  topics: string[];
  from: string;
}

/** A block of an event stream, or a WebSocket message. Without data it only updates the id. */
export interface Block {
  id?: string;
  event?: string;
  data?: string;
  key?: string;
  remove?: string | boolean;
  /** The format's name as received. Once data is restored, the delta itself. */
  delta?: string;
  /** The relay's delay for a reconnect, in ms. Over SSE it is a block of its own, since it counts at once. */
  retry?: number;
  /** Its key has left the filter since the relay sent it. */
  isUnwanted?: boolean;
  /** The time of a pulse that is a comment, and so repeats the marks of the last pulse event. */
  pulseTime?: number;
  /** What a pulse proves. The connection adds it, since it knows the pulse's age. */
  lease?: Lease;
}

/** The data of freshet.pulse, and of freshet.open on a stream with pulses. Times are in ms. */
export interface Pulse {
  time?: number;
  interval?: number;
  /** Identifies the log to which a publisher's ids belong. */
  log?: string;
  /** In freshet.open: the shortest delay that the relay names for a reconnect. */
  retry?: number;
  behind?: string[];
  down?: string[];
  partial?: string[];
  absent?: string[];
}

/** Proof that had `left` ms to go when the wall clock, which all tabs share, read `at`. */
export interface Lease {
  left: number;
  at: number;
}

/** What the headers of a response say, where the page may read them. Times are in ms. */
export interface StreamHeaders {
  age?: number;
  date?: number;
  /** No cookie counts on a WebSocket of this page. */
  ignoresCookies?: boolean;
}

/** Opens one connection. It calls the receiver only later, and never after close(). */
export type Transport = (request: Request, receiver: Receiver) => Link;

export interface Request {
  url: string;
  token?: string;
  withCredentials?: boolean;
  /** It stands in for SSE, so nobody needs to know why it fails. */
  isDetour?: boolean;
  /** It asks for values or past events, so even an ended topic has messages for it. */
  needsReplay?: boolean;
}

export interface Receiver {
  /** Something has arrived, if only a heartbeat. */
  receive(blocks: Block[], headers?: StreamHeaders): void;
  /** The connection is over. */
  end(outcome: Outcome): void;
}

export interface Link {
  close(): void;
  /** Sends a request whose response no proxy holds back, if the transport is one that they can hold. */
  probe?(): Promise<unknown>;
  /** Replaces the filter of an open connection, if the transport can. */
  setKeys?(keys: string[]): void;
}

export interface Outcome {
  /**
   * closed: the response is complete. failed: the network or a proxy failed, or the relay is busy.
   * ended: all topics have ended. refused: the relay itself rejected the request.
   * moved: the relay has asked for a new connection.
   */
  kind: "closed" | "failed" | "ended" | "refused" | "moved";
  /** The HTTP status, or its equivalent. A failure with 401 may pass once the login is renewed. */
  status?: number;
  reason?: string;
  /** How long to wait, in ms, if the server said so. */
  retry?: number;
  /** fetch returned the response only as a whole. */
  isUnstreamed?: boolean;
}
