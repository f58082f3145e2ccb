/**
 * The history names a key `keyspace:key`, so that names sort like the keys of each keyspace.
 * @module
 */
import { keyOf } from "../router-calls.ts";

/** The keyspaces of the workload are named after their partitioning. */
export const keyspaces = ["hash", "range"] as const;

/** A keyspace that is created and deleted under load. Transactions write to it, but nothing reads it. */
export const scratchKeyspace = "scratch";

/** From `start` up to, but not including, `end`. Both are in one keyspace. */
export interface NameRange {
  readonly start: string;
  readonly end: string;
}

export function addressOf(name: string): { readonly keyspace: string; readonly key: Uint8Array } {
  const colon = name.indexOf(":");
  return { keyspace: name.slice(0, colon), key: keyOf(name.slice(colon + 1)) };
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

export function nameOf(keyspace: string, key: Uint8Array): string {
  return `${keyspace}:${textOf(key)}`;
}

export function isWithin(name: string, { start, end }: NameRange): boolean {
  return start <= name && name < end;
}

/** Returns a range that contains all keys of the workload with this prefix. */
export function prefixRange(prefix: string): NameRange {
  return { start: prefix, end: `${prefix}ÿ` };
}

/** Returns names that alternate between the keyspaces. Their first bytes fall into different range shards. */
export function spreadNames(prefix: string, count: number): string[] {
  const starts = ["hash:", "range:!", "hash:", "range:á", "hash:", "range:a"];
  return Array.from({ length: count }, (_, i) => `${starts[i % starts.length]}${prefix}/${i}`);
}

const leasePrefix = "lease:";

/** The history treats a lease as a key with this name. */
export function leaseName(id: string): string {
  return `${leasePrefix}${id}`;
}

export function leaseIdOf(name: string): string | undefined {
  return name.startsWith(leasePrefix) ? name.slice(leasePrefix.length) : undefined;
}
