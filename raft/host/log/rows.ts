import { decodeLegacyApplied, decodeLegacyHardState } from "#legacy";
import {
  ByteReader,
  ByteWriter,
  encode,
  FieldReader,
  type GroupId,
  groupRow,
  metaTags,
  ofWords,
  ProtocolError,
  type ReplicaId,
  writeSorted,
} from "#proto";
import type { ConfState, Entry, HardState, SnapshotMeta } from "#raft/core";
import { families, type Range } from "#storage";

/**
 * The host's row formats. Keys in the `raft` family are `[group, 8 bytes][tag][index, 8 bytes]`, so log rows
 * sort by index. The `meta` family holds replica records, applied states and incoming snapshots.
 * @module
 */
const tags = { truncated: 0, hardState: 1, entry: 2 } as const;

function raftRow(group: GroupId, tag: number, index?: number): Uint8Array {
  const row = Buffer.allocUnsafe(index === undefined ? 9 : 17);
  writeSorted(row, 0, group);
  row[8] = tag;
  if (index !== undefined) writeSorted(row, 9, index);
  return row;
}

export const truncatedRow = (group: GroupId): Uint8Array => raftRow(group, tags.truncated);
export const hardStateRow = (group: GroupId): Uint8Array => raftRow(group, tags.hardState);
export const entryRow = (group: GroupId, index: number): Uint8Array => raftRow(group, tags.entry, index);

/** All rows of a group in the `raft` family: [start, end). */
export function raftBounds(group: GroupId): { start: Uint8Array; end: Uint8Array } {
  return { start: raftRow(group, 0), end: raftRow(group, 0xff) };
}

export function indexOfEntryRow(row: Uint8Array): number {
  return Number(Buffer.from(row.buffer, row.byteOffset, row.byteLength).readBigUInt64BE(9));
}

const headBytes = 7;

/** The largest term that a log row can hold. Messages with a larger term are rejected. */
export const termMax: number = 2 ** 48 - 1;

/** `u8 kind | u48 term | data`. This is the only disk format on the hot path. */
export function entryValue(entry: Entry): Uint8Array {
  const value = Buffer.allocUnsafe(headBytes + entry.data.length);
  value[0] = entry.kind === "conf" ? 1 : 0;
  value.writeUIntBE(entry.term, 1, 6);
  value.set(entry.data, headBytes);
  return value;
}

export function readEntry(index: number, value: Uint8Array): Entry {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  return {
    index,
    term: ofWords(bytes.readUInt32BE(3), bytes.readUInt16BE(1)),
    kind: bytes[0] === 1 ? "conf" : "normal",
    data: bytes.subarray(headBytes),
  };
}

/**
 * Hard state and applied state are written with nearly every entry, so they use a fixed layout. The
 * legacy MessagePack arrays never start with this format byte. The encoded values own their memory, because
 * those of an idle group stay in memory for a long time.
 */
const fixedFormat = 1;
const writer = new ByteWriter();

/** `u8 format | u64 term | u64 vote | u64 commit` */
export function hardStateValue(s: HardState): Uint8Array {
  writer.u8(fixedFormat);
  writer.u64(s.term);
  writer.u64(s.vote);
  writer.u64(s.commit);
  return writer.takeCopy();
}

export function readHardState(value: Uint8Array): HardState {
  const r = fixedReader(value, "hard state");
  if (r === undefined) return decodeLegacyHardState(value);
  return { term: r.u64(), vote: r.u64(), commit: r.u64() };
}

/** Returns a reader positioned after the format byte, or undefined for the legacy MessagePack format. */
function fixedReader(value: Uint8Array, what: string): ByteReader | undefined {
  if (value[0] !== fixedFormat) return undefined;
  const r = new ByteReader(value, what);
  r.u8();
  return r;
}

/** The last entry that was compacted away or covered by a snapshot. */
export interface Truncated {
  readonly index: number;
  readonly term: number;
}

export function truncatedValue(t: Truncated): Uint8Array {
  return encode([t.index, t.term]);
}

export function readTruncated(value: Uint8Array): Truncated {
  const f = FieldReader.of(value, "truncated state");
  return { index: f.integer(), term: f.integer() };
}

/** The log position that the state machine's rows reflect. It is written in the same batch as those rows. */
export interface Applied {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

export const appliedRow = (group: GroupId): Uint8Array => groupRow(metaTags.hostApplied, group);

/**
 * `u8 format | u64 index | u64 term`, the four lists of the configuration as `u16 length | u64 each`,
 * `u8 autoLeave`
 */
export function appliedValue({ index, term, conf }: Applied): Uint8Array {
  writer.u8(fixedFormat);
  writer.u64(index);
  writer.u64(term);
  for (const ids of [conf.voters, conf.outgoing, conf.learners, conf.learnersNext]) {
    writer.u16(ids.length);
    for (const id of ids) writer.u64(id);
  }
  writer.u8(conf.autoLeave ? 1 : 0);
  return writer.takeCopy();
}

export function readApplied(value: Uint8Array): Applied {
  const r = fixedReader(value, "applied state");
  if (r === undefined) {
    const applied = decodeLegacyApplied(value);
    return { ...applied, conf: readConf(applied.conf) };
  }
  const index = r.u64();
  const term = r.u64();
  const ids = (): number[] => Array.from({ length: r.u16() }, () => r.u64(1));
  const lists = { voters: ids(), outgoing: ids(), learners: ids(), learnersNext: ids() };
  return { index, term, conf: { ...lists, autoLeave: r.u8() === 1 } };
}

export function confFields(c: ConfState): unknown[] {
  return [c.voters, c.outgoing, c.learners, c.learnersNext, c.autoLeave];
}

function readConf(value: unknown): ConfState {
  const f = new FieldReader(value, "configuration");
  const ids = (): number[] => f.list((id) => new FieldReader([id], "replica id").integer(1));
  return {
    voters: ids(),
    outgoing: ids(),
    learners: ids(),
    learnersNext: ids(),
    autoLeave: f.boolean(),
  };
}

export function snapshotFields(s: SnapshotMeta): unknown[] {
  return [s.index, s.term, confFields(s.conf)];
}

export function readSnapshot(value: unknown): SnapshotMeta {
  const f = new FieldReader(value, "snapshot");
  return { index: f.integer(1), term: f.integer(1), conf: readConf(f.any()) };
}

/**
 * This node's record of its replica of a group. In the state `destroyed` it is a destruction record: all
 * replicas up to `replica` are permanently removed. A destruction record is never deleted (R34).
 */
export interface ReplicaRecord {
  readonly replica: ReplicaId;
  readonly state: "live" | "destroyed";
  /** In a destruction record, the ranges that may still contain rows to delete. */
  readonly ranges?: readonly Range[];
}

export const replicaRow = (group: GroupId): Uint8Array => groupRow(metaTags.hostReplica, group);

/** How the state `destroyed` is stored. */
const storedDestroyed = "tombstone";

export function replicaValue(r: ReplicaRecord): Uint8Array {
  const state = r.state === "live" ? "live" : storedDestroyed;
  return encode([r.replica, state, r.ranges === undefined ? null : r.ranges.map(rangeFields)]);
}

export function readReplica(value: Uint8Array): ReplicaRecord {
  const f = FieldReader.of(value, "replica record");
  const replica = f.integer(1);
  const state = f.choice(["live", storedDestroyed]) === "live" ? "live" : "destroyed";
  const ranges = f.optional((r) => r.list(readRange));
  return { replica, state, ...(ranges === undefined ? {} : { ranges }) };
}

/** The row that lists the ranges which a split orphaned on this node. */
export const leftoverRow = (group: GroupId): Uint8Array => groupRow(metaTags.hostLeftover, group);

export function leftoverValue(ranges: readonly Range[]): Uint8Array {
  return encode([ranges.map(rangeFields)]);
}

export function readLeftover(value: Uint8Array): Range[] {
  return FieldReader.of(value, "leftover").list(readRange);
}

/** An index and a term identify an entry, and with it the whole log before it. */
export type EntryId = Pick<Entry, "index" | "term">;

/** The row that lists the entries of a group's latest splits (R93). */
export const splitsRow = (group: GroupId): Uint8Array => groupRow(metaTags.hostSplits, group);

export function splitsValue(splits: readonly EntryId[]): Uint8Array {
  return encode([splits.map(entryIdFields)]);
}

export function readSplits(value: Uint8Array): EntryId[] {
  return FieldReader.of(value, "splits").list(readEntryId);
}

export function entryIdFields({ index, term }: EntryId): unknown[] {
  return [index, term];
}

/** @throws ProtocolError */
export function readEntryId(value: unknown): EntryId {
  const f = new FieldReader(value, "entry id");
  return { index: f.integer(1), term: f.integer(1) };
}

export function rangeFields(range: Range): unknown[] {
  return [families.indexOf(range.family), range.start, range.end ?? null];
}

/** @throws ProtocolError */
export function readRange(value: unknown): Range {
  const f = new FieldReader(value, "range");
  const family = families[f.integer()];
  if (family === undefined) throw new ProtocolError("range: unknown family");
  const start = f.bytes().slice();
  const end = f.optional((e) => e.bytes().slice());
  return { family, start, ...(end === undefined ? {} : { end }) };
}
