/**
 * A *pinned* shard starts at a boundary that an operator has chosen, which no automatic merge removes.
 * @module
 */
import { hasFeature } from "#proto";
import type { ShardRow } from "../records.ts";
import type { PlacementState } from "../state.ts";
import type { Tables } from "../tables.ts";

type Pin = Pick<ShardRow, "isPinned">;

/** The pin of a new shard. Below its version there is none, because older members would not store it. */
export function newPin({ cluster }: PlacementState): Pin {
  return hasFeature(cluster?.version, "emptyMerges") ? { isPinned: true } : {};
}

export function pinOf({ isPinned }: ShardRow): Pin {
  return isPinned === undefined ? {} : { isPinned };
}

/**
 * Pins the shards from before pins existed, unless a checker has split them off. Only a shard's latest
 * decisions show that. Without the first one, it is pinned only if its range has never changed.
 */
export function pinEarlierShards(tables: Tables): void {
  const { shards, decisions } = tables.state;
  for (const [id, row] of [...shards]) {
    const created = decisions.get(id)?.find(({ kind }) => kind === "shard_created");
    const wasRequested = created !== undefined && !/split_(bytes|qps)/.test(created.reason);
    if (wasRequested || row.descriptor.epoch.version === 1) tables.putShard({ ...row, isPinned: true });
  }
}
