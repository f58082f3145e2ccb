import { expect, it } from "vitest";
import { comparedDelete, emptyTxn, type TxnOp } from "#proto";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import type { TxnRequest } from "../txn-request.ts";
import { rejectedAmong, sizeLimitFailure } from "./size-gate.ts";

const mebibyte = 2 ** 20;
const key = Uint8Array.of(1);
const put = { kind: "put", key, value: key, contentType: "" } as const;
const remove = { kind: "delete", key } as const;
const lock = { ...put, condition: { noneMatch: "any" }, lifetime: { kind: "for", ms: 1_000 } } as const;

function detailOf(txn: Partial<TxnRequest>, maxBytes = 1_024, fullBytes = maxBytes): string | undefined {
  const routes = { descriptor: { sizeLimit: { maxBytes, fullBytes } } } as KeyspaceRoutes;
  const intent = { keyspace: "a", txn: { ...emptyTxn, mode: "atomic", ...txn }, timeoutMs: 1 } as const;
  return sizeLimitFailure({ keyspace: () => routes }, intent)?.detail;
}

it.each([
  [1_024, 64 * mebibyte],
  [10_000 * mebibyte, 1_000 * mebibyte],
])("R85: above a limit of %i bytes, moves and locks can add only %i", (limit, reserve) => {
  for (const then of [[remove, put, put], [lock]]) {
    expect(detailOf({ then }, limit, limit + reserve - 1)).toBeUndefined();
    expect(detailOf({ then }, limit, limit + reserve)).toMatch(
      /reserve .* used up too: delete keys, or raise/,
    );
  }
  for (const op of [remove, comparedDelete(key, { value: key, equal: true })])
    expect(detailOf({ then: [op] }, limit, limit + reserve)).toBeUndefined();
});

it.each<[string, Partial<TxnRequest>]>([
  ["a delete in the other branch", { then: [remove], else: [put] }],
  ["a delete in another keyspace", { then: [{ ...remove, keyspace: "b" }, put] }],
  ["an independent delete", { then: [remove, put], mode: "independent" }],
  ["a lock beside it", { then: [lock, put] }],
  ["only a TTL", { then: [{ ...lock, condition: undefined }] }],
  ["only a condition", { then: [{ ...lock, lifetime: undefined }] }],
  ["a large value", { then: [{ ...lock, value: new Uint8Array(1_025) }] }],
])("R85: a put with %s does not get the reserve", (_, txn) => {
  expect(detailOf(txn)).toMatch(/max_bytes is 1024: delete keys/);
});

it("R85: independent operations are rejected in steps, the puts before the locks", () => {
  const rejected = (...ops: TxnOp[]): TxnOp[] | undefined => {
    const isRejected = rejectedAmong({ kind: "failed", code: "keyspace_full" }, ops);
    return isRejected && ops.filter(isRejected);
  };
  expect([rejected(put, lock, remove), rejected(lock, remove)]).toEqual([[put], [lock]]);
  expect([rejected(put, put), rejected(lock)]).toEqual([undefined, undefined]);
});
