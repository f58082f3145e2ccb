import type { ByteWriter } from "../codec/byte-writer.ts";
import { decode, encode, FieldReader } from "../codec/msgpack.ts";
import { type ReadRejection, readReadRejection } from "./kv.ts";

/**
 * The RPC methods that read a *dump*: all keys of one shard at one revision, for a backup. `open` has the
 * format of a read request and goes to any replica; it pins the state from that encoded key to the end of the
 * shard. `next` requests the pages from the same node. Its responses are scan responses: an empty `rest`
 * means that more pages follow, and `no_replica` that the dump has been released.
 */
export const dumpMethods = { open: 21, next: 22 } as const;

/** A dump that is not read for this long is released. */
export const dumpIdleMs = 30_000;

export interface OpenedDump {
  readonly clockMicros: number;
  readonly view: number;
  /** The shard's encoded end key at the dump; empty if it is the last shard of its keyspace. */
  readonly end: Uint8Array;
}

const opened = 1;

export function appendOpenedDump(to: ByteWriter, { clockMicros, view, end }: OpenedDump): void {
  to.u8(opened);
  to.bytes(encode([clockMicros, view, end]));
}

/** @throws ProtocolError */
export function readOpenedDump(
  message: Uint8Array,
  start: number,
  end: number,
): OpenedDump | { readonly clockMicros: number; readonly result: ReadRejection } {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  const f = new FieldReader(decode(message.subarray(start + 1, end)), "open dump response");
  return { clockMicros: f.integer(), view: f.integer(1), end: f.bytes().slice() };
}

/**
 * `page` counts from 0, and can be requested again until the next page is. A request without `page` releases
 * the dump.
 */
export interface DumpPageRequest {
  readonly view: number;
  readonly page?: number;
}

export function encodeDumpPageRequest({ view, page }: DumpPageRequest): Uint8Array {
  return encode([view, page ?? null]);
}

/** @throws ProtocolError */
export function decodeDumpPageRequest(bytes: Uint8Array): DumpPageRequest {
  const f = FieldReader.of(bytes, "dump page request");
  const view = f.integer(1);
  const page = f.optional((r) => r.integer());
  return page === undefined ? { view } : { view, page };
}
