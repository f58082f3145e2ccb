import { expect, it } from "vitest";
import { decode, ProtocolError } from "../codec/msgpack.ts";
import type { ShardDescriptor } from "../keys/shards.ts";
import {
  type ChangesRequest,
  type ChangesResult,
  changesRequestCodec,
  decodeChangesResult,
  encodeChangesResult,
} from "./changes.ts";

const key = Uint8Array.of(0, 1, 97);
const whole: ChangesRequest = {
  shard: 7,
  log: 7,
  version: 2,
  keyspace: 1,
  start: key,
  end: new Uint8Array(0),
  values: true,
  floor: false,
  waitMs: 5_000,
  maxBytes: 1_000,
};

it.each<ChangesRequest>([
  whole,
  { ...whole, after: { revision: 5 }, until: 9 },
  { ...whole, after: { revision: 5, of: 3 }, floor: true },
  { ...whole, log: 3, resolvedMicros: 0 },
  { ...whole, floorMicros: 9 },
  { ...whole, filter: { offset: 2, lengths: [0, 5], bits: Uint8Array.of(1, 2) } },
])("a changes request round-trips", (request) => {
  expect(changesRequestCodec.decode(changesRequestCodec.encode(request))).toEqual(request);
});

const shard: ShardDescriptor = {
  id: 7,
  keyspace: 1,
  start: key,
  end: new Uint8Array(0),
  epoch: { version: 3, confVersion: 1 },
  replicas: [{ replicaId: 1, nodeId: 1, role: "voter" }],
};

it.each<ChangesResult>([
  { kind: "changes", changes: [], upTo: 4, more: false },
  {
    kind: "changes",
    changes: [
      { kind: "put", key, revision: 5, value: Uint8Array.of(1) },
      { kind: "put", key, revision: 5, value: key, contentType: "a/b" },
      { kind: "put", key, revision: 5, value: key, contentType: "", expiresMs: 7 },
      { kind: "put", key, revision: 6 },
      { kind: "delete", key, revision: 7 },
      { kind: "expire", key, revision: 8 },
    ],
    upTo: 8,
    more: true,
    shard,
  },
  {
    kind: "changes",
    changes: [
      { kind: "delete", key, revision: 5, commit: { timeMicros: 4, id: "a" } },
      { kind: "put", key, revision: 6, commit: { timeMicros: 6, id: "b" }, keptRevision: 2, expiresMs: 7 },
      { kind: "put", key, revision: 7, commit: { timeMicros: 7, id: "c" }, lease: "l", outlivesLease: true },
    ],
    upTo: 8,
    more: false,
    resolvedMicros: 3,
  },
  { kind: "before", group: 3, at: 9 },
  { kind: "epoch_mismatch", current: [shard] },
  { kind: "compacted", since: 9 },
  { kind: "not_now", detail: "why" },
  { kind: "not_now", detail: "why", leader: 2 },
  { kind: "no_replica" },
])("a response round-trips: $kind", (result) => {
  expect(decodeChangesResult(encodeChangesResult(result))).toEqual(result);
});

it("R58: the fields have the positions of release 0.10.0", () => {
  const request = { ...whole, after: { revision: 5 }, floorMicros: 9 };
  const head = [7, 2, 1, key, whole.end, [5, null], null, true, false, 5_000, 1_000, 7];
  expect(decode(changesRequestCodec.encode(request))).toEqual([...head, null, 9]);
  expect(decode(changesRequestCodec.encode({ ...whole, after: request.after }))).toEqual(head);
  const changes = [{ kind: "delete", key, revision: 3 }] as const;
  const results: [ChangesResult, unknown[]][] = [
    [{ kind: "changes", changes, upTo: 4, more: true }, [[[2, key, 3, null]], 4, true, null]],
    [{ kind: "changes", changes: [], upTo: 4, more: false, resolvedMicros: 2 }, [[], 4, false, null, 2]],
    [{ kind: "before", group: 3, at: 9 }, [3, 9]],
    [{ kind: "merged", group: 3, at: 9, start: key, end: whole.end }, [3, 9, key, whole.end]],
    [{ kind: "no_log", version: 2 }, [2]],
    [{ kind: "epoch_mismatch", current: [shard] }, [[[7, 1, key, whole.end, 3, 1, [[1, 1, "voter"]]]]]],
    [{ kind: "compacted", since: 9 }, [9]],
    [{ kind: "not_now", detail: "why" }, ["why", null]],
    [{ kind: "no_replica" }, []],
  ];
  for (const [result, fields] of results)
    expect(decode(encodeChangesResult(result))).toEqual([result.kind, ...fields]);
});

it("R40: a malformed message is rejected with its name in the error", () => {
  expect(() => changesRequestCodec.decode(Uint8Array.of(0x90))).toThrow(ProtocolError);
  expect(() => decodeChangesResult(Uint8Array.of(0x91, 1))).toThrow(ProtocolError);
});

it.each<ChangesResult>([
  {
    kind: "changes",
    changes: [6, 5].map((revision) => ({ kind: "put", key, revision })),
    upTo: 6,
    more: false,
  },
  { kind: "merged", group: 3, at: 9, start: Uint8Array.of(2), end: Uint8Array.of(1) },
])("R27: a response that would break a cursor's order is rejected: $kind", (result) => {
  expect(() => decodeChangesResult(encodeChangesResult(result))).toThrow(ProtocolError);
});
