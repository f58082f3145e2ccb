/** The parameters of the clients of key history, the ordered feed and undo. */
export interface PastPlan {
  /** The keyspaces that get key history. Commit times are checked in all. */
  readonly keyspaces: readonly ("hash" | "range")[];
  /** Whether they are created with it. */
  readonly startsOn: boolean;
  /** When it is switched to the other state, in ms from the start of the load. */
  readonly switchesAtMs: readonly number[];
  readonly keepMs: number;
  /** The byte limit of a shard's versions. If set, the editors write values that reach it. */
  readonly keepBytes?: number;
  /** Clients that read at past times. */
  readonly readers: number;
  /** Clients that list versions. */
  readonly listers: number;
  /** Clients that write documents under the name of a good or a bad author. */
  readonly editors: number;
  /** Whether a client undoes the bad author's changes. */
  readonly hasUndo: boolean;
  /** One consumer of the ordered feed for each entry. */
  readonly feeds: readonly FeedPlan[];
}

export interface FeedPlan {
  readonly keyspace: "hash" | "range";
  /** Where its first state comes from: the feed's initial values, a fuzzy dump, or nowhere. */
  readonly base: "initial" | "dump" | "none";
}
