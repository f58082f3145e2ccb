/**
 * What a process reports of its traffic of the last minute, for `/v1/top`. It needs no quorum.
 * @module
 */
import { fnv1a } from "#runtime";
import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

/** A report has only this many bytes of a key. */
const keyHeadBytesMax = 256;

/** All rates are per second, so those of several processes can be added. `id` is a `keyIdOf`. */
const records = {
  /** `variance` is that of the estimate of `reads + writes`. */
  KeyRate: { id: "string", reads: "number", writes: "number", variance: "number" },
  /** The largest value that one key had in a request or response. */
  LargeValue: { id: "string", bytes: "uint", isWritten: "boolean" },
  AddressRate: { address: "string", requests: "number" },
  TokenRate: {
    name: "string",
    requests: "number",
    bytes: "number",
    held: "number",
    rejected: "number",
    /** The busiest ones. They count a batch once. */
    addresses: "AddressRate[]",
    /** The sum over all addresses, omitted ones included. */
    ofAllAddresses: "number",
  },
  TopReport: {
    reads: "number",
    writes: "number",
    keys: "KeyRate[]",
    /** The estimated rate of the busiest key that `keys` omits. */
    omittedRate: "number",
    /** The variance that the heaviest sample adds. It stands for the requests that no sample caught. */
    sampleVariance: "number",
    values: "LargeValue[]",
    tokens: "TokenRate[]",
  },
} as const;

export type KeyRate = TypeOf<typeof records, "KeyRate">;
export type LargeValue = TypeOf<typeof records, "LargeValue">;
export type TokenRate = TypeOf<typeof records, "TokenRate">;
export type TopReport = TypeOf<typeof records, "TopReport">;
export const topReportCodec: Codec<TopReport> = codecOf(records, "TopReport");

/**
 * Identifies a key by text of bounded length: keyspace, length, the hash of a long key, and its first bytes.
 * `join` copies its parts, so the text keeps no request's buffer alive.
 */
export function keyIdOf(keyspace: string, key: Uint8Array): string {
  const head = Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, keyHeadBytesMax));
  const hash = head.length < key.length ? fnv1a(key) : 0;
  return [keyspace, key.length, hash, head.toString("latin1")].join("/");
}

export interface KeyHead {
  readonly keyspace: string;
  /** The first `keyHeadBytesMax` bytes. */
  readonly head: Uint8Array;
  readonly keyBytes: number;
}

/** @returns undefined if the text is no `keyIdOf` */
export function parseKeyId(id: string): KeyHead | undefined {
  const [, keyspace, keyBytes, head = ""] = /^([^/]+)\/(\d+)\/-?\d+\/(.*)$/s.exec(id) ?? [];
  if (keyspace === undefined) return undefined;
  return { keyspace, head: Buffer.from(head, "latin1"), keyBytes: Number(keyBytes) };
}
