import { addressOf, type GroupId, type NodeId, ProtocolError } from "#proto";
import type { Message } from "#raft/core";
import { type Clock, invariant, type Logger } from "#runtime";
import { type Batch, PackedRows, type Range } from "#storage";
import type { Transport } from "#transport";
import type { Group } from "../group/group.ts";
import { anyOverlap, hostRows, subtract } from "../io/ranges.ts";
import type { Writer } from "../io/writer.ts";
import type { HostStats } from "../options.ts";
import { RateLimiter, type RateLimiterParts } from "./rate-limiter.ts";
import { type Claims, ReceivedRows, type ReceivedRowsParts } from "./received-rows.ts";
import { installMarkerRow } from "./rows.ts";
import { commitNotice, entryToApplyFirst } from "./split-entries.ts";
import { addChecksum, type BulkMessage, bulkCodec, encodeMarker, type SnapshotEnd } from "./wire.ts";

type Chunk = Extract<BulkMessage, { kind: "chunk" }>;

/**
 * Whether `ranges` overlap another replica, or the undeleted rows of a removed one (R5).
 * @param takenOver - groups that were merged into this one, whose rows it may replace
 */
type IsTaken = (group: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]) => boolean;

interface ReceiverParts extends ReceivedRowsParts {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly limits: RateLimiterParts["limits"];
  readonly logger: Logger;
  readonly stats: Pick<HostStats, "snapshotBytesReceived">;
  readonly writer: Pick<Writer, "writeUnsynced" | "ingest" | "syncIngests" | "holdsBackground">;
  readonly isTaken: IsTaken;
}

/** Queues a message for the group's core. */
type Offer = (message: Message) => void;

interface Stream {
  readonly id: string;
  readonly node: NodeId;
  readonly group: GroupId;
  readonly ranges: readonly Range[];
  readonly rows: ReceivedRows;
  /** Slows the stream while it harms this node. Otherwise the sender alone keeps the limit. */
  readonly limiter: RateLimiter;
  /** The number of chunks with rows, which is also the next expected sequence number. */
  next: number;
  /** The last chunk that was acknowledged, and the monotonic ms of the last acknowledgement. */
  acked: number;
  ackedMs: number;
  checksum: number;
  /** Set once the stream is complete. */
  end?: SnapshotEnd;
  /** Monotonic ms of the last chunk. */
  aliveMs: number;
}

/** The rows of a stream are discarded after it has been silent for this long. */
const silentMs = 60_000;
/** A sender that waits for this node gets an acknowledgement at least this often, so it does not give up. */
const keepAliveMs = 1_000;

/** A claim costs more than staging this many chunks. */
const chunksBeforeClaim = 8;

const overlapsOther = "it overlaps another replica here, or rows that are no replica's";

/**
 * Receives snapshot streams (R4). The snapshot is stepped into the core only when all chunks are stored and
 * the checksum matches. The old state is replaced only after the install marker is synced; after a crash, the
 * install resumes from the marker and the stored chunks.
 */
export class SnapshotReceiver {
  readonly #parts: ReceiverParts;
  readonly #streams: Map<GroupId, Stream> = new Map();
  readonly #claims: Claims = new Map();

  constructor(parts: ReceiverParts) {
    this.#parts = parts;
  }

  /** The ranges that streams are writing in place, for replicas that do not own them yet. */
  claimedRanges(except?: ReceivedRows): Range[] {
    return [...this.#claims].flatMap(([rows, ranges]) => (rows === except ? [] : ranges));
  }

  /** The ranges of the complete streams, which a replica may own at any moment. */
  completeRanges(except?: Stream): Range[] {
    return [...this.#streams.values()].flatMap((stream) =>
      stream === except ? [] : (stream.end?.ranges ?? []),
    );
  }

  /** @param offer - runs once the stream is complete */
  onChunk(group: Group, node: NodeId, chunk: Chunk, offer: Offer): void {
    let stream = this.#streams.get(group.group);
    // A newer stream must wait until the core has accepted or rejected a complete one. Its first chunk would
    // otherwise discard chunks that are about to be installed.
    const isBusy = group.installing || stream?.end !== undefined;
    if (chunk.sequence === 0 && stream?.id !== chunk.id && !isBusy) {
      stream = this.#begin(group, node, chunk);
      // Checked again when the stream completes, because an overlapping replica may appear meanwhile.
      if (this.#overlaps(stream, stream.ranges, chunk.takenOver)) return this.#fail(stream, overlapsOther);
    }
    if (stream === undefined || stream.id !== chunk.id || chunk.sequence > stream.next)
      return this.#reject(node, chunk.id, "a chunk is missing or the group is busy");
    stream.aliveMs = this.#parts.clock.nowMs();
    const isDuplicate = chunk.sequence < stream.next || stream.end !== undefined;
    if (isDuplicate) this.#ack(stream);
    else if (chunk.body === undefined) this.#complete(group, stream, chunk, offer);
    else this.#store(group, stream, chunk.body);
  }

  #begin({ group, initialised }: Group, node: NodeId, { id, ranges = [] }: Chunk): Stream {
    this.discard(group);
    const onStored = (): void => this.#ack(stream);
    const rows = new ReceivedRows(this.#parts, this.#claims, {
      group,
      ranges,
      mayClaim: !initialised,
      onStored,
    });
    const nowMs = this.#parts.clock.nowMs();
    const resume = (): void => this.#parts.failStop.guarded(() => this.#ackProgress(stream));
    const stream: Stream = {
      id,
      node,
      group,
      ranges,
      rows,
      limiter: new RateLimiter(this.#parts, resume),
      next: 0,
      acked: 0,
      checksum: 0,
      ackedMs: nowMs,
      aliveMs: nowMs,
    };
    this.#streams.set(group, stream);
    return stream;
  }

  #store(group: Group, stream: Stream, body: Uint8Array): void {
    stream.next += 1;
    stream.checksum = addChecksum(stream.checksum, body);
    this.#parts.stats.snapshotBytesReceived += body.length;
    try {
      const page = PackedRows.parse(body);
      stream.limiter.spend(body.length, page?.size ?? 0);
      stream.rows.add(body, page);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return this.#fail(stream, error.message);
    }
    if (stream.next === chunksBeforeClaim) this.#claim(group, stream);
  }

  /** The state machine's own ranges stay staged, because a restart would load it from their rows. */
  #claim(group: Group, stream: Stream): void {
    const own = group.machine.snapshotRanges();
    const ranges = group.initialised ? [] : stream.ranges.flatMap((range) => subtract(range, own));
    stream.rows.claim(ranges, () => !group.closed && !this.#overlaps(stream, ranges));
  }

  #complete(group: Group, stream: Stream, chunk: Chunk, offer: Offer): void {
    const { from, to, end } = chunk;
    if (end === undefined || end.chunks !== chunk.sequence || end.checksum !== stream.checksum)
      return this.#fail(stream, "length or checksum differ");
    stream.end = end;
    stream.rows.end(() => {
      if (this.#overlaps(stream, end.ranges, end.takenOver)) return this.#fail(stream, overlapsOther);
      const unapplied = entryToApplyFirst(group, end);
      if (unapplied === undefined)
        return offer({ kind: "snapshot", from, to, term: end.term, snapshot: end.meta });
      this.#fail(stream, "the replica must first apply a split in its log");
      offer(commitNotice(from, to, end.term, unapplied));
    });
  }

  /** Whether other rows than those of the stream and its replica lie in `ranges`, or are about to (R5). */
  #overlaps(stream: Stream, ranges: readonly Range[], takenOver: readonly GroupId[] = []): boolean {
    const complete = this.completeRanges(stream);
    if (anyOverlap(ranges, [...hostRows, ...complete, ...this.claimedRanges(stream.rows)])) return true;
    return this.#parts.isTaken(stream.group, ranges, takenOver);
  }

  /**
   * Ends a group's stream, and lets the sender resume its appends. The snapshot is installed, or the core has
   * ignored it because its log is up to date.
   */
  finish(group: GroupId): void {
    const stream = this.#streams.get(group);
    this.discard(group);
    if (stream !== undefined) this.#respond(stream.node, { kind: "done", id: stream.id });
  }

  /** Ends a group's stream, and deletes its rows unless an install marker has taken them over. */
  discard(group: GroupId): void {
    const stream = this.#streams.get(group);
    stream?.limiter.stop();
    stream?.rows.discard();
    this.#streams.delete(group);
  }

  /**
   * Adds the install marker to the batch that holds the Raft state. The batch must be synced.
   * @param oldRanges - the state machine's current ranges, recorded so that they are still deleted after a
   *   crash
   * @returns the ranges and the merged groups that the install replaces
   */
  writeMarker(group: GroupId, batch: Batch, oldRanges: readonly Range[]): SnapshotEnd {
    const stream = this.#streams.get(group);
    invariant(stream?.end !== undefined, `group ${group}: accepted snapshot is not staged`);
    const marker = {
      ...stream.end,
      ...stream.rows.commit(batch),
      ranges: [...oldRanges, ...stream.end.ranges],
    };
    batch.put("meta", installMarkerRow(group), encodeMarker(marker));
    return marker;
  }

  /** Responds to the senders that wait for the store or for an install, and discards the silent streams. */
  tick(nowMs: number): void {
    for (const stream of this.#streams.values()) {
      if (stream.end === undefined && stream.acked >= stream.next - 1) {
        if (nowMs - stream.aliveMs > silentMs) this.discard(stream.group);
        continue;
      }
      stream.aliveMs = nowMs;
      if (nowMs - stream.ackedMs >= keepAliveMs) this.#ack(stream);
      else this.#ackProgress(stream);
    }
  }

  get isReceiving(): boolean {
    return this.#streams.size > 0;
  }

  #ackProgress(stream: Stream): void {
    if (this.#lastStored(stream) > stream.acked) this.#ack(stream);
  }

  /**
   * This does not advance during a claim, while the store has no room (R102), or while the stream exceeds the
   * rate that this node can bear (R13), so the sender waits.
   */
  #lastStored({ acked, next, rows, limiter }: Stream): number {
    const isTooFast = !limiter.mayPass() && limiter.isSlowed;
    const waits = isTooFast || rows.isClaiming || this.#parts.writer.holdsBackground;
    return waits ? acked : Math.max(acked, next - 1 - rows.ingestsInFlight);
  }

  #ack(stream: Stream): void {
    stream.acked = this.#lastStored(stream);
    stream.ackedMs = this.#parts.clock.nowMs();
    this.#respond(stream.node, { kind: "ack", id: stream.id, sequence: stream.acked });
  }

  #fail({ group, node, id }: Stream, reason: string): void {
    this.discard(group);
    this.#reject(node, id, reason);
  }

  #reject(node: NodeId, id: string, reason: string): void {
    this.#parts.logger.info({ reason }, "rejected an incoming snapshot");
    this.#respond(node, { kind: "refused", id, reason });
  }

  #respond(node: NodeId, message: BulkMessage): void {
    this.#parts.transport.send(addressOf(node), "bulk", bulkCodec.encode(message), "urgent");
  }
}
