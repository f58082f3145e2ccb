/**
 * Applies the commands for tiers.
 * @module
 */
import { hasMeaning } from "#legacy";
import type { GroupId, KeyspaceDescriptor, KeyspaceTier } from "#proto";
import type { CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import type { ShardRow } from "../records.ts";
import type { PlacementState } from "../state.ts";
import type { Tables } from "../tables.ts";
import { tierOfShard } from "../tiers.ts";
import { type Applied, done, rejected } from "./result.ts";

type TierFields = Pick<ShardRow, "cold" | "quietMs">;

/** An operator who gives a keyspace a tier means the labels too. */
export function obeyTierLabels(tables: Tables): void {
  const { cluster } = tables.state;
  if (cluster?.ignoresTierLabels !== true) return;
  const { ignoresTierLabels: _, ...obeying } = cluster;
  tables.putCluster(obeying);
}

/** `warm` is stored as no tier, as builds without tiers store it. */
export function withTier(
  { tier: _, ...keyspace }: KeyspaceDescriptor,
  tier: KeyspaceTier,
): KeyspaceDescriptor {
  return tier === "warm" ? keyspace : { ...keyspace, tier };
}

/**
 * Only the event records the change of tier of a keyspace with more shards. Writing a decision for each would
 * stall all members of placement (R13).
 */
const decidedShardsMax = 2_000;

/** Under `auto`, the shards start on the tier that they had, so the change itself moves nothing. */
export function setKeyspaceTier(tables: Tables, c: CommandOf<"keyspace.tier">, stampMicros: number): Applied {
  const { state } = tables;
  const keyspace = state.keyspaces.get(c.id);
  if (keyspace === undefined) return rejected(`keyspace ${c.id} not found`);
  obeyTierLabels(tables);
  const before = keyspace.tier ?? "warm";
  if (before === c.tier) return done();
  tables.putKeyspace(withTier(keyspace, c.tier));
  const reason = `the tier of keyspace ${keyspace.name} was changed from ${before} to ${c.tier}`;
  const event = { atMicros: stampMicros, kind: "keyspace_changed", reason };
  const rows = [...state.shards.values()].filter(({ descriptor }) => descriptor.keyspace === c.id);
  const hasDecisions =
    rows.length <= decidedShardsMax || !hasMeaning(state.cluster?.version, "tierDecisionsLimit");
  for (const row of rows) {
    putTierFields(tables, row, before === "cold" && c.tier === "auto" ? { cold: true } : {});
    if (hasDecisions) tables.recordDecision(row.descriptor.id, event);
  }
  return done(0, event);
}

export function setShardsTier(tables: Tables, c: CommandOf<"shards.tier">, stampMicros: number): Applied {
  const { state } = tables;
  const decision = { atMicros: stampMicros, kind: "tier_changed", reason: c.reason };
  const events: NewEvent[] = [];
  for (const row of automaticRows(state, c.ids)) {
    const shard = row.descriptor.id;
    if (tierOfShard(state, shard) === c.tier) continue;
    putTierFields(tables, row, c.tier === "cold" ? { cold: true } : {});
    tables.recordDecision(shard, decision);
    events.push({ ...decision, shard });
  }
  return done(events.length, ...events);
}

export function setShardsQuiet(tables: Tables, { ids, quietMs }: CommandOf<"shards.quiet">): Applied {
  for (const row of automaticRows(tables.state, ids))
    if (row.cold !== true) putTierFields(tables, row, quietMs === 0 ? {} : { quietMs });
  return done();
}

/**
 * The children of a split hold their parent's data on their parent's nodes, so they inherit its tier and
 * quiet time.
 */
export function tierFieldsOf({ cold, quietMs }: ShardRow): TierFields {
  return { ...(cold === undefined ? {} : { cold }), ...(quietMs === undefined ? {} : { quietMs }) };
}

/**
 * A merged shard is cold only if both were. Otherwise it has been quiet for as long as the warm one that was
 * busy last.
 */
export function mergedRow(target: ShardRow, source: ShardRow): ShardRow {
  const warm = [target, source].filter((row) => row.cold !== true);
  if (warm.length === 0) return target;
  const quietMs = Math.min(...warm.map((row) => row.quietMs ?? 0));
  return withTierFields(target, quietMs === 0 ? {} : { quietMs });
}

function automaticRows({ shards, keyspaces }: PlacementState, ids: readonly GroupId[]): ShardRow[] {
  return ids
    .flatMap((id) => shards.get(id) ?? [])
    .filter(({ descriptor }) => keyspaces.get(descriptor.keyspace)?.tier === "auto");
}

function withTierFields({ cold: _, quietMs: __, ...row }: ShardRow, fields: TierFields): ShardRow {
  return { ...row, ...fields };
}

function putTierFields(tables: Tables, row: ShardRow, fields: TierFields): void {
  if (row.cold !== fields.cold || row.quietMs !== fields.quietMs)
    tables.putShard(withTierFields(row, fields));
}
