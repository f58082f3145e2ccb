import { addressOf, type GroupId, type NodeId, type ReplicaId } from "#proto";
import type { Message, SnapshotMeta } from "#raft/core";
import type { Clock, Logger } from "#runtime";
import { type Engine, isDamage, PackedRows, type Range, type RangeCursor } from "#storage";
import type { Transport } from "#transport";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Outbox } from "../io/outbox.ts";
import type { EntryId } from "../log/rows.ts";
import type { HostStats } from "../options.ts";
import { RateLimiter } from "./rate-limiter.ts";
import { commitNotice, splitsOf } from "./split-entries.ts";
import { addChecksum, type BulkMessage, bulkCodec, type SnapshotEnd } from "./wire.ts";

/** An encoded message that has not been sent yet. */
interface Unsent {
  readonly bytes: Uint8Array;
  readonly rows: number;
  readonly isEnd: boolean;
  /** The transport had no space for it, so it waits for the receiver. */
  isBlocked?: true;
}

interface Sending {
  readonly id: string;
  readonly group: Group;
  readonly to: ReplicaId;
  readonly node: NodeId;
  readonly term: number;
  readonly meta: SnapshotMeta;
  readonly ranges: readonly Range[];
  readonly takenOver: readonly GroupId[];
  readonly splits: readonly EntryId[];
  readonly cursor: RangeCursor;
  sequence: number;
  acked: number;
  checksum: number;
  ended: boolean;
  unsent: Unsent | "reading" | undefined;
  /** The size of each message after `acked`. */
  readonly inFlightBytes: number[];
  ackedBytes: number;
  /** Monotonic ms of the last sign of progress. */
  aliveMs: number;
}

/** A stream fails after this long without a response, and the core may then retry. */
const stalledMs = 10_000;
/** Chunks sent per call. Two per acknowledgement let the window fill up. */
const chunksAtOnce = 2;
interface SnapshotSenderParts {
  readonly engine: Engine;
  readonly transport: Transport;
  readonly outbox: Pick<Outbox, "add">;
  readonly clock: Clock;
  readonly failStop: Pick<FailStop, "guarded">;
  readonly logger: Logger;
  readonly limits: HostLimits;
  readonly boot: string;
  readonly stats: Pick<HostStats, "snapshotBytesSent">;
  readonly finished: (group: Group, to: ReplicaId, ok: boolean) => void;
  /** Called when the rate limiter allows more chunks. It must call `resume`. */
  readonly resumed: () => void;
}

/**
 * Streams snapshots to followers whose missing entries were compacted, under a sliding window and a rate
 * limit. The cursor and the snapshot's index are captured together, so that they describe the same state
 * (R4).
 */
export class SnapshotSender {
  readonly #parts: SnapshotSenderParts;
  readonly #sending: Map<string, Sending> = new Map();
  #counter = 0;
  readonly #limiter: RateLimiter;

  constructor(parts: SnapshotSenderParts) {
    this.#parts = parts;
    this.#limiter = new RateLimiter(parts, parts.resumed);
  }

  get active(): number {
    return this.#sending.size;
  }

  /** What the receivers of a group's running streams have stored: its rows, and a few bytes for each. */
  bytesAcknowledged(group: GroupId): number {
    let bytes = 0;
    for (const sending of this.#sending.values())
      if (sending.group.group === group) bytes += sending.ackedBytes;
    return bytes;
  }

  /** Starts a stream for the core's snapshot message, replacing any stream to the same replica. */
  begin(group: Group, node: NodeId, message: Message): void {
    const { core } = group;
    if (core.role !== "leader" || core.term !== message.term) return;
    // Use the current applied index, not the message's. The cursor sees entries that were applied since the
    // core created the message, and under the older index the receiver would apply them twice.
    const meta = group.log.snapshot();
    if (meta === undefined) return;
    this.abort(group, "a newer snapshot replaces it", message.to);
    const ranges = group.machine.snapshotRanges();
    this.#counter += 1;
    const id = `${this.#parts.boot}:${this.#counter}`;
    const sending: Sending = {
      id,
      group,
      to: message.to,
      node,
      term: message.term,
      meta,
      ranges,
      takenOver: group.machine.takenOver?.() ?? [],
      splits: splitsOf(this.#parts.engine, group.group),
      cursor: this.#parts.engine.cursor(ranges),
      sequence: 0,
      acked: -1,
      checksum: 0,
      ended: false,
      unsent: undefined,
      inFlightBytes: [],
      ackedBytes: 0,
      aliveMs: this.#parts.clock.nowMs(),
    };
    group.outgoing.begin(message.to, meta.index);
    this.#sending.set(id, sending);
    this.#parts.logger.info({ group: group.group, to: message.to, index: meta.index }, "sending snapshot");
    // A follower that has a split applies it during the stream, which it would otherwise reject (R93).
    for (const split of sending.splits)
      this.#parts.outbox.add(node, group.group, commitNotice(group.replica, message.to, message.term, split));
    this.#pump(sending);
  }

  /** Aborts a group's streams, to one replica or to all, without notifying the core. */
  abort(group: Group, reason: string, to?: ReplicaId): void {
    for (const sending of [...this.#sending.values()]) {
      if (sending.group === group && (to === undefined || sending.to === to)) this.#abort(sending, reason);
    }
  }

  onMessage(message: Exclude<BulkMessage, { kind: "chunk" }>): void {
    const sending = this.#sending.get(message.id);
    if (sending === undefined) return;
    sending.aliveMs = this.#parts.clock.nowMs();
    if (message.kind === "ack") {
      this.#acknowledge(sending, message.sequence);
      this.#pump(sending);
      return;
    }
    if (message.kind === "refused") {
      this.#parts.logger.info(
        { group: sending.group.group, reason: message.reason },
        "follower rejected the snapshot",
      );
    }
    this.#drop(sending);
    this.#parts.finished(sending.group, sending.to, message.kind === "done");
  }

  #acknowledge(sending: Sending, sequence: number): void {
    const acknowledged = sending.inFlightBytes.splice(0, sequence - sending.acked);
    sending.acked += acknowledged.length;
    for (const bytes of acknowledged) sending.ackedBytes += bytes;
  }

  /** Fails stalled streams and resumes the others. */
  tick(): void {
    const nowMs = this.#parts.clock.nowMs();
    for (const sending of [...this.#sending.values()]) {
      // With no chunk in flight, the stream is waiting for the rate limiter or the disk, and has not stalled.
      const isBlocked = typeof sending.unsent === "object" && sending.unsent.isBlocked === true;
      const isFree = sending.acked === sending.sequence - 1 && !isBlocked;
      if (isFree && !sending.ended) sending.aliveMs = nowMs;
      if (sending.group.closed) this.#fail(sending, "the replica is closed");
      else if (nowMs - sending.aliveMs > stalledMs) this.#fail(sending, "the follower does not respond");
    }
    this.resume();
  }

  get isSending(): boolean {
    return this.#sending.size > 0;
  }

  resume(): void {
    for (const sending of [...this.#sending.values()]) {
      const before = sending.sequence;
      this.#pump(sending);
      if (sending.sequence === before || !this.#sending.delete(sending.id)) continue;
      // Round-robin: move the stream to the back, so that it cannot starve the others.
      this.#sending.set(sending.id, sending);
    }
  }

  close(): void {
    this.#limiter.stop();
    for (const sending of [...this.#sending.values()]) this.#drop(sending);
  }

  #fail(sending: Sending, reason: string): void {
    this.#abort(sending, reason);
    this.#parts.finished(sending.group, sending.to, false);
  }

  /** The next stream starts at the first row again, so the log says what was lost, and why. */
  #abort(sending: Sending, reason: string): void {
    const { group, to, ackedBytes } = sending;
    this.#parts.logger.info(
      { group: group.group, to, bytes: ackedBytes, reason },
      "stopped sending a snapshot",
    );
    this.#drop(sending);
  }

  #drop(sending: Sending): void {
    if (!this.#sending.delete(sending.id)) return;
    sending.cursor.close();
    sending.group.outgoing.end(sending.to);
  }

  /**
   * Sends at most `chunksAtOnce` chunks, which keeps turns short (R13). Each acknowledgement triggers the
   * next call.
   */
  #pump(sending: Sending): void {
    // Send the first chunk alone, so that a snapshot rejected for overlap costs only one chunk.
    const window = sending.acked < 0 ? 1 : this.#parts.limits.snapshotWindowChunks;
    for (let chunks = 0; chunks < chunksAtOnce; chunks++) {
      if (sending.ended || sending.sequence - sending.acked > window || !this.#limiter.mayPass()) return;
      if (sending.unsent === undefined) this.#readNext(sending);
      if (typeof sending.unsent !== "object") return;
      const { bytes, rows, isEnd } = sending.unsent;
      const result = this.#parts.transport.send(addressOf(sending.node), "bulk", bytes);
      // The transport window is shared, and starts small for a new peer. Keep the chunk until there is space
      // (R28).
      if (result === "window_full") {
        sending.unsent.isBlocked = true;
        return;
      }
      if (result !== "queued") return this.#fail(sending, `a chunk was not sent: ${result}`);
      sending.unsent = undefined;
      sending.inFlightBytes.push(bytes.length);
      sending.sequence += 1;
      sending.ended = isEnd;
      this.#limiter.spend(bytes.length, rows);
      this.#parts.stats.snapshotBytesSent += bytes.length;
    }
  }

  /** Reads the next message. If that ends later, it resumes the stream. */
  #readNext(sending: Sending): void {
    let isLater = false;
    sending.unsent = "reading";
    sending.cursor.next(this.#parts.limits.sliceRows, this.#parts.limits.snapshotChunkBytes, (page) =>
      this.#parts.failStop.guarded(() => {
        // A group may need this node for its quorum, and another leader can send the snapshot (R117).
        if (isDamage(page)) return this.#fail(sending, "the store is damaged");
        if (page instanceof Error) throw page;
        sending.unsent = this.#encode(sending, page === "end" ? undefined : PackedRows.of(page));
        if (isLater) this.#pump(sending);
      }),
    );
    isLater = true;
  }

  #encode(sending: Sending, page: PackedRows | undefined): Unsent {
    const body = page?.block;
    const bytes = bulkCodec.encode(this.#message(sending, body));
    if (body !== undefined) sending.checksum = addChecksum(sending.checksum, body);
    return { bytes, rows: page?.size ?? 0, isEnd: page === undefined };
  }

  #message(sending: Sending, body: Uint8Array | undefined): BulkMessage {
    const head = {
      kind: "chunk",
      id: sending.id,
      group: sending.group.group,
      from: sending.group.replica,
      to: sending.to,
      sequence: sending.sequence,
      ...(sending.sequence === 0 ? { ranges: sending.ranges, takenOver: sending.takenOver } : {}),
    } as const;
    if (body !== undefined) return { ...head, body };
    const end: SnapshotEnd = {
      chunks: sending.sequence,
      checksum: sending.checksum,
      term: sending.term,
      meta: sending.meta,
      ranges: sending.ranges,
      takenOver: sending.takenOver,
      ...(sending.splits.length === 0 ? {} : { splits: sending.splits }),
    };
    return { ...head, end };
  }
}
