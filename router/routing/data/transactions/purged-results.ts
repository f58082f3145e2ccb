import { systemKeyspace, type TxnOpResult } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import { failureOf, type TxnOutcome } from "../../core/outcome.ts";
import { all, attempt, isFailure, type Procedure } from "../../core/procedure.ts";
import { encodedIn } from "../../core/routes/route-map.ts";
import type { TxnIntent } from "../../core/txn.ts";
import type { Applied } from "./slices.ts";
import type { StepSender } from "./step-sender.ts";

const purgedText = "the request was applied, but a purge has erased its result";

/**
 * Withholds a replayed outcome that holds a purged value (R120). The shard of each value's key decides,
 * because after a split the shard that has stored the outcome may not have seen the purge.
 */
export function* withoutPurged(
  { cache, clock, stats }: Context,
  sender: StepSender,
  { txn, keyspace: own, requester }: TxnIntent,
  replay: Applied,
  deadlineMs: number,
): Procedure<TxnOutcome> {
  const ops = replay.succeeded ? txn.then : txn.else;
  const checks = ops.flatMap(({ kind, key, keyspace: name = own }, i) => {
    const revision = kind === "append" ? undefined : revisionOfValue(replay.results[i]);
    const keyspace = name === systemKeyspace ? undefined : cache.keyspace(name);
    if (revision === undefined || keyspace === undefined) return [];
    const target = { keyspace, key: encodedIn(keyspace, key), requester };
    return [sender.call(target, { kind: "check_purge", revision }, Math.max(1, deadlineMs - clock.nowMs()))];
  });
  const checked = yield* attempt(all(checks));
  if (!isFailure(checked)) return replay;
  const { shard, servedBy, attempts, replayed } = replay;
  const served = { shard, servedBy, attempts, replayed };
  const failure =
    checked.code === "idempotency_expired"
      ? { ...failureOf(stats, checked.code, purgedText, served), isCommitted: true as const }
      : failureOf(
          stats,
          "timeout",
          `the request was applied, but its result is missing: ${checked.detail}`,
          served,
        );
  return { ...failure, outcome: "unknown" };
}

/** @returns undefined if the result shows no value */
function revisionOfValue(result: TxnOpResult | undefined): number | undefined {
  if (result?.kind === "found") return result.stored.revision;
  return result?.kind === "counted" ? result.revision : undefined;
}
