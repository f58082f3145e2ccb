import { expect, it } from "vitest";
import { encode } from "#proto";
import { ReplicaFixture } from "../testing/replica-fixture.ts";
import { loadTransactionRows, putCommit } from "./rows.ts";

it.each([
  ["then", "steps"],
  ["else", "otherwise"],
] as const)("R38: a commit record stores the verdict %s as %s", (verdict, stored) => {
  const { engine } = new ReplicaFixture();
  const commit = { txnId: "t", key: Uint8Array.of(1), verdict, parts: [] };
  const batch = engine.batch();
  const values: Uint8Array[] = [];
  putCommit({ put: (_family, _row, value) => values.push(value), delete: () => {} }, 1, commit);
  expect(values).toEqual([encode([1, "t", commit.key, stored, []])]);
  putCommit(batch, 1, commit);
  engine.write(batch, { sync: false }, () => {});
  expect(loadTransactionRows(engine, 1).commits).toEqual([commit]);
});
