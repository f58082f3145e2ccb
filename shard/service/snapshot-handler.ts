import {
  appendOpenedSnapshot,
  appendReadRejection,
  appendScanPage,
  decodeSnapshotPageRequest,
  noBytes,
  type RawPage,
  type ReadRequest,
  readReadRequest,
  type ShardDescriptor,
  shardSnapshotIdleMs,
} from "#proto";
import type { GroupHost } from "#raft/host";
import type { Cancel, Clock } from "#runtime";
import type { Engine } from "#storage";
import type { Responder } from "#transport";
import { SnapshotCursor } from "../store/user-rows.ts";
import { rangeFootprint } from "../transactions/footprint.ts";
import type { LocalShards } from "./local-shards.ts";
import { type PendingRead, type ReadDelays, ReadHandler } from "./read-handler.ts";
import type { ReadThrottle } from "./read-throttle.ts";

/** An open snapshot pins files that compaction has replaced. */
const snapshotsMax = 8;
/** Limits of a page, which is read without yielding (R13). */
const pageRows = 1_000;
const pageBytes = 256 * 1024;

interface OpenSnapshot {
  readonly cursor: SnapshotCursor;
  readonly clockMicros: number;
  /** The number of the page in `last`; -1 before the first. */
  page: number;
  last: RawPage | undefined;
  cancel: Cancel;
}

/** Serves point-in-time snapshots of a shard's keys, page by page, for backups. */
export class SnapshotHandler extends ReadHandler<ReadRequest> {
  readonly #clock: Clock;
  readonly #snapshots = new Map<number, OpenSnapshot>();
  #opened = 0;

  constructor(
    host: GroupHost,
    engine: Engine,
    shards: LocalShards,
    throttle: ReadThrottle,
    delays: ReadDelays,
    clock: Clock,
  ) {
    super(host, engine, shards, throttle, delays);
    this.#clock = clock;
  }

  /** Serves a page of an open snapshot. @throws ProtocolError */
  next(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const { view: id, page } = decodeSnapshotPageRequest(message.subarray(start, end));
    const snapshot = this.#snapshots.get(id);
    const found = snapshot === undefined || page === undefined ? undefined : pageOf(snapshot, page);
    if (snapshot === undefined || found === undefined) {
      this.#release(id);
      responder.respond(number, { clockMicros: 0, result: { kind: "no_replica" } }, appendReadRejection);
      return;
    }
    this.#resetIdleTimer(id, snapshot);
    const bytes = found.rows.reduce((sum, { length }) => sum + length, 0);
    responder.respond(number, found, appendScanPage, bytes);
  }

  close(): void {
    for (const id of [...this.#snapshots.keys()]) this.#release(id);
  }

  protected override parse(message: Uint8Array, start: number, end: number): ReadRequest {
    return readReadRequest(message, start, end);
  }

  protected override keyOf({ key }: ReadRequest): Uint8Array {
    return key;
  }

  protected override serve(
    read: PendingRead<ReadRequest>,
    { end }: ShardDescriptor,
    stalenessMs: number | undefined,
  ): void {
    const { request, shard, responder, number } = read;
    if (this.waitsForLocks(read, rangeFootprint({ start: request.key, end }), stalenessMs)) return;
    const { clockMicros, watermarkMs } = shard.machine;
    if (this.#snapshots.size >= snapshotsMax) {
      const result = {
        kind: "too_busy",
        detail: `${snapshotsMax} shard snapshots are already open on this node`,
      } as const;
      responder.respond(number, { clockMicros, result }, appendReadRejection);
      return;
    }
    const { keyspace, key: start } = request;
    const cursor = new SnapshotCursor(this.engine, { keyspace, start, end }, watermarkMs);
    this.#opened += 1;
    const id = this.#opened;
    const snapshot: OpenSnapshot = { cursor, clockMicros, page: -1, last: undefined, cancel: () => {} };
    this.#snapshots.set(id, snapshot);
    this.#resetIdleTimer(id, snapshot);
    responder.respond(number, { clockMicros, view: id, end }, appendOpenedSnapshot);
  }

  #resetIdleTimer(id: number, snapshot: OpenSnapshot): void {
    snapshot.cancel();
    snapshot.cancel = this.#clock.after(shardSnapshotIdleMs, () => this.#release(id));
  }

  #release(id: number): void {
    const snapshot = this.#snapshots.get(id);
    if (snapshot === undefined) return;
    this.#snapshots.delete(id);
    snapshot.cancel();
    snapshot.cursor.close();
  }
}

/** Returns the next page, or the last one again for a retry; undefined for any other. */
function pageOf(snapshot: OpenSnapshot, page: number): RawPage | undefined {
  if (page === snapshot.page) return snapshot.last;
  if (page !== snapshot.page + 1) return undefined;
  const found = snapshot.cursor.next(pageRows, pageBytes);
  const rows = found ?? [];
  const rest = found === undefined ? undefined : noBytes;
  snapshot.page = page;
  snapshot.last = { clockMicros: snapshot.clockMicros, stalenessMs: undefined, rows, rest, upTo: undefined };
  return snapshot.last;
}
