import { addressOf, type GroupId, type NodeId, noBytes, ProtocolError } from "#proto";
import type { Message } from "#raft/core";
import { invariant, type Logger } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { Transport } from "#transport";
import type { Group } from "../group/group.ts";
import { anyOverlap, holdsRow, ownRows } from "../io/ranges.ts";
import type { Writer } from "../io/writer.ts";
import type { HostStats } from "../options.ts";
import { markRow, stagingRow } from "./rows.ts";
import {
  addChecksum,
  type BulkMessage,
  decodeBlock,
  encodeBulk,
  encodeEnd,
  type SnapshotEnd,
} from "./wire.ts";

type Chunk = Extract<BulkMessage, { kind: "chunk" }>;

/**
 * Whether rows of another replica lie in these ranges, a removed one's not yet cleared among them (R5).
 * @param takenOver - groups that have ended in this one: theirs are its own by now
 */
type IsTaken = (group: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]) => boolean;

interface Staging {
  readonly id: string;
  readonly node: NodeId;
  /** What it said it would take: it brings no other rows. */
  readonly ranges: readonly Range[];
  /** Chunks staged so far, which is the sequence awaited. */
  next: number;
  checksum: number;
  /** All is there; the core is about to be asked, or has taken it. */
  end?: SnapshotEnd;
  /** Monotonic ms of the last chunk. */
  aliveMs: number;
}

/** Rows of a stream that has gone silent are given up after this long. */
const silentMs = 60_000;

const overlapsOther = "it overlaps another replica here, or rows that are no replica's";

/**
 * Takes streamed snapshots. Chunks wait in rows of their own beside the state; only when all are there and
 * their checksum holds is the snapshot stepped into the core, and only behind a synced mark does the old
 * state give way. A crash in between finds the mark and goes on from the staged rows (R4).
 */
export class SnapshotReceiver {
  readonly #engine: Engine;
  readonly #transport: Transport;
  readonly #logger: Logger;
  readonly #writer: Pick<Writer, "writeUnsynced">;
  readonly #isTaken: IsTaken;
  readonly #staging: Map<GroupId, Staging> = new Map();
  readonly #stats: Pick<HostStats, "snapshotBytesReceived">;

  constructor(parts: {
    readonly engine: Engine;
    readonly transport: Transport;
    readonly logger: Logger;
    readonly stats: Pick<HostStats, "snapshotBytesReceived">;
    readonly writer: Pick<Writer, "writeUnsynced">;
    readonly isTaken: IsTaken;
  }) {
    this.#engine = parts.engine;
    this.#transport = parts.transport;
    this.#logger = parts.logger;
    this.#stats = parts.stats;
    this.#writer = parts.writer;
    this.#isTaken = parts.isTaken;
  }

  /** @returns the message to step into the core once the stream is whole */
  onChunk(group: Group, node: NodeId, chunk: Chunk, nowMs: number): Message | undefined {
    const id = group.group;
    let staging = this.#staging.get(id);
    // What is whole is the core's to take or leave: a newer stream has to wait, or its first chunk would
    // sweep away what an accepted snapshot is about to be installed from.
    const isBusy = group.installing || staging?.end !== undefined;
    if (chunk.sequence === 0 && staging?.id !== chunk.id && !isBusy) {
      this.discard(id);
      // It is looked at again once all is there: a replica may come to lie there meanwhile.
      const { ranges = [], takenOver = [] } = chunk;
      if (this.#overlaps(id, ranges, takenOver)) {
        this.#refuse(node, chunk.id, overlapsOther);
        return undefined;
      }
      staging = { id: chunk.id, node, ranges, next: 0, checksum: 0, aliveMs: nowMs };
      this.#staging.set(id, staging);
    }
    if (staging === undefined || staging.id !== chunk.id || chunk.sequence > staging.next) {
      this.#refuse(node, chunk.id, "a chunk is missing or the group is busy");
      return undefined;
    }
    staging.aliveMs = nowMs;
    if (chunk.sequence < staging.next || staging.end !== undefined) {
      // Doubled on the way.
      if (chunk.body !== undefined) this.#ack(node, chunk);
      return undefined;
    }
    return chunk.body === undefined
      ? this.#complete(group, staging, chunk)
      : this.#stage(id, staging, chunk, chunk.body);
  }

  #stage(group: GroupId, staging: Staging, chunk: Chunk, body: Uint8Array): undefined {
    try {
      // Behind the mark there is no way back: what cannot be read must not get there.
      const { family, rows } = decodeBlock(body);
      for (let i = 0; i < rows.length; i += 2) {
        if (!holdsRow(staging.ranges, family, rows[i] ?? noBytes))
          throw new ProtocolError("snapshot rows: one that it does not take");
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.discard(group);
      this.#refuse(staging.node, chunk.id, error.message);
      return;
    }
    staging.next += 1;
    staging.checksum = addChecksum(staging.checksum, body);
    this.#stats.snapshotBytesReceived += body.length;
    const batch = this.#engine.batch();
    batch.put("meta", stagingRow(group, chunk.sequence), body);
    this.#writer.writeUnsynced(batch);
    this.#ack(staging.node, chunk);
  }

  #complete(group: Group, staging: Staging, chunk: Chunk): Message | undefined {
    const { end } = chunk;
    if (end === undefined || end.chunks !== chunk.sequence || end.checksum !== staging.checksum) {
      this.discard(group.group);
      this.#refuse(staging.node, chunk.id, "length or checksum differ");
      return undefined;
    }
    if (this.#overlaps(group.group, end.ranges, end.takenOver ?? [])) {
      this.discard(group.group);
      this.#refuse(staging.node, chunk.id, overlapsOther);
      return undefined;
    }
    staging.end = end;
    const { from, to } = chunk;
    return { kind: "snapshot", from, to, term: end.term, snapshot: end.meta };
  }

  #overlaps(group: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]): boolean {
    if (anyOverlap(ranges, ownRows)) return true;
    return this.#isTaken(group, ranges, takenOver) || this.#isPromised(group, ranges);
  }

  /** Whether a whole snapshot of another group, not installed yet, is to lie there. */
  #isPromised(group: GroupId, ranges: readonly Range[]): boolean {
    for (const [other, { end }] of this.#staging) {
      if (other !== group && end !== undefined && anyOverlap(end.ranges, ranges)) return true;
    }
    return false;
  }

  /** The core did not want it (it is not ahead of the log): the sender may go on with the log. */
  unwanted(group: GroupId): void {
    const staging = this.#staging.get(group);
    this.discard(group);
    if (staging !== undefined) this.#answer(staging.node, { kind: "done", id: staging.id });
  }

  /** Gives up what is staged. Never once the mark is written: the install would miss its chunks. */
  discard(group: GroupId): void {
    const staging = this.#staging.get(group);
    if (staging === undefined) return;
    this.#staging.delete(group);
    if (staging.next === 0) return;
    const batch = this.#engine.batch();
    for (let i = 0; i < staging.next; i++) batch.delete("meta", stagingRow(group, i));
    this.#writer.writeUnsynced(batch);
  }

  /** The replica is removed: its rows go with the others. */
  forget(group: GroupId): void {
    this.#staging.delete(group);
  }

  /** Gives up streams that have gone silent. */
  sweep(nowMs: number): void {
    for (const [group, { end, aliveMs }] of this.#staging) {
      if (end === undefined && nowMs - aliveMs > silentMs) this.discard(group);
    }
  }

  /**
   * Puts the applying mark in the batch that also holds the raft state; `batch` is to be synced.
   * @param oldRanges - what the state machine holds: after a crash nobody else would remember to clear it
   * @returns what the install takes, and whom it takes it from
   */
  mark(group: GroupId, batch: Batch, oldRanges: readonly Range[]): SnapshotEnd {
    const end = this.#staging.get(group)?.end;
    invariant(end !== undefined, `group ${group}: a snapshot was accepted that is not staged`);
    const marked = { ...end, ranges: [...oldRanges, ...end.ranges] };
    batch.put("meta", markRow(group), encodeEnd(marked));
    return marked;
  }

  /** After the install: the sender hears that it is done. */
  installed(group: GroupId): void {
    const staging = this.#staging.get(group);
    this.#staging.delete(group);
    if (staging !== undefined) this.#answer(staging.node, { kind: "done", id: staging.id });
  }

  #ack(node: NodeId, chunk: Chunk): void {
    this.#answer(node, { kind: "ack", id: chunk.id, sequence: chunk.sequence });
  }

  #refuse(node: NodeId, id: string, reason: string): void {
    this.#logger.info({ reason }, "snapshot not taken");
    this.#answer(node, { kind: "refused", id, reason });
  }

  #answer(node: NodeId, message: BulkMessage): void {
    this.#transport.send(addressOf(node), "bulk", encodeBulk(message), "urgent");
  }
}
