import { expect, it } from "vitest";
import { emptyTxn, noBytes, slotBoundary, txnShardsMax } from "#proto";
import type { TxnOutcome } from "../../core/outcome.ts";
import { Fixture, keyspace, shard, table } from "../../testing/fixture.ts";

const countAll = {
  ...emptyTxn,

  counts: [{ start: noBytes, end: noBytes, count: 0 }],
};

function outcomeIn(fixture: Fixture): TxnOutcome | undefined {
  let outcome: TxnOutcome | undefined;
  fixture.router.execute({ keyspace: "default", txn: countAll, timeoutMs: 1_000 }, (given) => {
    outcome = given;
  });
  expect([fixture.writes, fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([[], 0, 0]);
  return outcome;
}

it("a transaction over too many shards is rejected at once, with the limit", () => {
  const fixture = new Fixture([]);
  const routes = Array.from({ length: txnShardsMax + 1 }, (_, i) => ({
    shard: shard(i + 1, i, 0, {
      start: i === 0 ? noBytes : slotBoundary(i),
      end: i === txnShardsMax ? noBytes : slotBoundary(i + 1),
    }),
  }));
  fixture.cache.applyTable(table(1, routes, { keyspaces: [{ ...keyspace, slots: 512 }] }));
  expect(outcomeIn(fixture)).toMatchObject({
    code: "request_too_large",
    outcome: "not_applied",
    detail: "the transaction involves 257 shards; the limit of shards per transaction is 256",
  });
});
