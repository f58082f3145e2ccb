/**
 * What the procedures that write many keys share: range deletes and undos.
 * @module
 */
import { type Attribution, emptyTxn, type GroupId, type Txn, type TxnOp } from "#proto";
import type { Random } from "#runtime";
import { rejectedAmong } from "../core/admission/size-gate.ts";
import type { TxnOutcome, WrittenTimes } from "../core/outcome.ts";
import { all, type Procedure } from "../core/procedure.ts";
import type { RouteCache } from "../core/routes/route-cache.ts";
import { encodedIn } from "../core/routes/route-map.ts";

/** Limits of one command, which a shard applies without yielding (R13). */
export const commandOpsMax = 250;
const commandBytesMax = 256 * 1024;
/** No round starts after this share of the timeout, so that the round in flight can finish in time. */
export const workingShare = 0.8;

/** The outcome of one command, with one result for each of `ops`. */
export interface BulkOutcome {
  readonly ops: readonly TxnOp[];
  readonly outcome: TxnOutcome;
}

/** Gives the writes an action such as `delete-3fa9c1d207be`, unless they have one. */
export function withAction(given: Attribution | undefined, kind: string, random: Random): Attribution {
  return { ...given, by: given?.by ?? "", action: given?.action || `${kind}-${random.hex(6)}` };
}

/**
 * Runs operations on different keys concurrently, in few commands per shard. Each operation is a transaction
 * of its own, so an undo can revert any of them alone.
 */
export function* writeByShard(
  cache: Pick<RouteCache, "keyspace" | "lookup">,
  keyspace: string,
  ops: readonly TxnOp[],
  execute: (txn: Txn) => Procedure<TxnOutcome>,
  opsMax: number = commandOpsMax,
): Procedure<BulkOutcome[]> {
  function* write(part: readonly TxnOp[]): Procedure<BulkOutcome[]> {
    const outcome = yield* execute({ ...emptyTxn, then: part, mode: "independent" });
    const isRejected = rejectedAmong(outcome, part);
    if (isRejected !== undefined) {
      const others = yield* write(part.filter((op) => !isRejected(op)));
      return [{ ops: part.filter(isRejected), outcome }, ...others];
    }
    if (outcome.kind !== "failed" || outcome.code !== "cross_shard" || part.length === 1)
      return [{ ops: part, outcome }];
    // A split has separated the keys.
    const half = Math.ceil(part.length / 2);
    return (yield* all([write(part.slice(0, half)), write(part.slice(half))])).flat();
  }
  const commands: TxnOp[][] = [];
  const open = new Map<GroupId | undefined, { ops: TxnOp[]; bytes: number }>();
  for (const op of ops) {
    const shard = shardOf(cache, keyspace, op.key);
    const bytes = op.key.length + (op.kind === "put" ? op.value.length : 0);
    let last = open.get(shard);
    if (last === undefined || last.ops.length === opsMax || last.bytes + bytes > commandBytesMax) {
      last = { ops: [], bytes: 0 };
      open.set(shard, last);
      commands.push(last.ops);
    }
    last.ops.push(op);
    last.bytes += bytes;
  }
  return (yield* all(commands.map(write))).flat();
}

/** The shard that holds a user's key, according to the route cache. */
export function shardOf(
  cache: Pick<RouteCache, "keyspace" | "lookup">,
  keyspace: string,
  key: Uint8Array,
): GroupId | undefined {
  const routes = cache.keyspace(keyspace);
  return routes && cache.lookup(routes, encodedIn(routes, key))?.shard.id;
}

export function timesWith(times: WrittenTimes | undefined, micros: number): WrittenTimes {
  return {
    sinceMicros: Math.min(times?.sinceMicros ?? micros, micros),
    untilMicros: Math.max(times?.untilMicros ?? micros, micros),
  };
}
