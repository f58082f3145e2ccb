import type { ByteWriter } from "../codec/byte-writer.ts";
import { decode, encode, FieldReader } from "../codec/msgpack.ts";
import { type ReadRejection, readReadRejection } from "./kv.ts";

/**
 * The RPC methods that read a consistent snapshot of a shard. `open` has the format of a read request and goes to any
 * replica; it pins the state from that encoded key to the end of the shard. `next` requests the pages from the same
 * node. Its responses are scan responses: an empty `rest` means that more pages follow, and `no_replica` that the
 * snapshot has been released.
 */
export const shardSnapshotMethods = { open: 21, next: 22 } as const;

/** A snapshot that is not read for this long is released. */
export const shardSnapshotIdleMs = 30_000;

export interface OpenedSnapshot {
  readonly clockMicros: number;
  readonly view: number;
  /** The shard's encoded end key at the snapshot; empty if it is the last shard of its keyspace. */
  readonly end: Uint8Array;
}

const opened = 1;

export function appendOpenedSnapshot(to: ByteWriter, { clockMicros, view, end }: OpenedSnapshot): void {
  to.u8(opened);
  to.bytes(encode([clockMicros, view, end]));
}

/** @throws ProtocolError */
export function readOpenedSnapshot(
  message: Uint8Array,
  start: number,
  end: number,
): OpenedSnapshot | { readonly clockMicros: number; readonly result: ReadRejection } {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  const f = new FieldReader(decode(message.subarray(start + 1, end)), "open snapshot response");
  return { clockMicros: f.integer(), view: f.integer(1), end: f.bytes().slice() };
}

/**
 * `page` counts from 0, and can be requested again until the next page is. A request without `page` releases the
 * snapshot.
 */
export interface SnapshotPageRequest {
  readonly view: number;
  readonly page?: number;
}

export function encodeSnapshotPageRequest({ view, page }: SnapshotPageRequest): Uint8Array {
  return encode([view, page ?? null]);
}

/** @throws ProtocolError */
export function decodeSnapshotPageRequest(bytes: Uint8Array): SnapshotPageRequest {
  const f = FieldReader.of(bytes, "snapshot page request");
  const view = f.integer(1);
  const page = f.optional((r) => r.integer());
  return page === undefined ? { view } : { view, page };
}
