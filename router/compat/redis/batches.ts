/**
 * Chooses the waiting commands of a connection that share one request (R133, ADR 120).
 * @module
 */
import {
  carriedBytes,
  equalBytes,
  type GroupId,
  latin1Of,
  txnOpsMax,
  txnReadBytesMax,
  txnShardsMax,
} from "#proto";
import { commandOpsMax, validatedKeysMax } from "#router/routing";
import type { Operation } from "./pending-command.ts";

/** The most that a batch should carry. */
const batchBytesMax = 256 * 1024;
/** The rounds of a two-phase commit. Commands that visit no more shards than that gain nothing from it. */
const commitRounds = 3;
/**
 * With this many batches in flight, the rounds of different connections share their turns and syncs, so the
 * number of log commands limits the rate, and the number of rounds does not.
 */
const busyBatches = 16;
/** A shard's part of a transaction costs about as much as this many plain log commands. */
const partCost = 3;

export interface BatchRules {
  /** The shard of a key, according to the route cache. */
  shardOf(key: Uint8Array): GroupId | undefined;
  /** False while the client is not consuming its replies. */
  readonly mayRead: boolean;
}

/** The first of the waiting operations that fit one request. It always includes the very first. */
function* fitting(waiting: Iterable<Operation>, opsMax: number, mayRead: boolean): Generator<Operation> {
  let count = 0;
  let bytes = 0;
  for (const operation of waiting) {
    const { op, isUnordered } = operation;
    bytes += op.key.length + carriedBytes(op);
    if (count > 0 && (count >= opsMax || bytes > batchBytesMax)) return;
    if (op.kind === "get" && (!mayRead || isUnordered)) return;
    count += 1;
    yield operation;
  }
}

/**
 * The first waiting operations, if they change their shard so often that one transaction takes fewer rounds.
 * A transaction has one version and one watch event for each key, so the batch ends before a second write of
 * a key.
 * @param readsSmallValues - gets without a write may skip the admission of their replies' memory (R41)
 * @param batchesInFlight - of all connections of the process
 * @returns undefined if the operations go shard by shard
 */
export function batchAcrossShards(
  waiting: Iterable<Operation>,
  { shardOf, mayRead }: BatchRules,
  readsSmallValues: boolean,
  batchesInFlight: number,
): Operation[] | undefined {
  const batch: Operation[] = [];
  const shards: GroupId[] = [];
  const distinctShards = new Set<GroupId>();
  const written = new Set<string>();
  for (const operation of fitting(waiting, txnOpsMax, mayRead)) {
    const { op, command, revision, isDivided } = operation;
    if (isDivided === true || revision !== undefined) break;
    // The operations of a `WATCH` or of a large `DEL` are sorted by shard.
    if (command.work.ops.length > 1 || op.kind === "mark") break;
    const shard = shardOf(op.key);
    if (shard === undefined || distinctShards.add(shard).size > txnShardsMax) break;
    if (op.kind !== "get") {
      const name = latin1Of(op.key);
      if (written.has(name)) break;
      written.add(name);
    }
    batch.push(operation);
    shards.push(shard);
  }
  if (written.size === 0 && !readsSmallValues) return undefined;
  // More gets would take the log even if none of their keys changes (R88).
  const count = written.size === 0 ? validatedKeysMax : batch.length;
  const visited = shards.slice(0, count).filter((shard, at) => shard !== shards[at - 1]);
  if (batchesInFlight >= busyBatches && visited.length < partCost * new Set(visited).size) return undefined;
  return visited.length > commitRounds ? batch.slice(0, count) : undefined;
}

/** Whether one batch writes a key that the other uses, so that it would meet the other's locks. */
export function conflict(a: readonly Operation[], b: readonly Operation[]): boolean {
  const isWrite = ({ op }: Operation): boolean => op.kind !== "get";
  const keysOf = (batch: readonly Operation[]) => new Set(batch.map(({ op }) => latin1Of(op.key)));
  const overwrites = (writer: readonly Operation[], other: readonly Operation[]): boolean =>
    !keysOf(writer.filter(isWrite)).isDisjointFrom(keysOf(other));
  return overwrites(a, b) || overwrites(b, a);
}

/**
 * A write, and the operations that follow it in its shard. A response holds few values of the largest size,
 * so a further get may have to be repeated, and no write of its key may follow it in the batch.
 * @param waiting - starts with `first`
 */
export function batchInShard(
  first: Operation,
  waiting: Iterable<Operation>,
  { shardOf, mayRead }: BatchRules,
  { opsMax, valueBytesMax }: { readonly opsMax: number; readonly valueBytesMax: number },
): Operation[] {
  const shard = shardOf(first.op.key);
  const batch: Operation[] = [];
  let certainGets = Math.floor(txnReadBytesMax / valueBytesMax);
  // The stored values of a page of deletes may be large, and the shard must load them within the timeout.
  const pageMax = first.command.work.ops.length > 1 ? commandOpsMax : txnOpsMax;
  const uncertainKeys = new Set<string>();
  for (const operation of fitting(waiting, Math.min(opsMax, pageMax), mayRead)) {
    const { op } = operation;
    if (!equalBytes(op.key, first.op.key) && (shard === undefined || shardOf(op.key) !== shard)) break;
    if (op.kind === "get") {
      if (certainGets === 0) uncertainKeys.add(latin1Of(op.key));
      else certainGets -= 1;
    } else if (uncertainKeys.size > 0 && uncertainKeys.has(latin1Of(op.key))) break;
    batch.push(operation);
  }
  return batch;
}
