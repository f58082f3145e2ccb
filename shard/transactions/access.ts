import {
  commandKey,
  commandKeyspace,
  commandStep,
  commandTag,
  commandTxn,
  decodeTxn,
  isCompact,
  operationTags,
  type TxnCompare,
} from "#proto";
import type { Engine } from "#storage";
import { storedRevision } from "../store/user-rows.ts";
import { type Footprint, footprintOf, keyFootprint } from "./footprint.ts";

/** What a router's command needs of the lock table. The leader and apply judge it by the same description. */
export interface Access {
  /** Empty unless the command is a prepare or a decide. The locks of its own transaction do not block a command. */
  readonly txnId: string;
  readonly keyspace: number;
  readonly footprint: Footprint;
  /** The conditions whose failure leaves the command without any effect. */
  readonly decisive: readonly TxnCompare[];
}

/** Returns undefined for a command that touches no key of another transaction. */
export function accessOf(command: Uint8Array): Access | undefined {
  const keyspace = commandKeyspace(command);
  if (isCompact(command))
    return { txnId: "", keyspace, footprint: keyFootprint(commandKey(command), "write"), decisive: [] };
  if (commandTag(command) === operationTags.program) {
    const txn = decodeTxn(commandTxn(command));
    const decisive = txn.otherwise.length === 0 && txn.isSeries !== true ? txn.guards : [];
    return { txnId: "", keyspace, footprint: footprintOf(txn, []), decisive };
  }
  const step = commandStep(command);
  if (!("part" in step)) return undefined;
  const { txnId, hasOtherwise, part } = step;
  if (step.kind === "decide" && !step.votes.holds && !hasOtherwise) return undefined;
  const decisive = hasOtherwise ? [] : part.txn.guards;
  return { txnId, keyspace, footprint: footprintOf(part.txn, part.ranges), decisive };
}

/**
 * Whether a decisive condition names a revision that its key can never have again. The command then fails whatever the
 * holders of locks decide, so it need not wait for them. On a hot key, this fails all outdated attempts in one entry.
 */
export function isOutdated(
  { keyspace, decisive }: Access,
  rows: Pick<Engine, "get">,
  clockMicros: number,
): boolean {
  return decisive.some(
    (guard) =>
      guard.kind === "revision" &&
      guard.revision > 0 &&
      guard.revision <= clockMicros &&
      guard.revision !== storedRevision(rows, keyspace, guard.key),
  );
}
