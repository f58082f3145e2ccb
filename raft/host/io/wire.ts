import { ByteReader, type ByteWriter, type GroupId, ProtocolError } from "#proto";
import type { Entry, Message, MessageKind } from "#raft/core";
import { termMax } from "../log/rows.ts";

/**
 * R20, beside the core's own messages. On a heartbeat `ask`: fall asleep at this commit index. On its response
 * `differs`: the follower is not where the leader believes and stays awake.
 */
export type SleepMark = "none" | "ask" | "differs";

/** A Raft message with its group. */
export interface GroupMessage {
  readonly group: GroupId;
  readonly message: Message;
  readonly sleep: SleepMark;
}

/** Entries on their way, or their acknowledgement. */
export function isOfWrite({ kind }: Message): boolean {
  return kind === "append" || kind === "appendResponse";
}

/** Numbers are for ever. */
const kinds: readonly MessageKind[] = [
  "append",
  "appendResponse",
  "heartbeat",
  "heartbeatResponse",
  "vote",
  "voteResponse",
  "preVote",
  "preVoteResponse",
  "snapshot",
  "propose",
  "timeoutNow",
  "transferLeader",
  "readIndex",
  "readIndexResponse",
  "forgetLeader",
];
const codeOfKind: ReadonlyMap<MessageKind, number> = new Map(kinds.map((kind, i) => [kind, i]));

/**
 * What hosts send each other here. A snapshot comes only with its data, as a stream (R4); a proposal is never
 * forwarded (R24).
 */
const isSent: readonly boolean[] = kinds.map(
  (kind) => kind !== "snapshot" && kind !== "propose" && kind !== "forgetLeader",
);

/** Flags: which optional fields follow, in this order, and what is said by the flag alone. */
const has = {
  logTerm: 1,
  index: 2,
  commit: 4,
  rejectHint: 8,
  sentAtMs: 16,
  context: 32,
  entries: 64,
  reject: 128,
  transfer: 256,
  ask: 512,
  differs: 1024,
} as const;

const contextBytesMax = 255;

/** Messages of one body, and entries of one message: each costs its receiver something, however small it is (R40). */
export const messagesMax = 4096;
const entriesMax = 2 ** 14;

/**
 * Groups and replicas are counted from one. One that is met in a message may stay on disk, and no replica with a lower
 * id can come after it (R34): what no count ever reaches is not believed (R40).
 */
const idMax = 2 ** 32 - 1;

/**
 * Writes one message. All messages of a turn for one node follow one another in one body:
 * `u8 kind | u16 flags | u64 group, from, to, term | optional numbers, u64 each | u8 length, context | entries`,
 * and the entries as `u32 count | u64 first index | each u8 kind, u64 term, u32 length, data`. A time is in µs.
 */
export function writeMessage(target: ByteWriter, group: GroupId, m: Message, sleep: SleepMark): void {
  target.u8(codeOfKind.get(m.kind) ?? kinds.length);
  target.u16(flagsOf(m) | (sleep === "none" ? 0 : has[sleep]));
  target.u64(group);
  target.u64(m.from);
  target.u64(m.to);
  target.u64(m.term);
  if (m.logTerm !== undefined) target.u64(m.logTerm);
  if (m.index !== undefined) target.u64(m.index);
  if (m.commit !== undefined) target.u64(m.commit);
  if (m.rejectHint !== undefined) target.u64(m.rejectHint);
  if (m.sentAtMs !== undefined) target.u64(Math.floor(m.sentAtMs * 1000));
  if (m.context !== undefined) writeContext(target, m.context);
  if (m.entries !== undefined) writeEntries(target, m.entries);
}

function flagsOf(m: Message): number {
  return (
    (m.logTerm === undefined ? 0 : has.logTerm) |
    (m.index === undefined ? 0 : has.index) |
    (m.commit === undefined ? 0 : has.commit) |
    (m.rejectHint === undefined ? 0 : has.rejectHint) |
    (m.sentAtMs === undefined ? 0 : has.sentAtMs) |
    (m.context === undefined ? 0 : has.context) |
    (m.entries === undefined ? 0 : has.entries) |
    (m.reject === true ? has.reject : 0) |
    (m.transfer === true ? has.transfer : 0)
  );
}

function writeContext(target: ByteWriter, context: string): void {
  const length = Math.min(context.length, contextBytesMax);
  target.u8(length);
  for (let at = 0; at < length; at++) target.u8(context.charCodeAt(at));
}

function writeEntries(target: ByteWriter, entries: readonly Entry[]): void {
  target.u32(entries.length);
  target.u64(entries[0]?.index ?? 0);
  for (const { kind, term, data } of entries) {
    target.u8(kind === "conf" ? 1 : 0);
    target.u64(term);
    target.u32(data.length);
    target.bytes(data);
  }
}

/**
 * All messages of a body. Entries' data are views into one copy of it: a view into `body` itself would pin a whole
 * socket chunk for as long as the log keeps the entry.
 * @throws ProtocolError
 */
export function readMessages(body: Uint8Array): GroupMessage[] {
  const reader = new ByteReader(Buffer.from(body), "raft messages");
  const messages: GroupMessage[] = [];
  while (reader.left > 0) {
    if (messages.length === messagesMax) throw new ProtocolError("raft messages: too many");
    messages.push(readMessage(reader));
  }
  return messages;
}

function readMessage(reader: ByteReader): GroupMessage {
  const code = reader.u8();
  const kind = kinds[code];
  if (kind === undefined || isSent[code] !== true) throw new ProtocolError("raft message: unknown kind");
  const flags = reader.u16();
  const group = reader.u64(0, idMax);
  const from = reader.u64(1, idMax);
  const to = reader.u64(1, idMax);
  const term = reader.u64(0, termMax);
  // All of one shape, whatever their kind: else each look at a field of one is a search.
  const message: Message = {
    kind,
    from,
    to,
    term,
    logTerm: (flags & has.logTerm) === 0 ? undefined : reader.u64(),
    index: (flags & has.index) === 0 ? undefined : reader.u64(),
    commit: (flags & has.commit) === 0 ? undefined : reader.u64(),
    rejectHint: (flags & has.rejectHint) === 0 ? undefined : reader.u64(),
    sentAtMs: (flags & has.sentAtMs) === 0 ? undefined : reader.u64() / 1000,
    context: (flags & has.context) === 0 ? undefined : readContext(reader),
    entries: (flags & has.entries) === 0 ? undefined : readEntries(reader),
    reject: (flags & has.reject) === 0 ? undefined : true,
    transfer: (flags & has.transfer) === 0 ? undefined : true,
  };
  return { group, message, sleep: sleepOf(flags) };
}

function readContext(reader: ByteReader): string {
  const bytes = reader.bytes(reader.u8());
  return String.fromCharCode(...bytes);
}

function readEntries(reader: ByteReader): Entry[] {
  const count = reader.u32();
  if (count > entriesMax) throw new ProtocolError("raft message: too many entries");
  const first = reader.u64(0, Number.MAX_SAFE_INTEGER - count);
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const kind = reader.u8();
    if (kind > 1) throw new ProtocolError("raft message: unknown kind of entry");
    const term = reader.u64(1, termMax);
    const data = reader.bytes(reader.u32());
    entries.push({ index: first + i, term, kind: kind === 1 ? "conf" : "normal", data });
  }
  return entries;
}

function sleepOf(flags: number): SleepMark {
  if ((flags & has.ask) !== 0) return "ask";
  return (flags & has.differs) !== 0 ? "differs" : "none";
}
