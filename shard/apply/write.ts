import {
  commandAttempt,
  commandAttribution,
  commandKey,
  commandKeyspace,
  commandTag,
  commandVersion,
  type DecodedWrite,
  hasClientIdentity,
  operationTags,
  txnKeys,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { hashOfKey } from "../dedup/sessions/page.ts";
import type { KnownWrite } from "../dedup/sessions/sessions.ts";
import type { ApplyContext } from "./command.ts";
import { evaluateStep } from "./commit-step.ts";
import { chargeCompact, chargeTxn, isBlindCompact } from "./cost.ts";
import { evaluateDeleteSlice } from "./delete-slice.ts";
import { lockedEffect, lockStatus } from "./locks.ts";
import { evaluateOnce } from "./once.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

const reusedSequence: WriteResult = {
  kind: "bad_command",
  detail: "the session reused this sequence number for another key",
};
/** The caller already has an outcome, so this response has no receiver and must not report one. */
const lateDuplicate: WriteResult = { kind: "unknown" };
/** The write was neither evaluated nor recorded, and the leader proposes it again (R115). */
export const deferredWrite: WriteResult = {
  kind: "not_now",
  detail: "earlier writes of the log entry have loaded too many bytes of stored values",
};

/** Applies a router's write: a compact put or delete, a transaction, a commit step or a slice of a delete. */
export function applyWrite(shard: ShardState, write: DecodedWrite, at: ApplyContext): WriteResponse {
  const result = checkAndEvaluate(shard, write, at);
  return { clockMicros: shard.clockMicros, result };
}

/** Checks the router session, range, deadline, epoch and budget, in that order, then evaluates (R22, R23). */
function checkAndEvaluate(
  shard: ShardState,
  write: DecodedWrite,
  { tx, stampMicros }: ApplyContext,
): WriteResult {
  const { command } = write;
  const attempt = commandAttempt(command);
  const keyspace = commandKeyspace(command);
  const key = commandKey(command);
  const keyHash = hashOfKey(keyspace, key);
  const known = shard.routerSessions.find(attempt, keyHash);
  if (known !== undefined) return resultOfDuplicate(known);
  if (shard.frozen !== undefined) return { kind: "epoch_mismatch", current: [shard.currentDescriptor] };
  const current = shard.mismatch(commandVersion(command), keyspace, key);
  // `deadline` promises that no duplicate was or will be applied (R24). For a key that has moved, only the
  // shard that now holds the records of its router sessions can promise that.
  if (current !== undefined && !shard.holds(keyspace, key)) return { kind: "epoch_mismatch", current };
  if (shard.clockMicros > attempt.deadlineMicros) return { kind: "deadline" };
  if (current !== undefined) return { kind: "epoch_mismatch", current };
  if (shard.budget.isSpent) return deferredWrite;

  const effect = evaluateWrite(shard, write, key, tx, stampMicros);
  shard.record(attempt, keyHash, effect);
  return effect;
}

function evaluateWrite(
  shard: ShardState,
  write: DecodedWrite,
  key: Uint8Array,
  tx: OverlayBatch,
  stampMicros: number,
): Effect {
  const { command, txn, step } = write;
  const { watermarkMs } = shard;
  // A leader whose clock lags the watermark must not set a TTL that has already ended (R26).
  const wallMicros = watermarkMs > 0 ? Math.max(stampMicros, (watermarkMs + 1) * 1000) : stampMicros;
  if (step !== undefined) return evaluateStep(shard, write, step, tx, wallMicros);
  if (commandTag(command) === operationTags.slice) return evaluateDeleteSlice(shard, command, tx, wallMicros);
  const isTxn = txn !== undefined;
  const allowance = isTxn ? chargeTxn(shard, txn, tx) : undefined;
  // A rejection changes no key, so it need not wait for locks.
  if (typeof allowance === "string") return evaluateOnce(shard, write, tx, wallMicros, allowance);
  if (!isTxn && !isBlindCompact(shard, command)) chargeCompact(shard, key, tx);
  const status = lockStatus(shard, write, tx);
  if (status === "locked") return lockedEffect(shard);
  const keyspace = commandKeyspace(command);
  if (watermarkMs > 0 && status === "free") {
    const keys = isTxn ? txnKeys(txn).slice(0, allowance) : [key];
    new TxnEvaluator(shard, keyspace, tx, stampMicros).deleteHidden(keys);
  }
  return isTxn || hasClientIdentity(command)
    ? evaluateOnce(shard, write, tx, wallMicros, allowance)
    : new TxnEvaluator(shard, keyspace, tx, wallMicros, commandAttribution(command)).runCompact(command, key);
}

function resultOfDuplicate(known: KnownWrite): WriteResult {
  switch (known.kind) {
    case "applied":
      return known.effect;
    case "answered":
      return lateDuplicate;
    default:
      return reusedSequence;
  }
}
