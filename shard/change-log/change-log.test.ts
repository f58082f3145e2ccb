import { beforeEach, expect, it } from "vitest";
import { type ChangesRequest, dataKey, encodeValueRow, type GroupId, type KeyRange, noBytes } from "#proto";
import { InvariantError, VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { ShardStateMachine } from "../apply/state-machine.ts";
import { readAdopted, readChanges } from "../changes/reader.ts";
import { writeRows } from "../testing/replica-fixture.ts";
import { ChangeLog } from "./change-log.ts";
import { childRetention, extended, mergedRetention, revisionAt } from "./retention.ts";

const all: KeyRange = { start: noBytes, end: noBytes };
const ranges = { source: all, merged: all };
const limits = { keepMs: 1_000, keepBytes: 2 ** 26 };
const request: ChangesRequest = {
  ...all,
  shard: 1,
  log: 1,
  version: 1,
  keyspace: 1,
  values: false,
  floor: false,
  waitMs: 0,
  maxBytes: 2 ** 20,
};

let engine: Engine;

beforeEach(() => {
  engine = openMemory(new MemoryDisk());
});

/** A history that is retained after revision 1. */
function watched(group: GroupId): ChangeLog {
  const changeLog = new ChangeLog(group, engine);
  writeRows(engine, (tx) => changeLog.keep(limits, all, 1, tx));
  return changeLog;
}

/** Records one put of `bytes` for each revision, in one turn. */
function write(changeLog: ChangeLog, revisions: readonly number[], bytes: number): void {
  const value = Buffer.alloc(bytes);
  for (const revision of revisions)
    changeLog.put(dataKey(1, Buffer.from("a")), encodeValueRow({ revision, contentType: "", value }));
  writeRows(engine, (tx) => changeLog.checkpoint(Math.max(...revisions), tx));
}

function read({ retention, chunks, purges }: ChangeLog, after: number, clockMicros: number): unknown {
  if (retention === undefined) throw new Error("the history is not retained");
  return readChanges(
    { retention, chunks, purges, clockMicros, resolvedMicros: clockMicros },
    request,
    after,
    clockMicros,
  );
}

it("R13: a large turn is stored in several chunks, and a response reads a limited number of bytes", () => {
  const changeLog = watched(1);
  write(changeLog, [2, 3, 4], 2 ** 19);
  expect([...changeLog.chunks.after(1)].map(({ from }) => from)).toEqual([1, 3]);
  expect(read(changeLog, 1, 4)).toMatchObject({
    changes: [{ revision: 2 }, { revision: 3 }],
    upTo: 3,
    more: true,
  });
  expect(read(changeLog, 3, 4)).toMatchObject({ changes: [{ revision: 4 }], upTo: 4, more: false });
});

it("R13: keys count for the size of a chunk, because a range delete logs no values", () => {
  const changeLog = watched(1);
  const row = dataKey(1, Buffer.alloc(1_024));
  for (let revision = 2; revision < 2_500; revision++) changeLog.recordRemoval("delete", row, revision);
  writeRows(engine, (tx) => changeLog.checkpoint(2_500, tx));
  expect([...changeLog.chunks.after(1)].length).toBe(3);
});

it("R27: chunks that are no longer among the recent ones are still read", () => {
  const changeLog = watched(1);
  for (let revision = 2; revision < 1_030; revision++) write(changeLog, [revision], 1_024);
  expect([...changeLog.chunks.after(1)]).toHaveLength(1_028);
  expect([...changeLog.chunks.after(1_000)]).toHaveLength(29);
});

it("R25: changes that are out of revision order stop the node", () => {
  expect(() => write(watched(1), [3, 2], 1)).toThrow(InvariantError);
});

it("R27: an adopted log is compacted if its shard was not watched, or if its changes are too old", () => {
  const [target, source] = [watched(1), watched(3)];
  write(source, [2], 1);
  writeRows(engine, (tx) => {
    target.merge(new ChangeLog(2, engine), 2, ranges, 3, tx);
    target.merge(source, 2, ranges, 4, tx);
  });
  const shard = new ShardStateMachine({ group: 1, replica: 1, engine, clock: new VirtualClock() });
  shard.changeLog.load(4);
  const readAt = (group: GroupId, nowMicros: number): string | undefined => {
    const log = shard.changeLog.adopted.find(group);
    return log && readAdopted(shard, log, { ...request, after: { revision: 1 } }, nowMicros).kind;
  };
  expect([readAt(2, 4), readAt(3, 4), readAt(3, 10 ** 7)]).toEqual(["compacted", "changes", "compacted"]);
});

it("R27: a target that was not watched retains its history from the merge of a watched source", () => {
  const [target, source] = [new ChangeLog(1, engine), watched(2)];
  writeRows(engine, (tx) => target.merge(source, 5, ranges, 6, tx));
  expect(target.retention).toMatchObject({ spans: [{ from: 6 }], joined: [{ group: 2, last: 5, at: 6 }] });
});

it("a shard adopts at most 256 logs", () => {
  const target = watched(1);
  writeRows(engine, (tx) => {
    for (let id = 2; id <= 258; id++) target.merge(new ChangeLog(id, engine), id, ranges, id, tx);
    target.checkpoint(258, tx);
  });
  expect([2, 3].map((id) => target.adopted.find(id)?.group)).toEqual([undefined, 3]);
});

it.each([
  { from: "the parent, after the split", of: 1, revision: 15, place: 10 },
  { from: "a merged shard, at its end", of: 3, revision: 20, place: 30 },
  { from: "a merged shard, before its end", of: 3, revision: 19, place: undefined },
  { from: "an unrelated shard", of: 4, revision: 40, place: undefined },
])("R27: a position from $from continues at $place", ({ of, revision, place }) => {
  const parent = extended(undefined, limits, all, 1);
  const source = { group: 3, retention: parent, last: 20 };
  const retention = mergedRetention(childRetention(parent, 1, all, 10), source, all, 30);
  expect(revisionAt(retention ?? expect.unreachable(), 2, { revision, of })).toBe(place);
});
