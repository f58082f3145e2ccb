import { ByteReader, type ByteWriter, type GroupId, ProtocolError } from "#proto";
import type { Entry, Message, MessageKind } from "#raft/core";
import { termMax } from "../log/rows.ts";

/**
 * The quiesce protocol, carried on the core's messages (R20). `ask`, on a heartbeat, requests that the
 * follower quiesce at this commit index. `differs`, on the response, means that the follower's state differs
 * and it stays active. `stays`, on a ReadIndex request, means that the follower stays quiesced, so its leader
 * may too.
 */
export type QuiesceFlag = "none" | "ask" | "differs" | "stays";

/** A Raft message with its group. */
export interface GroupMessage {
  readonly group: GroupId;
  readonly message: Message;
  readonly quiesce: QuiesceFlag;
}

/** The position in this list is the wire code, so the order must never change. */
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
 * Whether each kind is valid on this channel. Snapshots are streamed with their data (R4), and proposals are
 * never forwarded (R24).
 */
const isSent: readonly boolean[] = kinds.map(
  (kind) => kind !== "snapshot" && kind !== "propose" && kind !== "forgetLeader",
);

/**
 * Flag bits. Those up to `entries` mark the optional fields that follow, in this order; the rest are
 * booleans.
 */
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
  stays: 2048,
} as const;

const contextBytesMax = 255;

/** Limits on messages per body and entries per message. Even a small one costs the receiver time (R40). */
export const messagesMax = 4096;
const entriesMax = 2 ** 14;

/**
 * Group and replica ids are sequential, so a larger id is invalid (R40). An id from a message may be
 * persisted, and would then block every replica with a lower id (R34).
 */
const idMax = 2 ** 32 - 1;

/**
 * Appends one message to a body, which holds all messages of a turn for one node. Times are in µs. The layout
 * is `u8 kind | u16 flags | u64 group, from, to, term | optional numbers, u64 each | u8 length, context`,
 * followed by the entries as `u32 count | u64 first index | each u8 kind, u64 term, u32 length, data`.
 */
export function writeMessage(target: ByteWriter, group: GroupId, m: Message, quiesce: QuiesceFlag): void {
  target.u8(codeOfKind.get(m.kind) ?? kinds.length);
  target.u16(flagsOf(m) | (quiesce === "none" ? 0 : has[quiesce]));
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
 * Decodes all messages of a body. Entry data pins its buffer for as long as the log caches the entry, so a
 * body that is a small part of a socket chunk is copied first.
 * @throws ProtocolError
 */
export function readMessages(body: Uint8Array): GroupMessage[] {
  const isMostOfBuffer = body.length > 0.8 * body.buffer.byteLength;
  const reader = new ByteReader(isMostOfBuffer ? body : Buffer.from(body), "raft messages");
  const messages: GroupMessage[] = [];
  while (reader.remaining > 0) {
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
  // Give every kind the same object shape, so that property accesses stay monomorphic.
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
  return { group, message, quiesce: quiesceFlagOf(flags) };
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
    if (kind > 1) throw new ProtocolError("raft message: unknown entry kind");
    const term = reader.u64(1, termMax);
    const data = reader.bytes(reader.u32());
    entries.push({ index: first + i, term, kind: kind === 1 ? "conf" : "normal", data });
  }
  return entries;
}

function quiesceFlagOf(flags: number): QuiesceFlag {
  if ((flags & has.ask) !== 0) return "ask";
  if ((flags & has.stays) !== 0) return "stays";
  return (flags & has.differs) !== 0 ? "differs" : "none";
}
