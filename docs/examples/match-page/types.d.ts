/** The key "summary" of matches/ID. */
export interface Summary {
  home: string;
  away: string;
  /** An RFC 3339 time. */
  kickoff: string;
  status: "fixture" | "live" | "half-time" | "finished";
  /** The goals of the home and the away team. A fixture has none. */
  score?: [number, number];
  minute?: number;
}

/** An entry of commentary/ID. */
export interface Entry {
  /** Counts the entries of one match, from 1. */
  number: number;
  minute: number;
  text: string;
  corrected?: boolean;
}

/** The key "now" of chances/ID: each team's chance to win, in percent. */
export interface Chances {
  /** Minutes played. It must not repeat after stoppage time, or a bar of the chart is replaced. */
  minute: number;
  home: number;
  away: number;
}

/** What your database has of a match. */
export interface Match {
  id: string;
  summary: Summary;
  /** All entries that are not deleted, with "corrected" where it applies. */
  entries: Entry[];
  chances?: Chances;
}
