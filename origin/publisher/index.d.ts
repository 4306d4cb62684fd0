/** One event for one or more topics. */
export interface Item {
  topic: string | string[];
  /** A string is published as it is, any other value as JSON. Optional with `remove` or `end`. */
  data?: unknown;
  id?: string | number;
  event?: string;
  key?: string | number;
  /** Removes `key` from the state. */
  remove?: boolean;
  /** Ends the topics after this event. */
  end?: boolean;
}

export interface Result {
  topic: string;
  /** Absent if the item only ended the topic, or a snapshot changed nothing. */
  id?: string;
  /** How many events a snapshot took; absent if none. */
  count?: number;
  /** The relay dropped the event, because its key has a higher version. `id` is then the topic's position. */
  outdated?: boolean;
}

export interface PublisherOptions {
  /** Base URLs of relays of one cluster. Default: FRESHET_URL, else http://127.0.0.1:8080. */
  relays?: string | string[];
  /** White space around it is dropped. Default: FRESHET_TOKEN. */
  token?: string;
  /** Bytes of uncommitted items beyond which `publish` rejects. Default: 16 MiB. */
  buffer?: number;
  /** Shortest time between two batches that are not full, in ms. Default: 10. */
  interval?: number;
  /** Limit of one attempt, in ms. Default: 10,000. */
  timeout?: number;
  /** How long a batch is retried, in ms, or Infinity. Relays deduplicate for two minutes. Default: 90,000. */
  retryFor?: number;
  /** Called for each item that fails. Default: log to the console, at most once a second. */
  onError?: (error: PublishError) => void;
}

export class PublishError extends Error {
  constructor(message: string, status: number, topic: string);
  /** The relay's status; 0 = no response. After 0 or 5xx the item may have been committed. */
  status: number;
  topic: string;
}

export interface Publisher {
  /**
   * Queues an item, and resolves with one result per topic when it is committed. The promise may be
   * ignored, since failures also go to `onError` and `flush`. Throws if the item is not serializable.
   */
  publish(item: Item): Promise<Result[]>;
  /**
   * Like `publish`, for items that all have a key and are the whole state of the topics that they name.
   * The relay publishes those that have changed, and removes other keys. A snapshot is one request,
   * within the relay's limits for a batch, and is refused whole if any item is invalid.
   */
  snapshot(items: Iterable<Item>): Promise<Result[]>;
  /** Resolves when the buffer is at most half full. Await it in loops for backpressure. */
  ready(): Promise<void>;
  /** Waits for all items queued so far. Rejects with the first failure since the last flush. */
  flush(): Promise<void>;
}

export function createPublisher(options?: PublisherOptions): Publisher;
