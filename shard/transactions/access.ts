import { commandKey, commandKeyspace, type DecodedWrite, isCompact, type TxnCompare } from "#proto";
import type { Engine } from "#storage";
import { storedRevision } from "../store/user-rows.ts";
import { type Footprint, footprintOf, keyFootprint } from "./footprint.ts";

/** What a router's command needs of the lock table. The leader and apply judge it by the same description. */
export interface Access {
  /** Empty except for a prepare or a decide. The locks of its own transaction do not block a command. */
  readonly txnId: string;
  readonly keyspace: number;
  readonly footprint: Footprint;
  /** The conditions whose failure leaves the command without any effect. */
  readonly decisive: readonly TxnCompare[];
}

/** Returns undefined for a command that touches no key of another transaction. */
export function accessOf({ command, txn, step }: DecodedWrite): Access | undefined {
  const keyspace = commandKeyspace(command);
  if (isCompact(command))
    return { txnId: "", keyspace, footprint: keyFootprint(commandKey(command), "write"), decisive: [] };
  if (txn !== undefined) {
    const decisive = txn.else.length === 0 && txn.mode !== "independent" ? txn.if : [];
    return { txnId: "", keyspace, footprint: footprintOf(txn, []), decisive };
  }
  // A slice skips the locked keys.
  if (step === undefined) return undefined;
  if (!("part" in step)) return undefined;
  const { txnId, hasElse, part, claim } = step;
  if (step.kind === "decide" && !step.votes.holds && !hasElse && claim === undefined) return undefined;
  const decisive = hasElse ? [] : part.txn.if;
  return { txnId, keyspace, footprint: footprintOf(part.txn, part.ranges, claim), decisive };
}

/**
 * Whether a decisive condition names a revision that its key can never have again. The command then fails
 * whatever the holders of locks decide, so it need not wait for them. On a hot key, this fails all outdated
 * attempts in one entry. A key of another shard does not count: the engine is shared, so its row differs
 * between replicas (R38).
 */
export function isOutdated(
  { keyspace, decisive }: Access,
  rows: Pick<Engine, "get">,
  shard: { readonly clockMicros: number; holds(keyspace: number, key: Uint8Array): boolean },
): boolean {
  return decisive.some(
    (condition) =>
      condition.kind === "revision" &&
      condition.revision > 0 &&
      condition.revision <= shard.clockMicros &&
      shard.holds(keyspace, condition.key) &&
      condition.revision !== storedRevision(rows, keyspace, condition.key),
  );
}
