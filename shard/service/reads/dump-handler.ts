import {
  appendOpenedDump,
  appendReadRejection,
  appendScanPage,
  dumpIdleMs,
  dumpPageRequestCodec,
  noBytes,
  type RawPage,
  type ReadRequest,
  readReadRequest,
  type ShardDescriptor,
} from "#proto";
import { type Cancel, Places } from "#runtime";
import type { Responder } from "#transport";
import { DumpCursor } from "../../store/user-rows.ts";
import { rangeFootprint } from "../../transactions/footprint.ts";
import { type PendingRead, ReadHandler } from "./read-handler.ts";

/** An open dump pins files that compaction has replaced. */
const dumpsMax = 8;
/** A replica does not know the principal of a dump, so all dumps have one owner, and none has a reserve. */
const owner = "backups";
/** Limits of a page, which is encoded without yielding (R13). */
const pageRows = 1_000;
const pageBytes = 256 * 1024;

type Send = (page: RawPage) => void;

interface OpenDump {
  readonly cursor: DumpCursor;
  readonly clockMicros: number;
  /** The number of the page that was last requested; -1 before the first. */
  page: number;
  /** The page that was last requested, or the requests that wait while it is read. */
  last: RawPage | Send[];
  cancel: Cancel;
  readonly freePlace: () => void;
}

/** Serves point-in-time dumps of a shard's keys, page by page, for backups. */
export class DumpHandler extends ReadHandler<ReadRequest> {
  protected override readonly kind = "dump";
  readonly #dumps = new Map<number, OpenDump>();
  readonly #places = new Places(dumpsMax, "shard dumps are open");
  #opened = 0;

  /**
   * Serves a page of an open dump.
   * @throws ProtocolError
   */
  next(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const { view: id, page } = dumpPageRequestCodec.decode(message.subarray(start, end));
    const dump = this.#dumps.get(id);
    const isRetry = page === dump?.page;
    const isNext = dump !== undefined && page === dump.page + 1 && (page === 0 || !Array.isArray(dump.last));
    if (dump === undefined || !(isRetry || isNext)) {
      this.#release(id);
      responder.respond(number, { clockMicros: 0, result: { kind: "no_replica" } }, appendReadRejection);
      return;
    }
    this.#resetIdleTimer(id, dump);
    const send: Send = (found) => {
      const bytes = found.rows.reduce((sum, { length }) => sum + length, 0);
      responder.respond(number, found, appendScanPage, bytes);
    };
    if (isNext) readNextPage(dump, [send]);
    else if (Array.isArray(dump.last)) dump.last.push(send);
    else send(dump.last);
  }

  close(): void {
    for (const id of [...this.#dumps.keys()]) this.#release(id);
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
    const detail = this.#places.rejectionOf(owner);
    if (detail !== undefined) {
      const result = { kind: "too_busy", rejectedBy: "open_dumps", detail } as const;
      responder.respond(number, { clockMicros, result }, appendReadRejection);
      return;
    }
    const { keyspace, key: start } = request;
    const cursor = new DumpCursor(this.engine, { keyspace, start, end }, watermarkMs);
    this.#opened += 1;
    const id = this.#opened;
    const freePlace = this.#places.take(owner);
    const dump: OpenDump = { cursor, clockMicros, page: -1, last: [], cancel: () => {}, freePlace };
    this.#dumps.set(id, dump);
    this.#resetIdleTimer(id, dump);
    responder.respond(number, { clockMicros, view: id, end }, appendOpenedDump);
  }

  #resetIdleTimer(id: number, dump: OpenDump): void {
    dump.cancel();
    dump.cancel = this.clock.after(dumpIdleMs, () => this.#release(id));
  }

  #release(id: number): void {
    const dump = this.#dumps.get(id);
    if (dump === undefined) return;
    this.#dumps.delete(id);
    dump.cancel();
    dump.freePlace();
    dump.cursor.close();
  }
}

function readNextPage(dump: OpenDump, waiting: Send[]): void {
  dump.page += 1;
  dump.last = waiting;
  dump.cursor.next(pageRows, pageBytes, (found) => {
    const rest = found === undefined ? undefined : noBytes;
    const page = {
      clockMicros: dump.clockMicros,
      stalenessMs: undefined,
      rows: found ?? [],
      rest,
      upTo: undefined,
    };
    dump.last = page;
    for (const send of waiting) send(page);
  });
}
