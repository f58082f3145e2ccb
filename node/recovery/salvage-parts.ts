/**
 * Finds what a damaged store holds of a keyspace. Unlike a survey, it reads each replica by itself, so that
 * one unreadable row costs only its own shard (R118).
 * @module
 */
import { type StoredPlacement, storedPlacement } from "#placement";
import {
  commandTag,
  type GroupId,
  noBytes,
  noopTag,
  ProtocolError,
  placementGroup,
  type ShardDescriptor,
} from "#proto";
import { installedRanges, storedReplicaIds, unappliedData } from "#raft/host";
import { InvariantError, plural } from "#runtime";
import { decodeEntry, loadDescriptor, ShardState } from "#shard";
import { type DamagedStore, type Engine, StorageError } from "#storage";
import { type SalvagedKeys, touchesKeyspace } from "./salvage.ts";
import { tile } from "./tiling.ts";

interface SalvagePart {
  readonly title: string;
  readonly keys: SalvagedKeys;
}

export interface SalvagePlan {
  readonly parts: readonly SalvagePart[];
  /** What the keys of `parts` lack, even if all their blocks are readable. */
  readonly losses: readonly string[];
  /** Remarks for the operator. Unlike `losses`, they imply no missing or wrong key. */
  readonly notes: readonly string[];
}

/** Rows that a damaged store has lost can fail the assertions and decoders of the code that loads a state. */
function attempt<T>(read: () => T): T | "unreadable" {
  try {
    return read();
  } catch (error) {
    if (StorageError.is(error) || error instanceof InvariantError || error instanceof ProtocolError)
      return "unreadable";
    throw error;
  }
}

/** @returns undefined unless the node has a whole replica of placement */
export function readablePlacement(engine: Engine): StoredPlacement | "unreadable" | undefined {
  return attempt(() => {
    if (installedRanges(engine, placementGroup).length > 0) return undefined;
    const placement = storedPlacement(engine);
    const isMember = storedReplicaIds(engine).some(({ group }) => group === placementGroup);
    return isMember && placement.keyspaces.length > 0 ? placement : undefined;
  });
}

/** @returns undefined if the node has no initialised replica of the shard */
export function keyspaceOfShard(engine: Engine, shard: GroupId): number | "unreadable" | undefined {
  return attempt(() => loadDescriptor(engine, shard)?.keyspace);
}

/** Plans to read the node's replicas of the keyspace's shards. */
export function planShards(store: DamagedStore, keyspace: number): SalvagePlan | "unreadable" {
  const { engine } = store;
  const replicas = attempt(() => storedReplicaIds(engine));
  if (replicas === "unreadable") return replicas;
  const placement = readablePlacement(engine);
  const known = typeof placement === "object" ? placement.shards : [];
  const ofOthers = new Set(known.filter((shard) => shard.keyspace !== keyspace).map(({ id }) => id));
  const { losses, notes } = findingsOf(store, keyspace);
  const shards: ShardDescriptor[] = [];
  for (const { group } of replicas) {
    if (group === placementGroup || ofOthers.has(group)) continue;
    const found = attempt(() => findShard(engine, group, keyspace));
    if (typeof found === "string") losses.push(`shard ${group} is left out: ${whyLeftOut[found](keyspace)}`);
    if (typeof found !== "object") continue;
    shards.push(found);
    const pending = attempt(() => pendingWrites(engine, group));
    const unknown = ["its log or state is unreadable, so its last writes may be left out"];
    for (const text of pending === "unreadable" ? unknown : pending) losses.push(`shard ${group}: ${text}`);
  }
  if (tile(shards).gaps.length > 0) {
    notes.push("these are not all shards of the keyspace: salvage the nodes that have the others too");
    if (hasLostRows(store))
      notes.push(`--keyspace-id ${keyspace} also reads the shards whose records are lost`);
  }
  return { parts: shards.map((keys) => ({ title: `shard ${keys.id}`, keys })), losses, notes };
}

/** Plans to read every row of the keyspace, for a store that has lost the records of its shards. */
export function planKeyspaceRows(store: DamagedStore, keyspace: number): SalvagePlan {
  const { losses, notes } = findingsOf(store, keyspace);
  losses.push("the shards were not checked: keys may be missing, or left over from a shard that has moved");
  const keys = { keyspace, start: noBytes, end: noBytes };
  return { parts: [{ title: `keyspace ${keyspace}`, keys }], losses, notes };
}

export function hasLostRows({ findings }: DamagedStore): boolean {
  return findings.some(({ effect }) => effect === "lost");
}

function findingsOf({ findings }: DamagedStore, keyspace: number): { losses: string[]; notes: string[] } {
  const losses: string[] = [];
  const notes: string[] = [];
  for (const { effect, text, range } of findings) {
    const isElsewhere =
      range?.family === "history" || (range?.family === "data" && !touchesKeyspace(range, keyspace));
    if (effect === "none" || isElsewhere) notes.push(`${text}; no key is affected`);
    else losses.push(`${text}; keys may be missing or outdated, and deleted ones may be back`);
  }
  return { losses, notes };
}

const whyLeftOut = {
  installing: () => "it was installing a snapshot, so its keys are incomplete; salvage another replica",
  uninitialised: () =>
    "it has not received its first snapshot, or has lost its record; salvage another replica",
  unreadable: (keyspace: number) => `its record is unreadable; --keyspace-id ${keyspace} reads its keys too`,
} as const;

/** @returns undefined if the shard belongs to another keyspace */
function findShard(
  engine: Engine,
  group: GroupId,
  keyspace: number,
): ShardDescriptor | "installing" | "uninitialised" | undefined {
  const installed = installedRanges(engine, group);
  if (installed.length > 0)
    return installed.some((range) => touchesKeyspace(range, keyspace)) ? "installing" : undefined;
  const descriptor = loadDescriptor(engine, group);
  if (descriptor === undefined) return "uninitialised";
  return descriptor.keyspace === keyspace ? descriptor : undefined;
}

/** Describes the writes that may have been acknowledged, but have not reached the shard's rows. */
function pendingWrites(engine: Engine, group: GroupId): readonly string[] {
  const state = new ShardState(group, engine);
  state.load();
  const texts: string[] = [];
  const commands = unappliedData(engine, group).flatMap((data) => decodeEntry(data).commands);
  // The commands of requests have the tags below that of the no-op.
  if (commands.some((command) => commandTag(command) < noopTag))
    texts.push(`writes after revision ${state.clockMicros} are not applied, and are left out`);
  const writers = [...state.transactions.locks.holders].filter(({ footprint }) =>
    [...footprint.keys.values()].includes(true),
  );
  if (writers.length > 0)
    texts.push(`the writes of ${plural(writers.length, "unfinished transaction")} are left out`);
  return texts;
}
