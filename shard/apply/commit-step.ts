import {
  type CommitResponse,
  type CommitStep,
  commandKey,
  commandKeyspace,
  type Decide,
  type DecodedWrite,
  encodeCommitResponse,
  type SettleCommand,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import type { ApplyContext, ClockResult } from "./command.ts";
import { decide, resolve } from "./home.ts";
import { lockedEffect } from "./locks.ts";
import { abortIdentityOf, addRecord, findRecord, identityOf, isCrossShard, txnEffect } from "./once.ts";
import { finish, prepare } from "./participant.ts";
import type { ShardState } from "./shard-state.ts";

/** Evaluates a router's step of a two-phase commit, which has passed the checks of every write. */
export function evaluateStep(
  shard: ShardState,
  write: DecodedWrite,
  step: CommitStep,
  tx: OverlayBatch,
  wallMicros: number,
): Effect {
  const { command } = write;
  const key = commandKey(command);
  invariant(shard.frozen === undefined, "a frozen shard runs no commit step (R53)");
  invariant(shard.holds(commandKeyspace(command), key), "a commit step runs where its key is held (R47)");
  switch (step.kind) {
    case "prepare":
      return effectOf(shard, prepare(shard, write, step, tx, wallMicros));
    case "decide":
      return decideOnce(shard, write, step, tx, wallMicros);
    case "finish":
      return txnEffect(shard, finish(shard, step, key, tx), false);
    case "resolve":
      return effectOf(shard, { kind: "resolved", ...resolve(shard, step.txnId, step.ticket, tx) });
    case "check_purge": {
      const { purgedKeys, limits } = shard.idempotency;
      const isPurged = purgedKeys.mayInclude(key, step.revision, shard.clockMicros, limits.keepMs);
      return effectOf(shard, isPurged ? { kind: "id_rejected", reason: "expired" } : { kind: "not_purged" });
    }
    default:
      for (const txnId of step.txnIds) shard.transactions.forget(txnId, tx);
      return effectOf(shard, { kind: "forgotten" });
  }
}

/**
 * Applies the leader's own finish or forget. Has no effect on a frozen shard. The leader repeats a finish
 * that has had none.
 */
export function applySettle(shard: ShardState, command: SettleCommand, { tx }: ApplyContext): ClockResult {
  if (shard.frozen === undefined) {
    if (command.kind === "finish") shard.budget.settle(() => finish(shard, command, command.key, tx));
    else shard.transactions.forget(command.txnId, tx);
  }
  return { clockMicros: shard.clockMicros };
}

/**
 * Decides at most once per idempotency key, or per sequence number of a client. A rejected try is unrecorded,
 * so it may repeat (R22, R51, R59). An abort with a key of its own is replayed even after another request has
 * committed, so all copies of a request have one outcome (R70).
 */
function decideOnce(
  shard: ShardState,
  write: DecodedWrite,
  step: Decide,
  tx: OverlayBatch,
  wallMicros: number,
): Effect {
  const identity = identityOf(write);
  const abortIdentity = abortIdentityOf(write);
  const aborted = abortIdentity && findRecord(shard, abortIdentity, tx, wallMicros);
  if (aborted?.kind === "evaluated" && aborted.replayed) return aborted;
  // A rejection of the abort's key, as by a full shard, must not hide the record of a commit.
  const known = (identity && findRecord(shard, identity, tx, wallMicros)) ?? aborted;
  if (known !== undefined && !isCrossShard(known)) return known;
  const response = decide(shard, write, step, tx, wallMicros);
  const effect = effectOf(shard, response);
  if (response === "locked" || response.kind !== "decided") return effect;
  const recordedAs = response.verdict === "abort" ? (abortIdentity ?? identity) : identity;
  if (recordedAs !== undefined) addRecord(shard, recordedAs, tx, wallMicros, effect);
  return effect;
}

function effectOf(shard: ShardState, response: CommitResponse | "locked"): Effect {
  return response === "locked"
    ? lockedEffect(shard)
    : txnEffect(shard, encodeCommitResponse(response), false);
}
