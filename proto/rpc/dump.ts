import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";
import { type ServedCodec, servedCodecOf } from "./served.ts";

/**
 * The RPC methods that read a *dump*: all keys of one shard at one revision, for a backup. `open` has the
 * format of a read request and goes to any replica; it pins the state from that encoded key to the end of the
 * shard. `next` requests the pages from the same node. Its responses are scan responses: an empty `rest`
 * means that more pages follow, and `no_replica` that the dump has been released.
 */
export const dumpMethods = { open: 21, next: 22 } as const;

/** A dump that is not read for this long is released. */
export const dumpIdleMs = 30_000;

const schema = {
  OpenedDump: {
    clockMicros: "uint",
    view: "positive",
    /** The shard's encoded end key at the dump; empty if it is the last shard of its keyspace. */
    end: "bytes",
  },
  /**
   * `page` counts from 0, and can be requested again until the next page is. A request without `page`
   * releases the dump.
   */
  DumpPageRequest: { view: "positive", page: "uint?" },
} as const;

export type OpenedDump = TypeOf<typeof schema, "OpenedDump">;
export type DumpPageRequest = TypeOf<typeof schema, "DumpPageRequest">;

const opened = servedCodecOf(codecOf(schema, "OpenedDump"));
export const appendOpenedDump: ServedCodec<OpenedDump>["append"] = opened.append;
export const readOpenedDump: ServedCodec<OpenedDump>["read"] = opened.read;

export const dumpPageRequestCodec: Codec<DumpPageRequest> = codecOf(schema, "DumpPageRequest");
