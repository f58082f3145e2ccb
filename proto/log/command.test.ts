import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { encode, ProtocolError } from "../codec/msgpack.ts";
import {
  commandKey,
  commandKeyspace,
  commandValueBytes,
  commandVersion,
  decodeCommand,
  decodeWrite,
  encodeCommand,
  type KvCommand,
  type KvOperation,
} from "./command.ts";
import type { Condition } from "./condition.ts";
import { encodeNoop } from "./shard-command.ts";

const natural = fc.maxSafeNat();
const side = fc.option(fc.oneof(fc.constant("any" as const), fc.array(natural, { maxLength: 4 })));
const condition: fc.Arbitrary<Condition> = fc.record({ match: side, noneMatch: side }).map((c) => ({
  ...(c.match === null ? {} : { match: c.match }),
  ...(c.noneMatch === null ? {} : { noneMatch: c.noneMatch }),
}));
const operation: fc.Arbitrary<KvOperation> = fc
  .tuple(
    fc.oneof(
      fc.record({
        kind: fc.constant("put" as const),
        value: fc.uint8Array({ maxLength: 40 }),
        contentType: fc.string({ maxLength: 20, unit: "grapheme" }),
      }),
      fc.constant({ kind: "delete" as const }),
    ),
    fc.option(condition),
  )
  .map(([plain, on]) => (on === null ? plain : { ...plain, condition: on }));
const session = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map((n) => n.toString(16).padStart(16, "0"));
const sequence = fc.nat({ max: 2 ** 48 - 1 });
const command: fc.Arbitrary<KvCommand> = fc.record({
  attempt: fc.tuple(sequence, sequence, natural, session).map(([a, b, deadlineMicros, name]) => ({
    session: name,
    sequence: Math.max(a, b),
    lowestUnanswered: Math.min(a, b),
    deadlineMicros,
  })),
  version: natural,
  keyspace: fc.integer({ min: 1, max: 2 ** 32 - 1 }),
  key: fc.uint8Array({ minLength: 1, maxLength: 40 }),
  operation,
});

const attempt = { session: "00000000000000a1", sequence: 2, lowestUnanswered: 1, deadlineMicros: 9 };
const fine = { attempt, version: 1, keyspace: 1, key: Buffer.from("k") };
const value = Buffer.from("v");
const put = { kind: "put", value, contentType: "text/plain" } as const;

/** The bytes in existing logs. Changing any of them requires a new format (R11). */
const samples: readonly { fixed: string; operation: KvOperation }[] = [
  {
    operation: { ...put, condition: { match: [1, 2 ** 40], noneMatch: "any" } },
    fixed:
      "0101010001000000" +
      "00000000000000a1010000000000000009000000000000000200000000000100000000006b" +
      "0200ffff01000000000000000000000000010000" +
      "0a746578742f706c61696e76",
  },
  {
    operation: { ...put, contentType: "" },
    fixed: "010001000100000000000000000000a1010000000000000009000000000000000200000000000100000000006b0076",
  },
  {
    operation: { kind: "delete" },
    fixed: "020001000100000000000000000000a1010000000000000009000000000000000200000000000100000000006b",
  },
  {
    operation: { kind: "delete", condition: { noneMatch: [7] } },
    fixed:
      "020101000100000000000000000000a1010000000000000009000000000000000200000000000100000000006b" +
      "feff01000700000000000000",
  },
];

describe("the bytes of a command", () => {
  it.each(samples)("$operation.kind: written as recorded, and read back", (sample) => {
    const whole = { ...fine, operation: sample.operation };
    expect(Buffer.from(encodeCommand(whole)).toString("hex")).toBe(sample.fixed);
    expect(encodeCommand(decodeCommand(Buffer.from(sample.fixed, "hex")))).toEqual(encodeCommand(whole));
  });

  it("a command round-trips, and the field accessors agree", async () => {
    await fc.assert(
      fc.property(command, (c) => {
        const bytes = new Uint8Array(encodeCommand(c));
        expect(decodeCommand(bytes)).toEqual(c);
        expect({
          version: commandVersion(bytes),
          keyspace: commandKeyspace(bytes),
          key: commandKey(bytes),
          valueBytes: commandValueBytes(decodeWrite(bytes)),
        }).toEqual({
          version: c.version,
          keyspace: c.keyspace,
          key: c.key,
          valueBytes: c.operation.kind === "put" ? c.operation.value.length : 0,
        });
      }),
    );
  });
});

describe("a command that apply could not handle is rejected (R12)", () => {
  const bytesOf = (change: Partial<KvCommand>): Buffer =>
    encodeCommand({ ...fine, operation: put, ...change }) as Buffer;
  /** The plain command with different bytes at `position`. */
  const at = (position: number, ...bytes: number[]): Buffer => {
    const changed = bytesOf({});
    changed.set(bytes, position);
    return changed;
  };
  const on = (match: number[]): Buffer => bytesOf({ operation: { ...put, condition: { match } } });
  const whole = bytesOf({});

  it("the unmodified command is valid", () => expect(decodeCommand(whole).operation.kind).toBe("put"));

  it.each([
    { name: "nothing", bytes: Buffer.alloc(0) },
    { name: "an unknown operation (R11)", bytes: at(0, 3) },
    { name: "an unknown flag (R11)", bytes: at(1, 2) },
    { name: "an internal command", bytes: encodeNoop() },
    { name: "an unknown operation in MessagePack (R11)", bytes: encode([3]) },
    { name: "a sequence below the lowest pending one", bytes: at(38, 3) },
    { name: "a version that is not a safe integer", bytes: at(16, 0, 0, 0, 0, 0, 0, 0x20) },
    { name: "a deadline that is not a safe integer", bytes: at(24, 0, 0, 0, 0, 0, 0, 0x20) },
    { name: "a keyspace of zero", bytes: at(4, 0) },
    { name: "an empty key", bytes: bytesOf({ key: new Uint8Array() }) },
    { name: "a key of 4099 bytes", bytes: bytesOf({ key: new Uint8Array(4099) }) },
    { name: "a key beyond the end", bytes: at(2, 200) },
    { name: "a content type beyond the end", bytes: at(45, 12) },
    {
      name: "a content type of 129 bytes",
      bytes: bytesOf({ operation: { ...put, contentType: "é".repeat(64).concat("x") } }),
    },
    { name: "a content type that grows when read", bytes: at(46, 0xff) },
    { name: "a condition with too many revisions", bytes: on(new Array(257).fill(1)) },
    { name: "a condition on an unsafe integer", bytes: on([2 ** 60]) },
    { name: "half a condition", bytes: on([1, 2]).subarray(0, 60) },
    { name: "a truncated command", bytes: whole.subarray(0, 20) },
    { name: "nothing after the key", bytes: whole.subarray(0, 45) },
    {
      name: "trailing bytes after a delete",
      bytes: Buffer.concat([bytesOf({ operation: { kind: "delete" } }), value]),
    },
  ])("$name", ({ bytes }) => {
    expect(() => decodeCommand(bytes)).toThrow(ProtocolError);
  });

  const readsOrRefuses = (bytes: Uint8Array): void => {
    for (const read of [decodeWrite, decodeCommand]) {
      try {
        read(bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }
  };

  it("random bytes throw nothing but ProtocolError", async () => {
    const head = fc.constantFrom([1, 0, 1, 0, 1], [1, 1, 1, 0, 1], [2, 1, 3, 0, 1], [0x99, 2], []);
    const random = fc
      .tuple(head, fc.uint8Array({ maxLength: 90 }))
      .map((parts) => Buffer.from(parts.flatMap((p) => [...p])));
    await fc.assert(fc.property(random, readsOrRefuses), { numRuns: 2000 });
  });

  it("a command with one changed byte throws only ProtocolError, or re-encodes to the same bytes", async () => {
    await fc.assert(
      fc.property(command, natural, fc.nat({ max: 255 }), (c, position, byte) => {
        const bytes = encodeCommand(c);
        bytes[position % bytes.length] = byte;
        readsOrRefuses(bytes);
        let read: KvCommand;
        try {
          read = decodeCommand(bytes);
        } catch {
          return;
        }
        expect(encodeCommand(read)).toEqual(bytes);
      }),
      { numRuns: 2000 },
    );
  });
});
