import {
  appendOpenedView,
  appendReadRefusal,
  appendScanPage,
  decodeViewPageRequest,
  noBytes,
  type RawPage,
  type ReadRequest,
  readReadRequest,
  type ShardDescriptor,
  viewIdleMs,
} from "#proto";
import type { GroupHost } from "#raft/host";
import type { Cancel, Clock } from "#runtime";
import type { Engine } from "#storage";
import type { Asker } from "#transport";
import type { OverdueReads } from "../expiry/overdue-reads.ts";
import { SnapshotCursor } from "../store/user-rows.ts";
import type { LocalShards } from "./local-shards.ts";
import { type Question, ReadingDoor } from "./read-handler.ts";
import type { ReadPace } from "./read-throttle.ts";

/** An open snapshot pins files that compaction has replaced. */
const viewsMax = 8;
/** Limits of a page, which is read without yielding (R13). */
const pageRows = 1_000;
const pageBytes = 256 * 1024;

interface View {
  readonly cursor: SnapshotCursor;
  readonly clockMicros: number;
  /** The number of the page in `last`; -1 before the first. */
  page: number;
  last: RawPage | undefined;
  cancel: Cancel;
}

/** Serves point-in-time snapshots of a shard's keys, page by page, for backups. */
export class ViewDoor extends ReadingDoor<ReadRequest> {
  readonly #clock: Clock;
  readonly #views = new Map<number, View>();
  #opened = 0;

  constructor(
    host: GroupHost,
    engine: Engine,
    shards: LocalShards,
    pace: ReadPace,
    overdue: OverdueReads,
    clock: Clock,
  ) {
    super(host, engine, shards, pace, overdue);
    this.#clock = clock;
  }

  /** Serves a page of an open snapshot. @throws ProtocolError */
  next(asker: Asker, number: number, message: Uint8Array, start: number, end: number): void {
    const { view: id, page } = decodeViewPageRequest(message.subarray(start, end));
    const view = this.#views.get(id);
    const found = view === undefined || page === undefined ? undefined : pageOf(view, page);
    if (view === undefined || found === undefined) {
      this.#end(id);
      asker.answer(number, { clockMicros: 0, result: { kind: "no_replica" } }, appendReadRefusal);
      return;
    }
    this.#keep(id, view);
    const bytes = found.rows.reduce((sum, { length }) => sum + length, 0);
    asker.answer(number, found, appendScanPage, bytes);
  }

  close(): void {
    for (const id of [...this.#views.keys()]) this.#end(id);
  }

  protected override parse(message: Uint8Array, start: number, end: number): ReadRequest {
    return readReadRequest(message, start, end);
  }

  protected override keyOf({ key }: ReadRequest): Uint8Array {
    return key;
  }

  protected override answer(
    { request, shard, asker, number }: Question<ReadRequest>,
    { end }: ShardDescriptor,
  ): void {
    const { clockMicros, watermarkMs } = shard.machine;
    if (this.#views.size >= viewsMax) {
      const result = {
        kind: "too_busy",
        detail: `${viewsMax} shard snapshots are already open on this node`,
      } as const;
      asker.answer(number, { clockMicros, result }, appendReadRefusal);
      return;
    }
    const { keyspace, key: start } = request;
    const cursor = new SnapshotCursor(this.engine, { keyspace, start, end }, watermarkMs);
    this.#opened += 1;
    const id = this.#opened;
    const view: View = { cursor, clockMicros, page: -1, last: undefined, cancel: () => {} };
    this.#views.set(id, view);
    this.#keep(id, view);
    asker.answer(number, { clockMicros, view: id, end }, appendOpenedView);
  }

  #keep(id: number, view: View): void {
    view.cancel();
    view.cancel = this.#clock.after(viewIdleMs, () => this.#end(id));
  }

  #end(id: number): void {
    const view = this.#views.get(id);
    if (view === undefined) return;
    this.#views.delete(id);
    view.cancel();
    view.cursor.close();
  }
}

/** Returns the next page, or the last one again for a retry; undefined for any other. */
function pageOf(view: View, page: number): RawPage | undefined {
  if (page === view.page) return view.last;
  if (page !== view.page + 1) return undefined;
  const found = view.cursor.next(pageRows, pageBytes);
  const rows = found ?? [];
  const rest = found === undefined ? undefined : noBytes;
  view.page = page;
  view.last = { clockMicros: view.clockMicros, stalenessMs: undefined, rows, rest, upTo: undefined };
  return view.last;
}
