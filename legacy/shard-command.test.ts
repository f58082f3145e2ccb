import * as fc from "fast-check";
import { expect, it } from "vitest";
import { commandTag, encode, encodeCommand, type KvOperation, ProtocolError } from "#proto";
import { decodeLegacyCommand, isLegacyCommand } from "./shard-command.ts";

const attempt = { session: "00000000000000a1", sequence: 2, lowestUnanswered: 1, deadlineMicros: 9 };
const value = Buffer.from("v");

it.each<{ hex: string; operation: KvOperation }>([
  {
    hex: "9b01b0303030303030303030303030303061310201090101c4016bc40176aa746578742f706c61696e929201cf0000010000000000a3616e79",
    operation: {
      kind: "put",
      value,
      contentType: "text/plain",
      condition: { match: [1, 2 ** 40], noneMatch: "any" },
    },
  },
  {
    hex: "9b01b0303030303030303030303030303061310201090101c4016bc40176a0c0",
    operation: { kind: "put", value, contentType: "" },
  },
  { hex: "9902b0303030303030303030303030303061310201090101c4016bc0", operation: { kind: "delete" } },
  {
    hex: "9902b0303030303030303030303030303061310201090101c4016b92c09107",
    operation: { kind: "delete", condition: { noneMatch: [7] } },
  },
])("R11: a recorded $operation.kind has the meaning of the current command", ({ hex, operation }) => {
  const old = Buffer.from(hex, "hex");
  const current = encodeCommand({ attempt, version: 1, keyspace: 1, key: Buffer.from("k"), operation });
  expect([old, current].map(isLegacyCommand)).toEqual([true, false]);
  expect(commandTag(old)).toBe(commandTag(current));
  expect(encodeCommand(decodeLegacyCommand(old))).toEqual(current);
});

function putWith(index: number, field: unknown): Uint8Array {
  const fields: unknown[] = [1, attempt.session, 2, 1, 9, 1, 1, Buffer.from("k"), value, "", [[1], null]];
  return encode(fields.with(index, field));
}

it.each([
  { name: "the tag of an internal command", bytes: putWith(0, 65) },
  { name: "a session in capitals", bytes: putWith(1, "00000000000000A1") },
  { name: "a sequence of seven bytes", bytes: putWith(2, 2 ** 48) },
  { name: "a negative sequence", bytes: putWith(2, -1) },
  { name: "a sequence below the lowest pending one", bytes: putWith(3, 3) },
  { name: "a deadline with a fraction", bytes: putWith(4, 1.5) },
  { name: "a keyspace beyond four bytes", bytes: putWith(6, 2 ** 32) },
  { name: "an empty key", bytes: putWith(7, new Uint8Array()) },
  { name: "a value that is text", bytes: putWith(8, "v") },
  { name: "a content type of 129 bytes", bytes: putWith(9, "x".repeat(129)) },
  { name: "a condition that is not a list", bytes: putWith(10, 5) },
  { name: "a condition on a fraction", bytes: putWith(10, [[0.5], null]) },
  { name: "a truncated command", bytes: putWith(1, attempt.session).subarray(0, 20) },
])("rejects $name", ({ bytes }) => {
  expect(() => decodeLegacyCommand(bytes)).toThrow(ProtocolError);
});

it("random bytes throw nothing but ProtocolError", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 90 }), (rest) => {
      try {
        decodeLegacyCommand(Uint8Array.of(0x99, 2, ...rest));
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }),
    { numRuns: 500 },
  );
});
