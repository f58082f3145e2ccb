/**
 * The defaults of a new cluster. Every command that creates one, and the test kit, takes them from here
 * (ADR 71).
 * @module
 */

export type Partition = "hash" | "range";

/** The first shards of the keyspace `default`. */
export interface Layout {
  readonly partition: Partition;
  readonly shards: number;
  /** No flag has named the layout, so new keyspaces get it only if they name none either. */
  readonly prefersRange?: true;
}

/** The key history of a new cluster. Both fields are absent for none. */
export interface FirstHistory {
  /** The window of the keyspace `default`. */
  readonly historyMs?: number;
  /** New keyspaces inherit the window of `default`. */
  readonly prefersHistory?: true;
}

/** What the creator of a cluster has chosen. Undefined selects the default. */
export interface ClusterChoices {
  readonly partition?: Partition | undefined;
  readonly shards?: number | undefined;
  readonly prefersRange?: boolean | undefined;
  /** 0 for no key history. */
  readonly historyMs?: number | undefined;
  readonly prefersHistory?: boolean | undefined;
}

const defaultHistoryMs = 24 * 3_600_000;

/**
 * The default is one range shard. The keys are not known yet, and usually begin with a few prefixes, so
 * further shards would stay empty. Splits add shards where the data and the load are.
 *
 * A number of shards alone means hash shards, because text keys would use few of as many range shards.
 */
export function firstLayout({ partition, shards, prefersRange = true }: ClusterChoices): Layout {
  if (prefersRange && partition === undefined && shards === undefined)
    return { partition: "range", shards: 1, prefersRange };
  return { partition: partition ?? "hash", shards: shards ?? 16 };
}

/** A chosen window takes precedence over the preference for history, also if it is 0. */
export function firstHistory({ historyMs: chosenMs, prefersHistory = true }: ClusterChoices): FirstHistory {
  const historyMs = chosenMs ?? (prefersHistory ? defaultHistoryMs : 0);
  if (historyMs === 0) return {};
  return prefersHistory ? { historyMs, prefersHistory } : { historyMs };
}
