import type { Partition } from "#node/config";
import * as set from "./flags.ts";
import type { Values } from "./setting.ts";

/** The first shards of the keyspace `default` in a new cluster. */
export interface Layout {
  readonly partition: Partition;
  readonly shards: number;
  /** The layout is that of `--prefer-range`, which no flag has named (ADR 71). */
  readonly prefersRange?: true;
}

/** The defaults of `--partition` and `--shards`. */
export const defaultLayout: Layout = { partition: "hash", shards: 16 };

/**
 * The keys are not known yet, and usually begin with a few prefixes, so further shards would stay empty.
 * Splits add shards where the data and the load are.
 */
export const rangeLayout: Layout = { partition: "range", shards: 1, prefersRange: true };

/** A given `--shards` or `--partition` has the same meaning with and without a preference for ranges. */
export function layoutOf(values: Values, prefersRange: boolean = values.get(set.preferRange, false)): Layout {
  const partition = values.get(set.partition);
  const shards = values.get(set.shards);
  if (prefersRange && partition === undefined && shards === undefined) return rangeLayout;
  return { partition: partition ?? defaultLayout.partition, shards: shards ?? defaultLayout.shards };
}
