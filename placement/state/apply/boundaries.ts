/**
 * The origin of the boundary at which a shard starts, which decides whether automatic merges remove it. A
 * *pinned* shard starts at one that an operator has chosen, and none does.
 * @module
 */
import { hasMeaning } from "#legacy";
import type { OperationRow, ShardRow } from "../records.ts";
import type { PlacementState } from "../state.ts";
import type { Tables } from "../tables.ts";

type Origin = Pick<ShardRow, "isPinned" | "isForLoad">;

/** The pin of a new shard. Below its version there is none, because older members would not store it. */
export function newPin({ cluster }: PlacementState): Origin {
  return hasMeaning(cluster?.version, "pins") ? { isPinned: true } : {};
}

export function originOfSplit(state: PlacementState, { trigger }: OperationRow): Origin {
  if (trigger === undefined) return newPin(state);
  return trigger === "load" && hasMeaning(state.cluster?.version, "loadBoundaries")
    ? { isForLoad: true }
    : {};
}

export function originOf({ isPinned, isForLoad }: ShardRow): Origin {
  return { ...(isPinned && { isPinned }), ...(isForLoad && { isForLoad }) };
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
