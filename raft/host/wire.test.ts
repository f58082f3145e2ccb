import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ByteWriter, decode, encode, type GroupId, ProtocolError } from "#proto";
import { entryBytes, type Message } from "#raft/core";
import { families, PackedRows } from "#storage";
import { defaultLimits } from "./config.ts";
import { type QuiesceFlag, readMessages, writeMessage } from "./io/wire.ts";
import { heartbeatCodec } from "./liveness/heartbeat-payload.ts";
import {
  readApplied,
  readEntry,
  readHardState,
  readReplica,
  readTruncated,
  replicaValue,
} from "./log/rows.ts";
import { type BulkMessage, bulkCodec, decodeBlock } from "./snapshots/wire.ts";

const id = fc.integer({ min: 1, max: 2 ** 32 - 1 });
const count = fc.nat({ max: 2 ** 40 });
const bytes = fc.uint8Array({ maxLength: 40 });
const confState = fc.constantFrom(
  { voters: [1, 2, 3], outgoing: [], learners: [4], learnersNext: [], autoLeave: false },
  { voters: [1, 2, 4], outgoing: [1, 2, 3], learners: [], learnersNext: [3], autoLeave: true },
);

const entries = fc
  .tuple(
    count,
    fc.array(fc.record({ term: id, kind: fc.constantFrom("normal", "conf"), data: bytes }), { maxLength: 4 }),
  )
  .map(([index, list]) => list.map((entry, i) => ({ index: index + i, ...entry })));

const message = fc.record(
  {
    kind: fc.constantFrom("append", "appendResponse", "heartbeat", "vote", "preVoteResponse", "readIndex"),
    from: id,
    to: id,
    term: count,
    logTerm: count,
    index: count,
    entries,
    commit: count,
    reject: fc.constant(true),
    rejectHint: count,
    context: fc.string({ unit: "grapheme-ascii", maxLength: 60 }),
    transfer: fc.constant(true),
    sentAtMs: count,
  },
  { requiredKeys: ["kind", "from", "to", "term"] },
) as fc.Arbitrary<Message>;

const quiesce = fc.constantFrom("none", "ask", "differs");

function bodyOf(...messages: readonly (readonly [GroupId, Message, QuiesceFlag])[]): Uint8Array {
  const body = new ByteWriter();
  for (const [group, m, quiesce] of messages) writeMessage(body, group, m, quiesce);
  return body.take();
}

/** Asserts that a decoder returns a value or throws ProtocolError, and never another error. */
function isTotal(decode: (bytes: Uint8Array) => unknown, input: Uint8Array): void {
  try {
    decode(input);
  } catch (error) {
    expect(error).toBeInstanceOf(ProtocolError);
  }
}

describe("raft messages", () => {
  it("round-trip", async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(id, message, quiesce), { maxLength: 5 }), (list) => {
        const body = bodyOf(...list);
        const plain = list.map(([group, m, quiesce]) => ({ group, message: withoutEmpty(m), quiesce }));
        expect(readMessages(body).map((got) => ({ ...got, message: withoutEmpty(got.message) }))).toEqual(
          plain,
        );
      }),
    );
  });

  it.each(["snapshot", "propose", "forgetLeader"] as const)(
    "of kind %s are rejected on this channel (R4, R24)",
    (kind) => {
      const body = bodyOf([1, { kind, from: 1, to: 2, term: 3 }, "none"]);
      expect(() => readMessages(body)).toThrow(ProtocolError);
    },
  );

  it("with too many entries are rejected, however small the entries are (R40)", () => {
    const empty = { index: 0, term: 1, kind: "normal", data: new Uint8Array(0) } as const;
    const mostEntries = Math.floor(defaultLimits.maxEntriesBytesPerMessage / entryBytes(empty));
    const bodyWith = (count: number): Uint8Array => {
      const entries = Array.from({ length: count }, (_, i) => ({ ...empty, index: 1 + i }));
      return bodyOf([1, { kind: "append", from: 1, to: 2, term: 3, entries }, "none"]);
    };
    expect(readMessages(bodyWith(mostEntries))).toHaveLength(1);
    expect(() => readMessages(bodyWith(mostEntries + 1))).toThrow(ProtocolError);
  });

  it("with a term that no log row can hold are rejected", () => {
    const body = bodyOf([1, { kind: "vote", from: 1, to: 2, term: 2 ** 48 }, "none"]);
    expect(() => readMessages(body)).toThrow(ProtocolError);
  });
});

/** Makes a message comparable by converting its entries' data to hex. */
function withoutEmpty(m: Message): unknown {
  const data = m.entries?.map((e) => ({ ...e, data: Buffer.from(e.data).toString("hex") }));
  return { ...m, entries: data };
}

describe("bulk messages", () => {
  const range = fc.record({ family: fc.constantFrom("data", "meta"), start: bytes, end: bytes });
  const end = fc
    .tuple(count, fc.nat(), id, id, confState, fc.array(range, { maxLength: 3 }))
    .map(([chunks, checksum, term, index, conf, ranges]) => ({
      chunks,
      checksum,
      term,
      meta: { index, term, conf },
      ranges,
    }));
  const head = {
    kind: fc.constant("chunk"),
    id: fc.string(),
    group: count,
    from: id,
    to: id,
    sequence: count,
  };
  const bulk = fc.oneof(
    fc.record({ ...head, body: bytes }),
    fc.record({ ...head, end }),
    fc.record({ kind: fc.constant("ack"), id: fc.string(), sequence: count }),
    fc.record({ kind: fc.constant("done"), id: fc.string() }),
    fc.record({ kind: fc.constant("refused"), id: fc.string(), reason: fc.string() }),
  ) as fc.Arbitrary<BulkMessage>;

  it("round-trip", async () => {
    await fc.assert(
      fc.property(bulk, (m) => {
        // Compare as JSON, because some of the equal byte arrays are views of larger buffers.
        expect(JSON.stringify(bulkCodec.decode(bulkCodec.encode(m)))).toBe(JSON.stringify(m));
      }),
    );
  });

  it("have the positions of every release (R58)", () => {
    const body = Uint8Array.of(9);
    const chunk = { kind: "chunk", id: "b:1", group: 4, from: 1, to: 2, sequence: 3, body } as const;
    const first = { ...chunk, ranges: [{ family: "data", start: body }], takenOver: [5] } as const;
    const fieldsOf = (message: BulkMessage): unknown => decode(bulkCodec.encode(message));
    const fields = ["chunk", "b:1", 4, 1, 2, 3, body, null];
    expect(fieldsOf(chunk)).toEqual([...fields, null]);
    expect(fieldsOf(first)).toEqual([...fields, [[families.indexOf("data"), body, null]], [5]]);
    expect(fieldsOf({ kind: "ack", id: "b:1", sequence: 3 })).toEqual(["ack", "b:1", 3]);
    expect(fieldsOf({ kind: "refused", id: "b:1", reason: "why" })).toEqual(["refused", "b:1", "why"]);
  });

  it("with an invalid configuration are rejected before it can be installed", () => {
    const meta = {
      index: 5,
      term: 1,
      conf: { voters: [2, 1], outgoing: [], learners: [], learnersNext: [], autoLeave: false },
    };
    const m: BulkMessage = {
      kind: "chunk",
      id: "b:1",
      group: 1,
      from: 1,
      to: 2,
      sequence: 0,
      end: { chunks: 0, checksum: 0, term: 1, meta, ranges: [] },
    };
    expect(() => bulkCodec.decode(bulkCodec.encode(m))).toThrow(ProtocolError);
  });
});

describe("arbitrary bytes", () => {
  const decoders = {
    readMessages,
    decodeBulk: bulkCodec.decode,
    decodeBlock,
    decodeHeartbeat: heartbeatCodec.decode,
    readHardState,
    readApplied,
    readTruncated,
    readReplica,
  };
  const shaped = fc.anything({ maxDepth: 4, withNullPrototype: false }).map((value) => {
    try {
      return encode(value);
    } catch {
      return new Uint8Array(0);
    }
  });
  it.each(Object.entries(decoders))("%s returns a value or throws ProtocolError", async (_name, decode) => {
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 60 }), shaped), (input) => isTotal(decode, input)),
    );
  });

  it("a message with one corrupt byte decodes or throws ProtocolError", async () => {
    await fc.assert(
      fc.property(message, fc.nat(), fc.nat(255), (m, at, byte) => {
        const body = Buffer.from(bodyOf([1, m, "none"]));
        body[at % body.length] = byte;
        isTotal(readMessages, body);
      }),
    );
  });
});

it("R141: a heartbeat has the positions of every release, and needs only the first three", () => {
  const first = { wallMicros: 1, sinceSyncMs: 2, draining: true };
  const disk = { ailment: "low_space", syncMs: 3, cold: false, writeBytesPerS: 4 } as const;
  const heartbeat = { ...first, ...disk, retainedLogs: [{ group: 5, index: 6 }] };
  const fields = [1, 2, true, "low_space", 3, false, 4, [[5, 6]], null, null, null, null, null, null];
  expect(decode(heartbeatCodec.encode(heartbeat))).toEqual(fields);
  expect(heartbeatCodec.decode(encode(fields.slice(0, 3)))).toEqual(first);
});

describe("rows and heartbeats", () => {
  it("round-trip", () => {
    const beat = { wallMicros: 1_700_000_000_000_000, sinceSyncMs: 1.5, draining: true };
    expect(heartbeatCodec.decode(heartbeatCodec.encode(beat))).toEqual(beat);
    expect(readEntry(5, new Uint8Array([1, 0, 0, 0, 0, 1, 2, 9]))).toMatchObject({
      index: 5,
      term: 258,
      kind: "conf",
    });
    const ranges = [{ family: "data", start: new Uint8Array([1]) } as const];
    const record = { replica: 3, state: "destroyed", ranges } as const;
    expect(readReplica(replicaValue(record))).toEqual(record);
    const block = { family: "data", rows: [new Uint8Array([1]), new Uint8Array([2])] } as const;
    expect(decodeBlock(PackedRows.of(block).block)).toEqual(block);
  });

  it("a destruction record has the bytes that the releases stored (R34)", () => {
    const stored = encode([3, "tombstone", null]);
    expect(replicaValue({ replica: 3, state: "destroyed" })).toEqual(stored);
    expect(readReplica(stored)).toEqual({ replica: 3, state: "destroyed" });
  });
});
