/** Logs and idempotency records hold these bytes, so never change an expected value. */
import { expect, it } from "vitest";
import { type CommitResponse, decodeCommitResponse, encodeCommitResponse } from "./commit-response.ts";
import { type CommitStep, decodeCommitStep, encodeCommitStep } from "./commit-step.ts";
import {
  decodeTxn,
  emptyTxn,
  encodeTxn,
  type Txn,
  type TxnCompare,
  type TxnMode,
  type TxnOp,
  ttlMsMax,
} from "./txn.ts";
import { decodeTxnResponse, encodeTxnResponse, type TxnResponse } from "./txn-result.ts";

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, "hex"));

const key = Uint8Array.of(0x6b);
const value = Uint8Array.of(0x76);
const lease = "01234567-89ab-cdef-0123-456789abcdef";
const condition = { match: [4], noneMatch: "any" } as const;
const put = { kind: "put", key, value, contentType: "a/b" } as const;
const get = { kind: "get", key } as const;
const exists = { kind: "exists", key, exists: true } as const;

function expectBytes(txn: Txn, hex: string): void {
  expect(hexOf(encodeTxn(txn, (same) => same))).toBe(hex);
  expect(decodeTxn(bytesOf(hex))).toEqual(txn);
}

it.each<[string, TxnOp, string]>([
  ["a put", put, "9390919601c4016bc40176a3612f62c0c090"],
  [
    "a put with a TTL",
    { ...put, lifetime: { kind: "for", ms: 9 }, condition },
    "9390919601c4016bc40176a3612f6209929104a3616e7990",
  ],
  [
    "a put with the longest TTL",
    { ...put, lifetime: { kind: "for", ms: ttlMsMax } },
    "9390919601c4016bc40176a3612f62cf000000496cebb800c090",
  ],
  [
    "a put with a longer one",
    { ...put, lifetime: { kind: "for", ms: ttlMsMax + 1 } },
    "9390919706c4016bc40176a3612f629203cf000000496cebb801c0c090",
  ],
  [
    "a put with a lease",
    { ...put, lease },
    "9390919801c4016bc40176a3612f62c0c0c4100123456789abcdef0123456789abcdefc290",
  ],
  [
    "a put that outlives its lease",
    { ...put, lease, outlivesLease: true },
    "9390919801c4016bc40176a3612f62c0c0c4100123456789abcdef0123456789abcdefc390",
  ],
  [
    "a put that keeps the TTL",
    { ...put, lifetime: { kind: "kept" }, condition },
    "9390919706c4016bc40176a3612f629102929104a3616e79c090",
  ],
  [
    "a put until a time",
    { ...put, lifetime: { kind: "until", ms: 9 } },
    "9390919706c4016bc40176a3612f62920409c0c090",
  ],
  [
    "a put that compares",
    { ...put, lifetime: { kind: "endless" }, compare: { value, equal: false } },
    "9390919706c4016bc40176a3612f629101c092c40176c290",
  ],
  [
    "an extended put",
    { ...put, lifetime: { kind: "for", ms: 9 }, isExtended: true },
    "9390919706c4016bc40176a3612f62920309c0c090",
  ],
  [
    "a touch",
    { kind: "touch", key, lifetime: { kind: "for", ms: 9 }, condition },
    "9390919405c4016b09929104a3616e7990",
  ],
  [
    "an extended touch",
    { kind: "touch", key, lifetime: { kind: "for", ms: 9 }, isExtended: true },
    "9390919508c4016b920309c0c090",
  ],
  [
    "a touch that removes the TTL",
    { kind: "touch", key, lifetime: { kind: "endless" }, ifEnding: true },
    "9390919508c4016b9101c3c090",
  ],
  [
    "a touch that extends the TTL",
    { kind: "touch", key, lifetime: { kind: "for", ms: 9 }, ifMoved: "later" },
    "9390919508c4016b920309c0a56c6174657290",
  ],
  ["a get", get, "9390919202c4016b90"],
  ["a delete", { kind: "delete", key, condition }, "9390919303c4016b929104a3616e7990"],
  ["an increment", { kind: "increment", key, by: -2, ttlMs: 9 }, "9390919404c4016bfe0990"],
  ["an append", { ...put, kind: "append", valueBytesMax: 9 }, "9390919507c4016bc40176a3612f620990"],
  ["a mark", { kind: "mark", key }, "9390919209c4016b90"],
  ["a change of members", { kind: "members", key, add: [], remove: [] }, "939091940ac4016b909090"],
  ["an eviction", { kind: "evict", key, lease }, "939091930bc4016bc4100123456789abcdef0123456789abcdef90"],
])("R11: the bytes of %s", (_, op, hex) => expectBytes({ ...emptyTxn, then: [op] }, hex));

it.each<[TxnCompare, string]>([
  [{ kind: "revision", key, revision: 4 }, "93919301c4016b0490919202c4016b"],
  [{ kind: "value", key, value }, "93919302c4016bc4017690919202c4016b"],
  [exists, "93919303c4016bc390919202c4016b"],
  [{ kind: "unmodified", key, revision: 4 }, "93919304c4016b0490919202c4016b"],
  [{ kind: "detached", key, lease }, "93919309c4016bc4100123456789abcdef0123456789abcdef90919202c4016b"],
])("R11: the bytes of the condition $0.kind", (compare, hex) =>
  expectBytes({ ...emptyTxn, if: [compare], else: [get] }, hex),
);

it.each<[Txn, string]>([
  [{ ...emptyTxn, then: [get], mode: "independent" }, "9490919202c4016b90c3"],
  [{ ...emptyTxn, then: [get], mode: "best_effort" }, "9490919202c4016b9002"],
])("R11: the bytes of mode %#", (txn, hex) => expectBytes(txn, hex));

const rejection = { kind: "rejected", reason: "precondition_failed", revision: 4 } as const;
const failure = { index: 3, rejection };

it.each<[TxnResponse, string, TxnMode?]>([
  [
    {
      kind: "applied",
      succeeded: false,
      results: [
        { kind: "put", revision: 1 },
        { kind: "found", stored: { revision: 2, contentType: "a/b", value } },
        { kind: "absent" },
        { kind: "deleted", deleted: true, revision: 3 },
        { kind: "counted", value: -4, revision: 4, expiresMs: 9 },
        { kind: "touched", revision: 5 },
      ],
    },
    "9301c2969201019202c40e01400000000000000003612f627691039304c3039405fc0409930605c0",
  ],
  [
    { kind: "applied", succeeded: true, results: [rejection, { kind: "absent" }] },
    "9205929307b3707265636f6e646974696f6e5f6661696c6564049103",
    "best_effort",
  ],
  [
    { kind: "applied", succeeded: true, results: [{ kind: "put", revision: 2 ** 50 }] },
    "9205919201cf0004000000000000",
    "independent",
  ],
  [{ kind: "aborted", succeeded: true, ...failure }, "9502c303b3707265636f6e646974696f6e5f6661696c656404"],
  [{ kind: "cross_shard" }, "9103"],
  [{ kind: "id_rejected", reason: "expired" }, "9204a765787069726564"],
])("R38: the bytes of the response $0.kind", (response, hex, mode = "atomic") => {
  expect(hexOf(encodeTxnResponse(response, mode))).toBe(hex);
  expect(decodeTxnResponse(bytesOf(hex))).toEqual(response);
});

const votes = { holds: true, then: { readBytes: 1, failure }, else: { readBytes: 2 } };
const address = { keyspace: 1, key };
const txn = { ...emptyTxn, if: [exists], then: [put], else: [get] } as const;
const part = { txn, ranges: [], positions: { then: [5], else: [6] } };
const attempt = { txnId: "t", ticket: 7, priority: 8, hasElse: true, part };

it.each<[CommitStep, string]>([
  [
    { kind: "prepare", ...attempt, home: address, isSole: true },
    "9b01a1740708c3c41d93919303c4016bc3919601c4016bc40176a3612f62c0c0919202c4016b90910591069201c4016b" + "c3",
  ],
  [
    { kind: "decide", ...attempt, votes, parts: [address], fingerprint: { length: 1, checksum: 2 } },
    "9d02a1740708c3c41d93919303c4016bc3919601c4016bc40176a3612f62c0c0919202c4016b909105910695c3019303" +
      "b3707265636f6e646974696f6e5f6661696c65640402c0919201c4016b0102",
  ],
  [{ kind: "finish", txnId: "t", verdict: "then" }, "9303a17401"],
  [{ kind: "finish", txnId: "t", verdict: "else" }, "9303a17402"],
])("R11: the bytes of the commit step $0.kind", (commitStep, hex) => {
  expect(hexOf(encodeCommitStep(commitStep))).toBe(hex);
  expect(decodeCommitStep(bytesOf(hex))).toEqual(commitStep);
});

const receipt = { at: [5], results: [rejection] };

it.each<[CommitResponse, string]>([
  [
    { kind: "voted", ...votes, isLocked: true, counts: [] },
    "941095c3019303b3707265636f6e646974696f6e5f6661696c65640402c0c390",
  ],
  [
    { kind: "decided", txnId: "t", succeeded: true, verdict: "abort", failure, parts: [], receipt },
    "9711a174c3009303b3707265636f6e646974696f6e5f6661696c65640490929105919307b3707265636f6e646974696f" +
      "6e5f6661696c656404",
  ],
  [{ kind: "finished", receipt }, "9214929105919307b3707265636f6e646974696f6e5f6661696c656404"],
  [{ kind: "resolved", verdict: "else" }, "921502"],
])("R38: the bytes of the commit response $0.kind", (response, hex) => {
  expect(hexOf(encodeCommitResponse(response))).toBe(hex);
  expect(decodeCommitResponse(bytesOf(hex))).toEqual(response);
});
