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
  /** The relay's delay for a reconnect, in ms. It is a block of its own, since it counts at once. */
  retry?: number;
  /** Its key has left the filter since the relay sent it. */
  isUnwanted?: boolean;
}

/** Opens one connection. It calls the receiver only later, and never after close(). */
export type Transport = (request: Request, receiver: Receiver) => Link;

export interface Request {
  url: string;
  token?: string;
  withCredentials?: boolean;
}

export interface Receiver {
  /** Something has arrived, if only a heartbeat. */
  receive(blocks: Block[]): void;
  /** The connection is over. */
  end(outcome: Outcome): void;
}

export interface Link {
  close(): void;
  /** Replaces the filter of an open connection, if the transport can. */
  setKeys?(keys: string[]): void;
}

export interface Outcome {
  /**
   * closed: the response is complete. failed: the network or a proxy failed, or the relay is busy.
   * ended: all topics have ended. refused: the relay itself rejected the request.
   */
  kind: "closed" | "failed" | "ended" | "refused";
  /** The HTTP status, or its equivalent. A failure with 401 may pass once the login is renewed. */
  status?: number;
  reason?: string;
  /** How long to wait, in ms, if the server said so. */
  retry?: number;
  /** fetch returned the response only as a whole. */
  isUnstreamed?: boolean;
}
