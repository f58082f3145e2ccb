import { type LeaseId, leaseOfRowKey, type StoredValue, systemKeyspace } from "#proto";
import type { ScanOutcome } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, wait } from "../../core/procedure.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { Calls } from "./calls.ts";

const pageRowsMax = 1_000;
const pageBytesMax = 4 * 2 ** 20;

/**
 * Passes up to `limit` rows of one kind to `take`.
 * @returns whether the range may have more
 */
export function* scanRows(
  calls: Calls,
  kind: "lease" | "members",
  range: KeyRange,
  limit: number,
  take: (lease: LeaseId, row: StoredValue) => void,
): Procedure<boolean> {
  let start: Uint8Array | undefined = range.start;
  for (let left = limit; start !== undefined && left > 0;) {
    const intent = {
      keyspace: systemKeyspace,
      range: { start, end: range.end },
      reverse: false,
      keysOnly: false,
      limit: Math.min(left, pageRowsMax),
      maxBytes: pageBytesMax,
      timeoutMs: calls.timeoutMs(),
      consistency: "linearizable",
    } as const;
    const page: ScanOutcome = yield* wait<ScanOutcome>((done) => calls.backend.scan(intent, done));
    if (page.kind === "failed") throw new ProcedureFailure(page);
    for (const { key, stored } of page.items) {
      const lease = leaseOfRowKey(kind, key);
      if (lease === undefined) continue;
      take(lease, stored);
      left -= 1;
    }
    start = page.rest;
  }
  return start !== undefined;
}
