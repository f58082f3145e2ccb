import { describe, expect, it } from "vitest";
import * as proto from "../mod.ts";
import { ByteWriter, type Codec, decode, encode, noBytes, ProtocolError } from "../mod.ts";
import type { ServedCodec } from "./served.ts";

/** @param cases - each message, and its bytes as release 0.10.0 sends them, in base64 */
function pin<T>(name: string, codec: Codec<T>, cases: readonly (readonly [NoInfer<T>, string])[]): void {
  describe(name, () => {
    it.each(cases)("keeps its bytes (R58): case %#", (message, base64) => {
      const bytes = Buffer.from(base64, "base64");
      expect(Buffer.from(codec.encode(message))).toEqual(bytes);
      expect(codec.decode(bytes)).toStrictEqual(message);
      const absent = [null, null, null];
      const extended = [...(decode(bytes) as unknown[]), ...absent, "of a later release"];
      expect(codec.decode(encode(extended))).toStrictEqual(message);
    });

    it.each(cases)("rejects a field of another type (R40): case %#", (message) => {
      const fields = decode(codec.encode(message)) as unknown[];
      expect(() => codec.decode(encode([]))).toThrow(ProtocolError);
      // The body of an admin response may be any value.
      const typed = [...fields.keys()].filter((at) => fields[0] !== "ok" || at !== 2);
      for (const at of typed) expect(() => codec.decode(encode(fields.with(at, 0.5)))).toThrow(ProtocolError);
    });
  });
}

/** The codec of the record that follows the first byte of a shard's response. */
function served<T>(append: ServedCodec<T>["append"], read: ServedCodec<T>["read"]): Codec<T> {
  return {
    encode: (response) => {
      const writer = new ByteWriter();
      append(writer, response);
      const bytes = writer.take();
      expect(bytes[0]).toBe(1);
      return bytes.subarray(1);
    },
    decode: (bytes) => read(Uint8Array.of(1, ...bytes), 0, 1 + bytes.length) as T,
  };
}

const key = Uint8Array.of(7);
const name = "0".repeat(32);
const target = { shard: 1, version: 2, keyspace: 3 };
const label = { cluster: "c", id: "i", backupOf: "t", owner: "o" };
const shard = {
  id: 1,
  keyspace: 2,
  start: noBytes,
  end: key,
  epoch: { version: 3, confVersion: 4 },
  replicas: [],
};
const table = {
  clusterId: "c",
  version: { term: 1, sequence: 2 },
  placementMembers: [3],
  nodes: [{ id: 3, name: "n", http: "h" }],
  keyspaces: [{ id: 2, name: "k", partition: "range", slots: 0, replicas: 3 }],
  routes: [{ shard }],
} as const;
const audit = {
  key: "k",
  version: 1,
  type: "admin",
  atMicros: 2,
  by: "b",
  address: "a",
  server: "s",
  protocol: "p",
  operation: "o",
  target: "t",
  outcome: "ok",
} as const;
const versions = {
  ...target,
  consistency: "linearizable",
  minRevision: 0,
  timeoutMs: 4,
  from: { key },
  end: noBytes,
  order: "key",
  rows: "none",
  limit: 5,
} as const;

pin("AdminRequest", proto.adminRequestCodec, [
  [{ operation: "o", parameters: { a: 1 } }, "kqFvgaFhAQ=="],
  [{ operation: "o", parameters: {}, audit: [audit] }, "k6FvgMQekZ6hawGlYWRtaW4CoWKhYaFzoXChb6F0om9rwMDA"],
]);

pin("AdminResponse", proto.adminResponseCodec, [
  [{ kind: "ok", status: 200, body: { a: 1 } }, "lKJva8zIgaFhAcI="],
  [{ kind: "ok", status: 200, body: null, replayed: true }, "lKJva8zIwMM="],
  [{ kind: "error", code: "too_busy", detail: "d" }, "lKVlcnJvcqh0b29fYnVzeaFkwA=="],
  [{ kind: "error", code: "too_busy", detail: "d", extra: { a: 1 } }, "lKVlcnJvcqh0b29fYnVzeaFkgaFhAQ=="],
  [{ kind: "not_leader" }, "kqpub3RfbGVhZGVywA=="],
  [{ kind: "not_leader", leader: 1 }, "kqpub3RfbGVhZGVyAQ=="],
  [{ kind: "pending", detail: "d" }, "k6dwZW5kaW5noWTC"],
  [{ kind: "pending", detail: "d", hasMadeChange: true }, "k6dwZW5kaW5noWTD"],
]);

pin("CutRequest", proto.cutRequestCodec, [
  [{ ...target, key, step: { kind: "probe", shards: 4 } }, "lgECA8QBB6Vwcm9iZQQ="],
  [{ ...target, key, step: { kind: "probe", shards: 4, owner: "o" } }, "mAECA8QBB6Vwcm9iZQTAoW8="],
  [{ ...target, key, step: { kind: "drain", barrier: "b", shards: 4 } }, "lwECA8QBB6VkcmFpbqFiBA=="],
  [{ ...target, key, step: { kind: "hold", barrier: "b", backupOf: "t" } }, "lwECA8QBB6Rob2xkoWKhdA=="],
  [
    {
      ...target,
      key,
      step: { kind: "release", barrier: "b", heldMicros: 4, cuts: [{ name, ttlMs: 5, label }] },
    },
    "mAECA8QBB6dyZWxlYXNloWIEkZbZIDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwBaFjoWmhdKFv",
  ],
  [{ ...target, key, step: { kind: "cancel", barrier: "b" } }, "lgECA8QBB6ZjYW5jZWyhYg=="],
  [
    { ...target, key, step: { kind: "renew", cut: { name, ttlMs: 5 } } },
    "lgECA8QBB6VyZW5ld5LZIDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwBQ==",
  ],
  [
    { ...target, key, step: { kind: "close", names: [name] } },
    "lgECA8QBB6VjbG9zZZHZIDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAw",
  ],
  [{ ...target, key, step: { kind: "list" } }, "lQECA8QBB6RsaXN0"],
]);

pin("CutResponse", served(proto.appendCutResponse, proto.readCutResponse), [
  [
    { clockMicros: 1, end: key, result: { kind: "probed", waitMs: 2, stepMs: 3, open: 4, openMax: 5 } },
    "lwHEAQemcHJvYmVkAgMEBQ==",
  ],
  [
    { clockMicros: 1, end: key, result: { kind: "held", heldMicros: 2, open: 3, openMax: 4 } },
    "lgHEAQekaGVsZAIDBA==",
  ],
  [
    {
      clockMicros: 1,
      end: key,
      result: { kind: "listed", cuts: [{ name: "n", id: "i", micros: 2, expiresMs: 3, savedBytes: 4 }] },
    },
    "lAHEAQembGlzdGVkkZWhbqFpAgME",
  ],
  [{ clockMicros: 1, end: key, result: { kind: "done" } }, "kwHEAQekZG9uZQ=="],
  [{ clockMicros: 1, end: key, result: { kind: "void", reason: "r" } }, "lAHEAQekdm9pZKFy"],
]);

pin("OpenedDump", served(proto.appendOpenedDump, proto.readOpenedDump), [
  [{ clockMicros: 1, view: 2, end: key }, "kwECxAEH"],
]);

pin("DumpPageRequest", proto.dumpPageRequestCodec, [
  [{ view: 1 }, "kgHA"],
  [{ view: 1, page: 0 }, "kgEA"],
]);

pin("MonitorRequest", proto.monitorRequestCodec, [
  [{ kind: "activity", afterMs: 1 }, "kqhhY3Rpdml0eQE="],
  [{ kind: "top" }, "kaN0b3A="],
  [{ kind: "view" }, "kaR2aWV3"],
]);

pin("NodeView", proto.nodeViewCodec, [
  [
    { node: "n", peers: [{ name: "p", up: true }], replicas: 1, leaders: 2, shardsWithoutQuorum: [3] },
    "lqFukZOhcMPAwAECkQM=",
  ],
  [
    {
      node: "n",
      peers: [{ name: "p", up: false, heardAt: "t" }],
      placementHasQuorum: false,
      replicas: 1,
      leaders: 2,
      shardsWithoutQuorum: [],
    },
    "lqFukZOhcMKhdMIBApA=",
  ],
]);

pin("PurgeResponse", served(proto.appendPurgeResponse, proto.readPurgeResponse), [
  [{ clockMicros: 1 }, "kgHA"],
  [{ clockMicros: 1, rest: key }, "kgHEAQc="],
]);

pin("RateDemands", proto.rateDemandsCodec, [
  [{ demands: [{ principal: "p", requests: 1, bytes: 2 }] }, "kZGToXABAg=="],
]);

pin("RateParts", proto.ratePartsCodec, [[{ parts: [{ requests: 1, bytes: 2, processes: 3 }] }, "kZGTAQID"]]);

pin("ReservationRequest", proto.reservationRequestCodec, [
  [
    { id: "i", keys: ["k"], ttlMs: 1, owner: "o", ageMs: 2, waitMs: 3, isExclusive: true },
    "l6FpkaFrAaFvAgPD",
  ],
]);

pin("Exclusion", proto.exclusionCodec, [[{ id: "i", keys: ["k"], ttlMs: 1 }, "k6FpkaFrAQ=="]]);

pin("RouteTable", proto.routeTableCodec, [
  [table, "mKFjAQKRA8CRkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQwA=="],
  [
    { ...table, placementLeader: 3, routes: [{ shard, leader: 3 }], isStandby: true },
    "maFjAQKRAwORkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQA8M=",
  ],
  [{ ...table, isClosed: true }, "mqFjAQKRA8CRkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQwMLD"],
]);

pin("RouteDelta", proto.routeDeltaCodec, [
  [
    { base: { term: 5, sequence: 6 }, table, removedShards: [7] },
    "lAUGmKFjAQKRA8CRkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQwJEH",
  ],
]);

pin("RouteRequest", proto.routeRequestCodec, [
  [{ known: { term: 1, sequence: 2 }, from: { keyspace: 3, key } }, "kwECkgPEAQc="],
]);

pin("RoutePage", proto.routePageCodec, [
  [{ table }, "mKFjAQKRA8CRkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQwA=="],
  [
    { table, next: { keyspace: 5, key } },
    "m6FjAQKRA8CRkwOhbqFokZYCoWulcmFuZ2UAA8KRkpcBAsQAxAEHAwSQwMLCkgXEAQc=",
  ],
]);

pin("VersionsRequest", { encode: proto.encodeVersionsRequest, decode: proto.decodeVersionsRequest }, [
  [versions, "3AAQAQIDBMCSxAEHwMQAwMCja2V5wMDAwKRub25lBQ=="],
  [
    {
      ...versions,
      past: { micros: 6, isReached: true },
      from: { key, micros: 7 },
      keys: { start: noBytes, end: key },
      afterKey: key,
      sinceMicros: 8,
      by: "b",
      action: "a",
      kinds: ["touch"],
    },
    "3AAQAQIDBJIGw5LEAQcHxACSxADEAQfEAQeja2V5CKFioWGRpXRvdWNopG5vbmUF",
  ],
]);

it("a slice of versions keeps its bytes, and its rows are decoded", () => {
  const pinned = Buffer.from("AZYBkZfEAQcCo3B1dAOToWKhYQTAxAwBQAgAAAAAAAABdAeSxAEHBcMGwg==", "base64");
  const stored = { revision: 3, contentType: "t", value: key };
  const change = { key, micros: 2, kind: "put", revision: 3, by: "b", action: "a", extent: 4 } as const;
  const bounds = { rest: { key, micros: 5 }, isTruncated: true, earliestMicros: 6, isNearLimit: false };
  const responseOf = <Row>(after: Row) => ({
    clockMicros: 1,
    result: { kind: "versions" as const, versions: [{ ...change, previous: undefined, after }], ...bounds },
  });
  const writer = new ByteWriter();
  proto.appendVersionsSlice(writer, responseOf(proto.encodeValueRow(stored)));
  expect(Buffer.from(writer.take())).toEqual(pinned);
  expect(proto.readVersionsResponse(pinned, 0, pinned.length)).toEqual(responseOf(stored));
});
