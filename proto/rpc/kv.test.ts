import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ByteWriter } from "../codec/byte-writer.ts";
import { encode, ProtocolError } from "../codec/msgpack.ts";
import type { ShardDescriptor } from "../keys/shards.ts";
import { encodeValueRow } from "../keys/value-row.ts";
import { overloadMechanisms } from "../overload.ts";
import {
  appendFoundRow,
  appendReadRejection,
  appendReadRequest,
  appendWriteResponse,
  type ReadRequest,
  type ReadResponse,
  readReadRequest,
  readReadResponse,
  readWriteResponse,
  type WriteResult,
} from "./kv.ts";

const natural = fc.maxSafeNat();
const positive = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const bytes = fc.uint8Array({ maxLength: 40 });
const text = fc.string({ maxLength: 20 });
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
/** Drops undefined properties, as `exactOptionalPropertyTypes` requires. */
const compact = <T extends object>(value: T): T =>
  Object.fromEntries(Object.entries(value).filter(([, v]) => v !== undefined)) as T;

const descriptor: fc.Arbitrary<ShardDescriptor> = fc.record({
  id: natural,
  keyspace: natural,
  start: bytes,
  end: bytes,
  epoch: fc.record({ version: natural, confVersion: natural }),
  replicas: fc.array(
    fc.record({
      replicaId: positive,
      nodeId: positive,
      role: fc.constantFrom("voter", "learner", "incoming", "outgoing"),
    }),
    { maxLength: 3 },
  ),
});
const kindOnly = <K extends string>(...kinds: K[]) => fc.constantFrom(...kinds).map((kind) => ({ kind }));
const mismatch = fc.record({
  kind: fc.constant("epoch_mismatch" as const),
  current: fc.array(descriptor, { maxLength: 2 }),
});
const notLeader = fc
  .record({ kind: fc.constant("not_leader" as const), leader: optional(positive) })
  .map(compact);
const writeResult: fc.Arbitrary<WriteResult> = fc.oneof(
  fc.record({ kind: fc.constantFrom("put", "locked"), revision: natural }),
  fc.record({ kind: fc.constant("rejected"), reason: fc.constant("precondition_failed"), revision: natural }),
  fc.record({ kind: fc.constant("evaluated"), revision: natural, response: bytes, replayed: fc.boolean() }),
  fc.record({ kind: fc.constant("deleted"), deleted: fc.boolean(), revision: natural }),
  fc.record({ kind: fc.constantFrom("too_busy", "not_now", "bad_command"), detail: text }),
  kindOnly("deadline", "no_replica", "storage_full", "standby", "dropped", "unknown"),
  mismatch,
  notLeader as fc.Arbitrary<Extract<WriteResult, { kind: "not_leader" }>>,
);
const stored = fc
  .record({ revision: positive, contentType: text, expiresMs: optional(natural), value: bytes })
  .map(compact);
const milliseconds = fc.nat({ max: 2 ** 32 - 2 });
const staleness = optional(milliseconds);
const readResult = fc.oneof(
  fc.record({ kind: fc.constant("found"), stored, stalenessMs: staleness }).map(compact),
  fc.record({ kind: fc.constant("absent"), stalenessMs: staleness }).map(compact),
  fc.record({ kind: fc.constant("too_busy"), detail: text }),
  fc.record({
    kind: fc.constant("too_busy"),
    detail: text,
    rejectedBy: fc.constantFrom(...overloadMechanisms),
  }),
  kindOnly("too_stale", "no_replica", "timeout"),
  mismatch,
  notLeader,
) as fc.Arbitrary<ReadResponse["result"]>;
const readRequest = fc
  .record({
    shard: positive,
    version: natural,
    keyspace: fc.integer({ min: 1, max: 2 ** 32 - 1 }),
    key: fc.uint8Array({ minLength: 1, maxLength: 40 }),
    consistency: fc.constantFrom("linearizable", "leader", "stale"),
    timeoutMs: milliseconds,
    maxStalenessMs: staleness,
    minRevision: natural,
  })
  .map(compact) as fc.Arbitrary<ReadRequest>;

function appendReadResponse(to: ByteWriter, { clockMicros, result }: ReadResponse): void {
  if (result.kind !== "found" && result.kind !== "absent") {
    appendReadRejection(to, { clockMicros, result });
    return;
  }
  const row = result.kind === "found" ? encodeValueRow(result.stored) : undefined;
  appendFoundRow(to, { clockMicros, stalenessMs: result.stalenessMs, row });
}

/** Encodes `value` in the middle of a message, between other frames. */
function written<T>(value: T, append: (to: ByteWriter, value: T) => void): Uint8Array {
  const writer = new ByteWriter();
  append(writer, value);
  return new Uint8Array([7, 7, 7, ...writer.take(), 7, 7]);
}

describe("messages round-trip", () => {
  type Read<T> = (message: Uint8Array, start: number, end: number) => T;
  const roundTrip = <T>(value: fc.Arbitrary<T>, there: (to: ByteWriter, v: T) => void, back: Read<T>) =>
    fc.assert(
      fc.property(value, (v) => {
        const message = written(v, there);
        expect(back(message, 3, message.length - 2)).toEqual(v);
      }),
    );

  it("write responses", () =>
    roundTrip(
      fc.record({ clockMicros: natural, result: writeResult }),
      appendWriteResponse,
      readWriteResponse,
    ));
  it("read requests", () => roundTrip(readRequest, appendReadRequest, readReadRequest));
  it("read responses", () =>
    roundTrip(fc.record({ clockMicros: natural, result: readResult }), appendReadResponse, readReadResponse));
});

describe("arbitrary bytes", () => {
  const expectProtocolErrorAtMost = (data: Uint8Array): void => {
    for (const read of [readWriteResponse, readReadRequest, readReadResponse]) {
      try {
        read(data, 0, data.length);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }
  };

  it("throw nothing but ProtocolError", async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), expectProtocolErrorAtMost), {
      numRuns: 1000,
    });
  });

  it("throw only ProtocolError as values in an array", async () => {
    const value = fc.anything({ withBigInt: false, withNullPrototype: true, maxDepth: 3 });
    await fc.assert(
      fc.property(fc.array(value, { maxLength: 12 }), (values) => {
        let data: Uint8Array;
        try {
          data = encode(values);
        } catch {
          return;
        }
        expectProtocolErrorAtMost(Buffer.concat([Buffer.of(0), data]));
      }),
    );
  });

  it("throw only ProtocolError when one byte of a valid message changes", async () => {
    await fc.assert(
      fc.property(readRequest, natural, fc.nat({ max: 255 }), (request, position, byte) => {
        const data = written(request, appendReadRequest).subarray(3);
        data[position % data.length] = byte;
        expectProtocolErrorAtMost(data);
      }),
      { numRuns: 1000 },
    );
  });
});

it("a write response carries the leader's timing, once and before a result", () => {
  const timing = { queueMs: 1, snapshotMs: 2, lockMs: 3, commitMs: 4 };
  const response = { clockMicros: 9, result: { kind: "put", revision: 9 }, timing } as const;
  const to = new ByteWriter();
  appendWriteResponse(to, response);
  const bytes = to.take();
  expect(readWriteResponse(bytes, 0, bytes.length)).toEqual(response);
  const twice = Buffer.concat([bytes.subarray(0, 17), bytes]);
  for (const bad of [bytes.subarray(0, 17), twice])
    expect(() => readWriteResponse(bad, 0, bad.length)).toThrow(ProtocolError);
});
