import type { Socket } from "node:net";
import type { Clock } from "#runtime";
import { type DeferredRead, DeferredReads } from "./deferred-reads.ts";

/** Large reads wait while all connections together hold more than this. */
export const unreadBytesSoftMax: number = 32 * 1024 * 1024;
/** Above this total the connection that holds most is closed. It fits the largest Redis reply. */
export const unreadBytesMax: number = 96 * 1024 * 1024;
/** A connection with a request in flight is closed after this long without traffic. None takes longer. */
export const stalledMs = 90_000;
/** Any connection briefly has a smaller backlog, so it is not counted. A smaller response is not deferred. */
export const countedBytesMin: number = 16 * 1024;
/** A larger response needs only this much free memory, so that it is not starved. */
const admittedBytesMax = unreadBytesSoftMax / 2;
/** A connection that has made no progress for this long is closed if another one needs its memory. */
const graceMs = 1_000;

interface Backlog {
  bytes: number;
  /** When the backlog began or last shrank, monotonic. */
  progressMs: number;
  /** `queuedBytesOf` the socket at that time. */
  queuedBytes: number;
  /** The connection waits for this server and not for its client, so it is never closed as stalled. */
  isServing?: boolean;
}

/**
 * Accounts for the memory that waits for clients to read it, over all listeners of a process (R41).
 *
 * The soft limit defers a large read before its response is queued. Closing connections alone would not bound
 * the process: a queued response outlives the young generation, and a stream of such responses outruns the
 * full collections that free them. The hard limit covers what cannot be deferred: results of writes, and
 * streams.
 */
export class UnreadResponses {
  readonly #clock: Clock;
  readonly #deferred: DeferredReads;
  readonly #backlogs = new Map<Socket, Backlog>();
  readonly #tracked = new WeakSet<Socket>();
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#deferred = new DeferredReads(clock, (bytes) => this.#makeSpace(bytes));
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(socket: Socket, bytes: number): void {
    this.#set(socket, this.#of(socket) + bytes);
  }

  /** Called when the bytes have been sent. */
  remove(socket: Socket, bytes: number): void {
    this.#set(socket, Math.max(0, this.#of(socket) - bytes));
  }

  /** Sets the size of the socket's backlog. */
  count(socket: Socket, bytes: number, isServing = false): void {
    if (bytes >= countedBytesMin || this.#of(socket) > 0) this.#set(socket, bytes);
    const backlog = this.#backlogs.get(socket);
    if (backlog === undefined) return;
    if (backlog.isServing === true) backlog.progressMs = this.#clock.nowMs();
    backlog.isServing = isServing;
  }

  /** Whether a response of this size may be queued now. If not, the caller drops it and calls `defer`. */
  admits(bytes: number): boolean {
    return bytes < countedBytesMin || this.#makeSpace(Math.min(bytes, admittedBytesMax));
  }

  /** Repeats the read once its response fits. */
  defer(read: DeferredRead): void {
    this.#deferred.add({ ...read, bytes: Math.min(read.bytes, admittedBytesMax) });
  }

  /** Closes stalled connections, largest first, if that takes the total with `bytes` below the soft limit. */
  #makeSpace(bytes: number): boolean {
    const allowedBytes = unreadBytesSoftMax - bytes;
    if (this.#bytes <= allowedBytes) return true;
    const stalled: [Socket, number][] = [];
    let activeBytes = this.#bytes;
    const nowMs = this.#clock.nowMs();
    for (const [socket, backlog] of this.#backlogs) {
      if (backlog.isServing === true || nowMs - backlog.progressMs < graceMs) continue;
      const queuedBytes = queuedBytesOf(socket);
      if (queuedBytes !== backlog.queuedBytes) {
        Object.assign(backlog, { progressMs: nowMs, queuedBytes });
        continue;
      }
      stalled.push([socket, backlog.bytes]);
      activeBytes -= backlog.bytes;
    }
    if (activeBytes > allowedBytes) return false;
    for (const [socket] of stalled.sort(([, a], [, b]) => b - a)) {
      if (this.#bytes <= allowedBytes) break;
      this.#disconnect(socket);
    }
    return true;
  }

  #of(socket: Socket): number {
    return this.#backlogs.get(socket)?.bytes ?? 0;
  }

  #set(socket: Socket, bytes: number): void {
    if (socket.destroyed && bytes > 0) return;
    const backlog = this.#backlogs.get(socket);
    this.#bytes += bytes - (backlog?.bytes ?? 0);
    if (bytes === 0) {
      this.#backlogs.delete(socket);
      return;
    }
    if (backlog !== undefined && bytes >= backlog.bytes) backlog.bytes = bytes;
    else
      this.#backlogs.set(socket, {
        bytes,
        progressMs: this.#clock.nowMs(),
        queuedBytes: queuedBytesOf(socket),
      });
    if (!this.#tracked.has(socket)) {
      this.#tracked.add(socket);
      // Queued responses get no `close` event of their own, so the backlog is cleared when the socket closes.
      socket.once("close", () => this.#set(socket, 0));
    }
    if (this.#bytes > unreadBytesMax) this.#disconnectLargest();
  }

  #disconnectLargest(): void {
    let largest: Socket | undefined;
    let most = 0;
    for (const [socket, { bytes }] of this.#backlogs) {
      if (bytes <= most) continue;
      largest = socket;
      most = bytes;
    }
    if (largest !== undefined) this.#disconnect(largest);
  }

  #disconnect(socket: Socket): void {
    this.#set(socket, 0);
    socket.destroy();
  }
}

/**
 * What the operating system has not yet taken of the write in progress. Node's public counters change only
 * after a complete write, so they would show a slow reader of one large response as stalled. Node's own
 * socket timeout reads this field too.
 */
function queuedBytesOf(socket: Socket): number {
  return (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0;
}

/** The detail of the `too_busy` with which a read is rejected. */
export const tooMuchUnreadText = "too many response bytes are waiting for slow clients on this node";
