/** The program of a reader thread, and its messages. @module */
import type { MessagePort } from "node:worker_threads";
import type { DiskRead, KeyRead, RangeRead } from "../contract/disk-reader.ts";
import { BlockWriter } from "../rows/block.ts";
import type { NativeIterator } from "./rocks-binding.ts";
import type { SharedDatabase, Sharing } from "./shared-database.ts";

export interface ReaderSetup extends Sharing {
  readonly role: "reader";
  readonly openEnd: string;
  /** A request ends with the row that reaches this time or size, so that others get their turn. */
  readonly requestMsMax: number;
  readonly requestBytesMax: number;
}

type Bounds = Pick<RangeRead, "family" | "start" | "end">;
type Limits = Pick<RangeRead, "limit" | "maxBytes" | "aheadBytes">;
/** Takes the first `length` bytes of `source` as the next key or value. */
type AddField = (source: Buffer, length: number) => void;

interface Cursor {
  readonly family: Bounds["family"];
  readonly iterator: NativeIterator;
}

export type ReaderRequest =
  | { readonly kind: "read"; readonly reads: readonly DiskRead[] }
  | { readonly kind: "open"; readonly cursor: number; readonly range: Bounds }
  | { readonly kind: "next"; readonly cursor: number; readonly limits: Limits }
  | { readonly kind: "close"; readonly cursor: number }
  | { readonly kind: "stop" };

/**
 * The message of an error, or `f32 duration in ms | results`. A result is its fields, each `i32
 * length | bytes`, and then `i32 -1` if it is finished or `i32 -2` if not. Numbers are little-endian. The
 * result of `next` has one field: the block of its rows.
 */
export type ReaderResponse = string | ArrayBuffer;

/** A scan that has paid for its seek reads at least one block. */
const blockBytes = 4096;

/** RocksDB turns off the kernel's readahead, so a cursor would otherwise wait for the disk at each block. */
const iteratorOptions = {
  scan: { fillCache: true, asyncIO: false },
  cursor: { fillCache: false, asyncIO: false, readaheadSize: 256 * 1024 },
};

/** Responds to each request, in order. */
export function serveReads(port: MessagePort, database: SharedDatabase, setup: ReaderSetup): void {
  const server = new ReadServer(database, setup);
  port.on("message", (request: ReaderRequest) => {
    if (request.kind === "stop") {
      server.close();
      return port.close();
    }
    const response = server.respond(request);
    port.postMessage(response, typeof response === "string" ? [] : [response]);
  });
}

/** Reads rows from the shared database, and encodes them as responses. */
class ReadServer {
  readonly #database: SharedDatabase;
  readonly #setup: ReaderSetup;
  /** The library allocates what does not fit these two buffers. Their unused pages take no memory. */
  readonly #keys: Buffer;
  #values: Buffer;
  readonly #lengths = new Uint32Array(new ArrayBuffer(8));
  readonly #cursors = new Map<number, Cursor>();
  readonly #block = new BlockWriter();
  readonly #addToBlock: AddField = (source, length) => this.#block.add(source, length);
  #response: Buffer;
  #responseBytes = 0;
  #startMs = 0;

  constructor(database: SharedDatabase, setup: ReaderSetup) {
    this.#database = database;
    this.#setup = setup;
    this.#keys = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
    this.#values = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
    this.#response = Buffer.allocUnsafeSlow(2 * setup.requestBytesMax);
    for (const column of Object.values(database.columns)) {
      column.setDefaultKeyBuffer(this.#keys);
      column.setDefaultValueBuffer(this.#values);
      column.setIteratorState(Buffer.from(this.#lengths.buffer));
    }
  }

  respond(request: Exclude<ReaderRequest, { kind: "stop" }>): ReaderResponse {
    this.#startMs = performance.now();
    this.#responseBytes = 4;
    try {
      this.#serve(request);
    } catch (error) {
      return (error as Error).message;
    }
    this.#response.writeFloatLE(performance.now() - this.#startMs, 0);
    const sent = Buffer.allocUnsafeSlow(this.#responseBytes);
    this.#response.copy(sent, 0, 0, this.#responseBytes);
    return sent.buffer as ArrayBuffer;
  }

  close(): void {
    for (const { iterator } of this.#cursors.values()) iterator.return();
    for (const column of Object.values(this.#database.columns)) column.close();
  }

  #serve(request: Exclude<ReaderRequest, { kind: "stop" }>): void {
    switch (request.kind) {
      case "read":
        return this.#readAll(request.reads);
      case "open": {
        const { cursor, range } = request;
        this.#cursors.set(cursor, { family: range.family, iterator: this.#iterate(range, false, "cursor") });
        return;
      }
      case "next":
        return this.#readPage(this.#cursors.get(request.cursor) as Cursor, request.limits);
      case "close":
        this.#cursors.get(request.cursor)?.iterator.return();
        this.#cursors.delete(request.cursor);
    }
  }

  #readAll(reads: readonly DiskRead[]): void {
    for (const read of reads) {
      if ("key" in read) this.#readKey(read);
      else this.#readRange(read);
      if (this.#isSpent()) return;
    }
  }

  #readKey({ family, key }: KeyRead): void {
    const found = this.#database.columns[family].getSync(Buffer.from(key, "latin1"), 0);
    if (typeof found === "number") this.#addField(this.#values, found);
    else if (found !== undefined) this.#addField(this.#makeRoomFor(found), found.length);
    this.#endResult(true);
  }

  #readRange(read: RangeRead): void {
    const iterator = this.#iterate(read, read.reverse, "scan");
    try {
      this.#endResult(this.#readRows(iterator, read, this.#addField));
    } finally {
      iterator.return();
    }
  }

  #readPage({ family, iterator }: Cursor, limits: Limits): void {
    this.#block.reset();
    const maxBytes = Math.min(limits.maxBytes, this.#setup.requestBytesMax);
    const isFinished = this.#readRows(iterator, { ...limits, maxBytes }, this.#addToBlock);
    const block = this.#block.finish(family);
    this.#addField(block, block.length);
    this.#endResult(isFinished);
  }

  #iterate({ family, start, end }: Bounds, reverse: boolean, kind: "scan" | "cursor"): NativeIterator {
    const { binding, columns } = this.#database;
    const { constants } = binding;
    const bounds = end === this.#setup.openEnd ? start : start + end;
    if (this.#keys.write(bounds, "latin1") < bounds.length)
      throw new Error("the bounds of a range are too long");
    const flags = constants.ITERATOR_INCLUDE_VALUES_FLAG | (reverse ? constants.ITERATOR_REVERSE_FLAG : 0);
    const options = iteratorOptions[kind];
    return new binding.Iterator(columns[family], flags, start.length, start.length, bounds.length, options);
  }

  /** @returns whether the iterator has ended */
  #readRows(iterator: NativeIterator, { limit, maxBytes, aheadBytes }: Limits, add: AddField): boolean {
    let endBytes = maxBytes + aheadBytes;
    let bytes = 0;
    for (let rows = 1; ; rows++) {
      const rowBytes = this.#readRow(iterator, add);
      if (rowBytes === undefined) return true;
      bytes += rowBytes;
      if (rows >= limit) endBytes = Math.min(endBytes, bytes + aheadBytes);
      if (bytes >= endBytes || (bytes >= blockBytes && this.#isSpent())) return false;
    }
  }

  /** @returns the size of the row; undefined at the end */
  #readRow(iterator: NativeIterator, add: AddField): number | undefined {
    const row = iterator.next();
    const isShared = typeof row === "number";
    if (isShared && row !== this.#database.binding.constants.ITERATOR_RESULT_FAST) return undefined;
    const keyBytes = isShared ? (this.#lengths[0] as number) : row.key.length;
    const valueBytes = isShared ? (this.#lengths[1] as number) : row.value.length;
    add(isShared ? this.#keys : row.key, keyBytes);
    add(isShared ? this.#values : this.#makeRoomFor(row.value), valueBytes);
    return keyBytes + valueBytes;
  }

  /**
   * Enlarges the shared buffer to fit values like this one, which the library had to allocate. Large values
   * create too few objects to start a collection, so each thread would keep 64 MiB of dead ones (ADR 34).
   */
  #makeRoomFor(value: Buffer): Buffer {
    if (value.length <= this.#values.length) return value;
    this.#values = Buffer.allocUnsafeSlow(2 * value.length);
    for (const column of Object.values(this.#database.columns)) column.setDefaultValueBuffer(this.#values);
    return value;
  }

  #isSpent(): boolean {
    const { requestBytesMax, requestMsMax } = this.#setup;
    return this.#responseBytes >= requestBytesMax || performance.now() - this.#startMs >= requestMsMax;
  }

  /** Leaves space for the end of the result. */
  readonly #addField: AddField = (source, length) => {
    const neededBytes = this.#responseBytes + length + 8;
    if (neededBytes > this.#response.length) this.#response = Buffer.concat([this.#response], neededBytes);
    this.#responseBytes = this.#response.writeInt32LE(length, this.#responseBytes);
    this.#responseBytes += source.copy(this.#response, this.#responseBytes, 0, length);
  };

  #endResult(isFinished: boolean): void {
    this.#responseBytes = this.#response.writeInt32LE(isFinished ? -1 : -2, this.#responseBytes);
  }
}
