import { expect, it } from "vitest";
import { encodeCommitStep, extents, hexOf, noAttribution, type ShardDescriptor } from "#proto";
import { bytes, elsewhere, prepareStep, putOp } from "../testing/commit-steps.ts";
import { ReplicaFixture, writeRows } from "../testing/replica-fixture.ts";
import { TransactionState } from "./transaction-state.ts";

const provenance = { ...noAttribution, extent: extents.oneKey };

/** Runs 20 transactions, three at a time. @returns the keys of the rows that they put, in order */
function rowsOf({ isTimed, restarts }: { readonly isTimed: boolean; readonly restarts: boolean }): string[] {
  const { engine } = new ReplicaFixture();
  const state = new TransactionState(1);
  const rows: string[] = [];
  for (let i = 0; i < 20; i++) {
    writeRows(engine, (tx) => {
      const put = tx.put.bind(tx);
      tx.put = (family, row, value) => {
        rows.push(hexOf(row));
        put(family, row, value);
      };
      const [txnId, old] = [`t${i}`, `t${i - 3}`];
      const part = state.part(old, bytes(old));
      if (part !== undefined) state.removePart(part, tx);
      state.forget(old, tx);
      const prepare = prepareStep(txnId, { then: [putOp(txnId, "")] }, isTimed ? { provenance } : {});
      const stored = { key: bytes(txnId), prepare, sinceMicros: i, wallMicros: i, expiresMs: 1 };
      state.addPart(stored, encodeCommitStep(prepare), tx);
      const commitMicros = isTimed ? 1 + i : undefined;
      state.addCommit({ txnId, key: stored.key, verdict: "then", parts: [elsewhere], commitMicros }, tx);
    });
    if (restarts) state.load(engine);
  }
  state.load(engine);
  const live = ["t17", "t18", "t19"];
  expect([...state.commits.keys()].sort()).toEqual(live);
  expect([...state.locks.holders].map(({ txnId }) => txnId).sort()).toEqual(live);
  return rows;
}

it("R38: transactions reuse the rows of finished ones, and a restart does not change which", () => {
  const rows = rowsOf({ isTimed: true, restarts: false });
  expect(new Set(rows).size).toBe(6);
  expect(rowsOf({ isTimed: true, restarts: true })).toEqual(rows);
});

it("R11: the steps of cluster version 5 store their rows under the transaction's id, as its builds do", () => {
  const rows = rowsOf({ isTimed: false, restarts: true }).map((row) => row.slice(18));
  expect(rows.slice(0, 2)).toEqual([hexOf(bytes("\x09t0 t0")), hexOf(bytes("\x0at0"))]);
});

it("R38: a merge stores the source's commit records under their ids, so they replace none of the target's", () => {
  const { engine } = new ReplicaFixture();
  const [target, source] = [new TransactionState(1), new TransactionState(2)];
  const commit = { key: bytes("a"), verdict: "then", parts: [elsewhere], commitMicros: 1 } as const;
  writeRows(engine, (tx) => {
    target.addCommit({ ...commit, txnId: "own" }, tx);
    source.addCommit({ ...commit, txnId: "other" }, tx);
    target.absorb(source, tx);
  });
  target.load(engine);
  expect([...target.commits.values()].map(({ txnId, number }) => [txnId, number])).toEqual([
    ["own", 0],
    ["other", undefined],
  ]);
});

it("R38: rows with and without numbers survive a split and a restart, and all are deleted", () => {
  const { engine } = new ReplicaFixture();
  const [parent, child] = [new TransactionState(1), new TransactionState(2)];
  const add = (state: TransactionState, txnId: string, commitMicros?: number): void =>
    writeRows(engine, (tx) =>
      state.addCommit({ txnId, key: bytes(txnId), verdict: "then", parts: [elsewhere], commitMicros }, tx),
    );
  const stored = (state: TransactionState): object => {
    state.load(engine);
    return Object.fromEntries([...state.commits].map(([txnId, { number }]) => [txnId, number]));
  };
  for (const txnId of ["a5", "x5"]) add(parent, txnId);
  for (const txnId of ["a6", "x6"]) add(parent, txnId, 1);
  const range = { start: bytes("x"), end: bytes("y") } as ShardDescriptor;
  writeRows(engine, (tx) => parent.splitOff(range, tx)(2, tx));
  child.load(engine);
  for (const txnId of ["x7", "x8"]) add(child, txnId, 1);
  add(parent, "a7", 1);
  expect(stored(parent)).toStrictEqual({ a5: undefined, a6: 0, a7: 1 });
  expect(stored(child)).toStrictEqual({ x5: undefined, x6: 1, x7: 0, x8: 2 });
  for (const state of [parent, child]) {
    for (const txnId of [...state.commits.keys()]) writeRows(engine, (tx) => state.forget(txnId, tx));
    expect(stored(state)).toStrictEqual({});
  }
});
