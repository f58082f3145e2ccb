/** What the recording `version-10.tar.gz` holds, and what its recorder and its test share. @module */
import type { Kvorum } from "#client";

export interface Version10 {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  /** The share of a disk that key history may take. */
  readonly historyDiskPercent: number;
  /** A snapshot and a watch token from before the purge of `purgedKey`. */
  readonly snapshot: string;
  readonly watchToken: string;
}

export const foundingFlags: readonly string[] = ["--prefer-range", "--prefer-history"];
export const purgedKey = "people/ada";
export const keptKey = "people/bob";
export const balanceKey = "balance";
/** A counter that is stored as JSON. */
export const visitsKey = "visits";

/** Takes 10 from the balance, in a transaction under a caller's idempotency key. */
export function pay(kv: Kvorum): Promise<void> {
  return kv.transaction(
    async (tx) => {
      const balance = await tx.get(balanceKey);
      tx.put(balanceKey, Number(balance?.value) - 10);
    },
    { idempotencyKey: "payment-1" },
  );
}

/** Counts a visit under a caller's idempotency key. */
export async function visit(kv: Kvorum): Promise<number> {
  return (await kv.increment(visitsKey, 1, { idempotencyKey: "visit-1" })).value;
}
