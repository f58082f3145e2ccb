/**
 * The program of a reader thread, and its messages. A thread starts from the source text of `serveReads`, so
 * it loads no module, and starts alike from the sources, the build and the server's bundle. That function
 * must therefore use nothing of this module but types.
 * @module
 */
import type { MessagePort } from "node:worker_threads";
import type { DiskRead, KeyRead, RangeRead } from "../contract/disk-reader.ts";
import type { NativeIterator } from "./rocks-binding.ts";
import type { SharedDatabase, Sharing } from "./shared-database.ts";

export interface ReaderSetup extends Sharing {
  readonly openEnd: string;
  /** A request ends with the row that reaches this time or size, so that others get their turn. */
  readonly requestMsMax: number;
  readonly requestBytesMax: number;
}

type Bounds = Pick<RangeRead, "family" | "start" | "end">;
type Limits = Pick<RangeRead, "limit" | "maxBytes" | "aheadBytes">;

export type ReaderRequest =
  | { readonly kind: "read"; readonly reads: readonly DiskRead[] }
  | { readonly kind: "open"; readonly cursor: number; readonly range: Bounds }
  | { readonly kind: "next"; readonly cursor: number; readonly limits: Limits }
  | { readonly kind: "close"; readonly cursor: number }
  | { readonly kind: "stop" };

/**
 * The message of an error, or `f32 duration in ms | results`. A result is its fields, each `i32
 * length | bytes`, and then `i32 -1` if it is finished or `i32 -2` if not. Numbers are little-endian.
 */
export type ReaderResponse = string | ArrayBuffer;

/** Responds to each request, in order. */
// biome-ignore lint/complexity/noExcessiveLinesPerFunction: its text is a whole program, with its helpers
export function serveReads(port: MessagePort, database: SharedDatabase, setup: ReaderSetup): void {
  const { binding, columns } = database;
  const { constants } = binding;
  // A scan that has paid for its seek reads at least one block.
  const blockBytes = 4096;
  // RocksDB turns off the kernel's readahead, so a cursor would otherwise wait for the disk at each block.
  const iterators = {
    scan: { fillCache: true, asyncIO: false },
    cursor: { fillCache: false, asyncIO: false, readaheadSize: 256 * 1024 },
  };
  // The library allocates what does not fit these buffers. Their unused pages take no memory.
  const keys = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
  const values = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
  const lengths = new Uint32Array(new ArrayBuffer(8));
  const cursors = new Map<number, NativeIterator>();
  let response = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
  let responseBytes = 0;
  let startMs = 0;

  for (const column of Object.values(columns)) {
    column.setDefaultKeyBuffer(keys);
    column.setDefaultValueBuffer(values);
    column.setIteratorState(Buffer.from(lengths.buffer));
  }

  function isSpent(): boolean {
    return responseBytes >= setup.requestBytesMax || performance.now() - startMs >= setup.requestMsMax;
  }

  /** Leaves space for the end of the result. */
  function addField(source: Buffer, length: number): number {
    const neededBytes = responseBytes + length + 8;
    if (neededBytes > response.length) response = Buffer.concat([response], neededBytes);
    responseBytes = response.writeInt32LE(length, responseBytes);
    responseBytes += source.copy(response, responseBytes, 0, length);
    return length;
  }

  function endResult(isFinished: boolean): void {
    responseBytes = response.writeInt32LE(isFinished ? -1 : -2, responseBytes);
  }

  function readKey({ family, key }: KeyRead): void {
    const found = columns[family].getSync(Buffer.from(key, "latin1"), 0);
    if (typeof found === "number") addField(values, found);
    else if (found !== undefined) addField(found, found.length);
    endResult(true);
  }

  function iterate(
    { family, start, end }: Bounds,
    reverse: boolean,
    kind: keyof typeof iterators,
  ): NativeIterator {
    const bounds = end === setup.openEnd ? start : start + end;
    if (keys.write(bounds, "latin1") < bounds.length) throw new Error("the bounds of a range are too long");
    const flags = constants.ITERATOR_INCLUDE_VALUES_FLAG | (reverse ? constants.ITERATOR_REVERSE_FLAG : 0);
    const options = iterators[kind];
    return new binding.Iterator(columns[family], flags, start.length, start.length, bounds.length, options);
  }

  /** @returns the size of the row; undefined at the end */
  function readRow(iterator: NativeIterator): number | undefined {
    const row = iterator.next();
    if (typeof row !== "number")
      return addField(row.key, row.key.length) + addField(row.value, row.value.length);
    if (row !== constants.ITERATOR_RESULT_FAST) return undefined;
    return addField(keys, lengths[0] as number) + addField(values, lengths[1] as number);
  }

  function readRows(iterator: NativeIterator, { limit, maxBytes, aheadBytes }: Limits): void {
    let endBytes = maxBytes + aheadBytes;
    let bytes = 0;
    for (let rows = 1; ; rows++) {
      const rowBytes = readRow(iterator);
      if (rowBytes === undefined) return endResult(true);
      bytes += rowBytes;
      if (rows >= limit) endBytes = Math.min(endBytes, bytes + aheadBytes);
      if (bytes >= endBytes || (bytes >= blockBytes && isSpent())) return endResult(false);
    }
  }

  function readRange(read: RangeRead): void {
    const iterator = iterate(read, read.reverse, "scan");
    try {
      readRows(iterator, read);
    } finally {
      iterator.return();
    }
  }

  function readAll(reads: readonly DiskRead[]): void {
    for (const read of reads) {
      if ("key" in read) readKey(read);
      else readRange(read);
      if (isSpent()) return;
    }
  }

  function serve(request: ReaderRequest): void {
    switch (request.kind) {
      case "read":
        return readAll(request.reads);
      case "open":
        cursors.set(request.cursor, iterate(request.range, false, "cursor"));
        return;
      case "next":
        return readRows(cursors.get(request.cursor) as NativeIterator, request.limits);
      case "close":
        cursors.get(request.cursor)?.return();
        cursors.delete(request.cursor);
        return;
      default:
        for (const iterator of cursors.values()) iterator.return();
        for (const column of Object.values(columns)) column.close();
        port.close();
    }
  }

  port.on("message", (request: ReaderRequest) => {
    startMs = performance.now();
    responseBytes = 4;
    try {
      serve(request);
    } catch (error) {
      return port.postMessage((error as Error).message);
    }
    response.writeFloatLE(performance.now() - startMs, 0);
    const sent = Buffer.allocUnsafeSlow(responseBytes);
    response.copy(sent, 0, 0, responseBytes);
    port.postMessage(sent.buffer, [sent.buffer as ArrayBuffer]);
  });
}
