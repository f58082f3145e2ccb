import * as fc from "fast-check";
import { expect, it } from "vitest";
import { encode, ProtocolError } from "../codec/msgpack.ts";
import {
  commandId,
  commandTxn,
  commandValueBytes,
  decodeCommand,
  decodeWrite,
  encodeCommand,
  type KvCommand,
} from "./command.ts";
import { batchIdempotencyKey, isIdempotencyKey } from "./idempotency.ts";
import {
  addsData,
  carriedBytes,
  comparedDelete,
  decodeTxn,
  emptyTxn,
  encodeTxn,
  type Lifetime,
  type Txn,
  type TxnCompare,
  type TxnOp,
  txnKeys,
} from "./txn.ts";
import { decodeTxnResponse, encodeTxnResponse, type TxnResponse } from "./txn-result.ts";

const key = fc.uint8Array({ minLength: 1, maxLength: 9 });
const bytes = fc.uint8Array({ maxLength: 9 });
const natural = fc.maxSafeNat();
const ttlMs = fc.integer({ min: 1, max: 10 ** 9 });
const side = fc.oneof(fc.constant("any" as const), fc.array(natural, { maxLength: 4 }));
const condition = fc.record({ match: side, noneMatch: side }, { requiredKeys: [] });
const requiredKeys = ["kind", "key"] as const;

const compare: fc.Arbitrary<TxnCompare> = fc.oneof(
  fc.record({ kind: fc.constantFrom("revision" as const, "unmodified" as const), key, revision: natural }),
  fc.record({ kind: fc.constant("value" as const), key, value: bytes }),
  fc.record({ kind: fc.constant("exists" as const), key, exists: fc.boolean() }),
);
const ttl: fc.Arbitrary<Lifetime> = fc.record({ kind: fc.constant("for" as const), ms: ttlMs });
const lifetime: fc.Arbitrary<Lifetime> = fc.oneof(
  ttl,
  fc.record({ kind: fc.constantFrom("endless" as const, "kept" as const) }),
  fc.record({ kind: fc.constant("until" as const), ms: ttlMs }),
);
const op: fc.Arbitrary<TxnOp> = fc.oneof(
  fc.record(
    {
      kind: fc.constant("put" as const),
      key,
      value: bytes,
      contentType: fc.string(),
      lifetime: ttl,
      condition,
    },
    { requiredKeys: ["kind", "key", "value", "contentType"] },
  ),
  fc.record({ kind: fc.constant("get" as const), key }),
  fc.record({ kind: fc.constant("mark" as const), key }),
  fc.record({ kind: fc.constant("delete" as const), key, condition }, { requiredKeys: [...requiredKeys] }),
  fc.record(
    { kind: fc.constant("increment" as const), key, by: fc.maxSafeInteger(), ttlMs },
    { requiredKeys: [...requiredKeys, "by"] },
  ),
  fc.record(
    { kind: fc.constant("touch" as const), key, lifetime: ttl, condition },
    { requiredKeys: [...requiredKeys, "lifetime"] },
  ),
  fc.record(
    {
      kind: fc.constant("put" as const),
      key,
      value: bytes,
      contentType: fc.string(),
      lifetime,
      condition,
      compare: fc.record({ value: bytes, equal: fc.boolean() }),
    },
    { requiredKeys: [...requiredKeys, "value", "contentType", "lifetime", "compare"] },
  ),
  fc.record({
    kind: fc.constant("append" as const),
    key,
    value: bytes,
    contentType: fc.string(),
    valueBytesMax: natural,
  }),
  fc.record(
    {
      kind: fc.constant("touch" as const),
      key,
      lifetime,
      ifEnding: fc.boolean(),
      ifMoved: fc.constantFrom("later" as const, "sooner" as const),
    },
    { requiredKeys: [...requiredKeys, "lifetime"] },
  ),
);
const txn: fc.Arbitrary<Txn> = fc
  .record({
    if: fc.array(compare),
    then: fc.array(op),
    else: fc.array(op),
    mode: fc.constantFrom("atomic" as const, "independent" as const, "best_effort" as const),
  })
  .filter((p) => txnKeys(p).length > 0);

const same = (bytes: Uint8Array): Uint8Array => bytes;

function commandOf(txn: Uint8Array, key: Uint8Array, id?: string): KvCommand {
  const attempt = { session: "00000000000000a1", sequence: 1, lowestUnanswered: 1, deadlineMicros: 1 };
  return {
    attempt,
    version: 1,
    keyspace: 1,
    key,
    operation: { kind: "txn", body: txn, ...(id === undefined ? {} : { id }) },
  };
}

const getOfA = encodeTxn({ ...emptyTxn, then: [{ kind: "get", key: Buffer.from("a") }] }, same);

it("the bytes of a transaction command never change (R11)", () => {
  const command = commandOf(getOfA, Uint8Array.of(0x61), batchIdempotencyKey("x-1", 12));
  const bytes = encodeCommand(command);
  expect(Buffer.from(bytes).toString("hex")).toBe(
    "030001000100000000000000000000a10100000000000000010000000000000001000000000001000000000061" +
      "06782d31203132" +
      "9390919202c4016190",
  );
  expect(decodeCommand(new Uint8Array(bytes))).toEqual(command);
  expect(Buffer.from(commandId(bytes)).toString()).toBe("x-1 12");
  expect(new Uint8Array(commandTxn(bytes))).toEqual(getOfA);
});

it.each([
  ["a space of its own", "a b"],
  ["half an index", "a "],
  ["no visible character", "a\n"],
  ["more than 128 characters", "a".repeat(161)],
])("R12: an idempotency key with %s is rejected before it is proposed", (_, id) => {
  expect(() => decodeWrite(encodeCommand(commandOf(getOfA, Buffer.from("a"), id)))).toThrow(ProtocolError);
});

it.each([
  ["0190b5a4-7c00-7abc-8def-0123456789ab", true],
  ["~".repeat(128), true],
  ["~".repeat(129), false],
  ["", false],
  ["a b", false],
  ["é", false],
])("%j as an idempotency key: %s", (id, fine) => expect(isIdempotencyKey(id)).toBe(fine));

it("a transaction round-trips, with encoded keys", async () => {
  await fc.assert(
    fc.property(txn, (made) => {
      expect(decodeTxn(encodeTxn(made, same))).toEqual(made);
      const slotted = decodeTxn(encodeTxn(made, (k) => Uint8Array.of(0, 7, ...k)));
      expect(txnKeys(slotted)).toEqual(txnKeys(made).map((k) => Uint8Array.of(0, 7, ...k)));
    }),
  );
});

it("R12: a command that passes validation can be decoded; any other throws only ProtocolError", async () => {
  await fc.assert(
    fc.property(txn, fc.nat(), fc.nat({ max: 255 }), (made, place, byte) => {
      const broken = encodeCommand(commandOf(encodeTxn(made, same), txnKeys(made)[0]!)).slice();
      expect(() => decodeWrite(broken)).not.toThrow();
      broken[place % broken.length] = byte;
      try {
        decodeWrite(broken);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
        return;
      }
      expect(() => commandValueBytes(decodeWrite(broken))).not.toThrow();
    }),
  );
});

it("a compared delete adds no data, unlike a put, and its compared value counts as its size", () => {
  const key = Uint8Array.of(1);
  const op = comparedDelete(key, { value: new Uint8Array(9), equal: true });
  expect([addsData(op), addsData({ ...op, lifetime: undefined }), carriedBytes(op)]).toEqual([
    false,
    true,
    9,
  ]);
});

it.each([
  ["nothing to do", [[], [], []]],
  ["an empty key", [[], [[2, new Uint8Array(0)]], []]],
  ["an unknown operation", [[], [[99, Uint8Array.of(1)]], []]],
  ["no TTL", [[], [[5, Uint8Array.of(1), 0, null]], []]],
  ["half a number", [[], [[4, Uint8Array.of(1), 0.5, null]], []]],
])("%s is not a valid transaction", (_, fields) => {
  expect(() => decodeTxn(encode(fields))).toThrow(ProtocolError);
});

it("a transaction must be routed by its first key", () => {
  const made = encodeTxn({ ...emptyTxn, then: [{ kind: "get", key: Uint8Array.of(1) }] }, same);
  expect(() => decodeWrite(encodeCommand(commandOf(made, Uint8Array.of(2))))).toThrow(
    /not the transaction's first key/,
  );
});

it.each<TxnResponse>([
  { kind: "cross_shard" },
  { kind: "id_rejected", reason: "expired" },
  {
    kind: "applied",
    succeeded: true,
    results: [{ kind: "rejected", reason: "precondition_failed", revision: 7 }, { kind: "absent" }],
  },
  {
    kind: "aborted",
    succeeded: false,
    index: 3,
    rejection: { kind: "rejected", reason: "not_a_number", revision: 7 },
  },
  {
    kind: "applied",
    succeeded: true,
    results: [
      { kind: "put", revision: 1 },
      { kind: "absent" },
      {
        kind: "found",
        stored: { revision: 2, contentType: "a/b", expiresMs: 5, value: Uint8Array.of(1, 2) },
      },
      { kind: "deleted", deleted: true, revision: 3 },
      { kind: "counted", value: -4, revision: 4 },
      { kind: "counted", value: 4, revision: 5, expiresMs: 6 },
      { kind: "touched", revision: 6, expiresMs: 7 },
    ],
  },
])("a transaction response round-trips: $kind", (response) => {
  expect(decodeTxnResponse(encodeTxnResponse(response))).toEqual(response);
});
