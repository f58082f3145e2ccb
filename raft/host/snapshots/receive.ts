import { addressOf, type GroupId, type NodeId, noBytes, ProtocolError } from "#proto";
import type { Message } from "#raft/core";
import { invariant, type Logger } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { Transport } from "#transport";
import type { Group } from "../group/group.ts";
import { anyOverlap, containsRow, hostRows } from "../io/ranges.ts";
import type { Writer } from "../io/writer.ts";
import type { HostStats } from "../options.ts";
import { installMarkerRow, stagingRow } from "./rows.ts";
import { commitNotice, entryToApplyFirst } from "./split-entries.ts";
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
 * Whether `ranges` overlap another replica, or the undeleted rows of a removed one (R5).
 * @param takenOver - groups that were merged into this one, whose rows it may replace
 */
type IsTaken = (group: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]) => boolean;

interface Staging {
  readonly id: string;
  readonly node: NodeId;
  /** The ranges that the stream declared. Rows outside them are rejected. */
  readonly ranges: readonly Range[];
  /** The number of staged chunks, which is also the next expected sequence number. */
  next: number;
  /** The last chunk that was acknowledged. */
  acked: number;
  checksum: number;
  /** Set once the stream is complete and the snapshot is offered to the core. */
  end?: SnapshotEnd;
  /** Monotonic ms of the last chunk. */
  aliveMs: number;
}

/** The staged chunks of a stream are discarded after it has been silent for this long. */
const silentMs = 60_000;

const overlapsOther = "it overlaps another replica here, or rows that are no replica's";

/**
 * Receives snapshot streams (R4). Chunks are staged in rows of their own, next to the current state. The
 * snapshot is stepped into the core only when all chunks have arrived and the checksum matches. The old state
 * is deleted only after the install marker is synced; after a crash, the install resumes from the marker and
 * the staged chunks.
 */
export class SnapshotReceiver {
  readonly #engine: Engine;
  readonly #transport: Transport;
  readonly #logger: Logger;
  readonly #writer: Pick<Writer, "writeUnsynced" | "holdsBackground">;
  readonly #isTaken: IsTaken;
  readonly #staging: Map<GroupId, Staging> = new Map();
  readonly #stats: Pick<HostStats, "snapshotBytesReceived">;

  constructor(parts: {
    readonly engine: Engine;
    readonly transport: Transport;
    readonly logger: Logger;
    readonly stats: Pick<HostStats, "snapshotBytesReceived">;
    readonly writer: Pick<Writer, "writeUnsynced" | "holdsBackground">;
    readonly isTaken: IsTaken;
  }) {
    this.#engine = parts.engine;
    this.#transport = parts.transport;
    this.#logger = parts.logger;
    this.#stats = parts.stats;
    this.#writer = parts.writer;
    this.#isTaken = parts.isTaken;
  }

  /** @returns the message to step into the core, once the stream is complete */
  onChunk(group: Group, node: NodeId, chunk: Chunk, nowMs: number): Message | undefined {
    const id = group.group;
    let staging = this.#staging.get(id);
    // A newer stream must wait until the core has accepted or rejected a complete one. Its first chunk would
    // otherwise discard chunks that are about to be installed.
    const isBusy = group.installing || staging?.end !== undefined;
    if (chunk.sequence === 0 && staging?.id !== chunk.id && !isBusy) {
      this.discard(id);
      // Checked again when the stream completes, because an overlapping replica may appear meanwhile.
      const { ranges = [], takenOver = [] } = chunk;
      if (this.#overlaps(id, ranges, takenOver)) {
        this.#reject(node, chunk.id, overlapsOther);
        return undefined;
      }
      staging = { id: chunk.id, node, ranges, next: 0, acked: 0, checksum: 0, aliveMs: nowMs };
      this.#staging.set(id, staging);
    }
    if (staging === undefined || staging.id !== chunk.id || chunk.sequence > staging.next) {
      this.#reject(node, chunk.id, "a chunk is missing or the group is busy");
      return undefined;
    }
    staging.aliveMs = nowMs;
    if (chunk.sequence < staging.next || staging.end !== undefined) {
      // A duplicate chunk.
      if (chunk.body !== undefined) this.#ack(staging);
      return undefined;
    }
    return chunk.body === undefined
      ? this.#complete(group, staging, chunk)
      : this.#stage(id, staging, chunk, chunk.body);
  }

  #stage(group: GroupId, staging: Staging, chunk: Chunk, body: Uint8Array): undefined {
    try {
      // Validate now: an install cannot be undone once its marker is written.
      const { family, rows } = decodeBlock(body);
      for (let i = 0; i < rows.length; i += 2) {
        if (!containsRow(staging.ranges, family, rows[i] ?? noBytes))
          throw new ProtocolError("snapshot rows: one that it does not take");
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.discard(group);
      this.#reject(staging.node, chunk.id, error.message);
      return;
    }
    staging.next += 1;
    staging.checksum = addChecksum(staging.checksum, body);
    this.#stats.snapshotBytesReceived += body.length;
    const batch = this.#engine.batch();
    batch.put("meta", stagingRow(group, chunk.sequence), body);
    this.#writer.writeUnsynced(batch);
    this.#ack(staging);
  }

  #complete(group: Group, staging: Staging, chunk: Chunk): Message | undefined {
    const { end } = chunk;
    if (end === undefined || end.chunks !== chunk.sequence || end.checksum !== staging.checksum) {
      this.discard(group.group);
      this.#reject(staging.node, chunk.id, "length or checksum differ");
      return undefined;
    }
    if (this.#overlaps(group.group, end.ranges, end.takenOver ?? [])) {
      this.discard(group.group);
      this.#reject(staging.node, chunk.id, overlapsOther);
      return undefined;
    }
    const { from, to } = chunk;
    const unapplied = entryToApplyFirst(group, end);
    if (unapplied !== undefined) {
      this.discard(group.group);
      this.#reject(staging.node, chunk.id, "the replica must first apply a split in its log");
      return commitNotice(from, to, end.term, unapplied);
    }
    staging.end = end;
    return { kind: "snapshot", from, to, term: end.term, snapshot: end.meta };
  }

  #overlaps(group: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]): boolean {
    if (anyOverlap(ranges, hostRows)) return true;
    return this.#isTaken(group, ranges, takenOver) || this.#overlapsStaged(group, ranges);
  }

  /** Whether `ranges` overlap another group's snapshot that is complete but not yet installed. */
  #overlapsStaged(group: GroupId, ranges: readonly Range[]): boolean {
    for (const [other, { end }] of this.#staging) {
      if (other !== group && end !== undefined && anyOverlap(end.ranges, ranges)) return true;
    }
    return false;
  }

  /** Called when the core ignored the snapshot because its log is up to date. The sender resumes appends. */
  ignored(group: GroupId): void {
    const staging = this.#staging.get(group);
    this.discard(group);
    if (staging !== undefined) this.#respond(staging.node, { kind: "done", id: staging.id });
  }

  /**
   * Deletes the staged chunks. Must not be called once the install marker is written, because the install
   * needs them.
   */
  discard(group: GroupId): void {
    const staging = this.#staging.get(group);
    if (staging === undefined) return;
    this.#staging.delete(group);
    if (staging.next === 0) return;
    const batch = this.#engine.batch();
    for (let i = 0; i < staging.next; i++) batch.delete("meta", stagingRow(group, i));
    this.#writer.writeUnsynced(batch);
  }

  /** Called when the replica is removed. The removal deletes the staged chunks. */
  forget(group: GroupId): void {
    this.#staging.delete(group);
  }

  /** Discards streams that have timed out. */
  sweep(nowMs: number): void {
    for (const [group, { end, aliveMs }] of this.#staging) {
      if (end === undefined && nowMs - aliveMs > silentMs) this.discard(group);
    }
  }

  /**
   * Adds the install marker to the batch that holds the Raft state. The batch must be synced.
   * @param oldRanges - the state machine's current ranges, recorded so that they are still deleted after a
   *   crash
   * @returns the ranges and the merged groups that the install replaces
   */
  writeMarker(group: GroupId, batch: Batch, oldRanges: readonly Range[]): SnapshotEnd {
    const end = this.#staging.get(group)?.end;
    invariant(end !== undefined, `group ${group}: accepted snapshot is not staged`);
    const marked = { ...end, ranges: [...oldRanges, ...end.ranges] };
    batch.put("meta", installMarkerRow(group), encodeEnd(marked));
    return marked;
  }

  /** Notifies the sender that the install is complete. */
  installed(group: GroupId): void {
    const staging = this.#staging.get(group);
    this.#staging.delete(group);
    if (staging !== undefined) this.#respond(staging.node, { kind: "done", id: staging.id });
  }

  /** Runs on every tick, and acknowledges the chunks that the store had no room for. */
  resume(nowMs: number): void {
    for (const staging of this.#staging.values()) {
      if (staging.acked >= staging.next - 1) continue;
      // The sender is silent because its window is closed.
      staging.aliveMs = nowMs;
      this.#ack(staging);
    }
  }

  /**
   * While the store has no room, this repeats the last acknowledgement. The sender's window then stays
   * closed, and its stream stays alive (R102).
   */
  #ack(staging: Staging): void {
    if (!this.#writer.holdsBackground) staging.acked = Math.max(0, staging.next - 1);
    this.#respond(staging.node, { kind: "ack", id: staging.id, sequence: staging.acked });
  }

  #reject(node: NodeId, id: string, reason: string): void {
    this.#logger.info({ reason }, "rejected an incoming snapshot");
    this.#respond(node, { kind: "refused", id, reason });
  }

  #respond(node: NodeId, message: BulkMessage): void {
    this.#transport.send(addressOf(node), "bulk", encodeBulk(message), "urgent");
  }
}
