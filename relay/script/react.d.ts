import type { Options, State, Status } from "./freshet.js";

/**
 * Returns the latest event of each key of a topic, and renders again when that changes. On a server
 * it returns the values of the option "initial", and opens no connection. A topic of null or
 * undefined follows nothing. The option "from" defaults to "state".
 *
 * Components share a stream if their topic and their options other than "keys" and "initial" are
 * equal. "token" and "login" may be written inline: functions are not compared, but the tokens that
 * they return are. A component that mounts calls its "token" function, and so does one
 * that renders with another function, unless an event has caused that render.
 */
export function useTopic<Data = any>(topic: string | null | undefined, options?: Options): TopicState<Data>;

export interface TopicState<Data = any> extends State<Data> {
  readonly loading: boolean;
  /** "connecting" on a server, and until the first attempt has a result. */
  readonly status: Status | "connecting";
  /** Why the status is "waiting" or "refused", if that is known. */
  readonly reason?: string;
  /** Calls "login" and "token" now, and continues with the result. It is the same function in every render. */
  readonly refresh: () => void;
}
