/**
 * What a read-modify-write reports if its caller's idempotency key was used before (R67).
 * @module
 */
import { KvorumError, restated } from "../base/errors.ts";
import type { CallOptions } from "../requests/caller.ts";
import { located, op, when } from "../requests/operations.ts";
import type { Space } from "../requests/space.ts";
import type { Located } from "./located.ts";
import { sendTransaction } from "./txn.ts";

/** How many of a call's keys are tried in search of one that the token may write. */
const probedKeysMax = 8;

/**
 * Called before the error of a call's function is passed on. The error may result from the writes of an
 * earlier call, as "sold out" does after the last item was ordered, and would then wrongly suggest that
 * nothing was applied.
 * @param used - the keys that the function has used, the written ones first
 * @throws KvorumError as a commit under a used key does
 */
export async function checkUnused(
  space: Space,
  options: CallOptions,
  error: unknown,
  used: readonly Located[],
): Promise<void> {
  // A read that failed says nothing about the stored data.
  if (options.idempotencyKey === undefined || (KvorumError.is(error) && error.retryable)) return;
  const anyKey = { keyspace: space.keyspace, key: `${space.scope}-` };
  for (const { keyspace, key } of [...used.slice(0, probedKeysMax), anyKey]) {
    // Servers check the key of every request that may write. These conditions contradict each other, so this
    // one never does.
    const conditions = [when.value(key, ""), when.absent(key)].map((one) => located(space, keyspace, one));
    const probe = { if: conditions, then: [located(space, keyspace, op.increment(key, 0))] };
    try {
      await sendTransaction(space, probe, true, options, {});
      return;
    } catch (failure) {
      // A token that may only read cannot have committed.
      if (!KvorumError.is(failure, "forbidden")) inDoubtIfUsed(failure);
    }
  }
}

/** Throws the error of a commit. A used key may have committed, even if the server cannot tell. */
export function inDoubtIfUsed(error: unknown): never {
  const isInDoubt = KvorumError.is(error, "idempotency_conflict") && error.outcome === "not_applied";
  throw isInDoubt ? restated(error, error.message, { outcome: "unknown" }) : error;
}
