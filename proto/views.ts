import type { ByteWriter } from "./byte-writer.ts";
import { decode, encode, FieldReader } from "./codec.ts";
import { type ReadRefusal, readReadRefusal } from "./kv.ts";

/**
 * How routers read all that a shard holds as of one moment. `open` is asked as a read of a key is, of any replica: it
 * holds on to the state from that encoded key on to the shard's end. `next` asks the same node for the pages of it,
 * whose answers are those of a scan: an empty `rest` says that more follows, `no_replica` that the view is gone.
 */
export const viewMethods = { open: 21, next: 22 } as const;

/** A view that nobody has read from for so long is given up, ms. */
export const viewIdleMs = 30_000;

export interface OpenedView {
  readonly clockMicros: number;
  readonly view: number;
  /** Where the shard ended, encoded; empty: with the keyspace. */
  readonly end: Uint8Array;
}

const opened = 1;

export function appendOpenedView(to: ByteWriter, { clockMicros, view, end }: OpenedView): void {
  to.u8(opened);
  to.bytes(encode([clockMicros, view, end]));
}

/** @throws ProtocolError */
export function readOpenedView(
  message: Uint8Array,
  start: number,
  end: number,
): OpenedView | { readonly clockMicros: number; readonly result: ReadRefusal } {
  const refused = readReadRefusal(message, start, end);
  if (refused !== undefined) return refused;
  const f = new FieldReader(decode(message.subarray(start + 1, end)), "open snapshot response");
  return { clockMicros: f.integer(), view: f.integer(1), end: f.bytes().slice() };
}

/** `page` counts from 0, and may be asked again until the next one is; absent: the view is not needed any more. */
export interface ViewPageRequest {
  readonly view: number;
  readonly page?: number;
}

export function encodeViewPageRequest({ view, page }: ViewPageRequest): Uint8Array {
  return encode([view, page ?? null]);
}

/** @throws ProtocolError */
export function decodeViewPageRequest(bytes: Uint8Array): ViewPageRequest {
  const f = FieldReader.of(bytes, "snapshot page request");
  const view = f.integer(1);
  const page = f.optional((r) => r.integer());
  return page === undefined ? { view } : { view, page };
}
