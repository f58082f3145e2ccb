/** Reads and compares keyspaces whose values do not fit in memory. @module */
import { crc32 } from "node:zlib";
import { bytes, type Kvorum } from "#client";

interface Row {
  readonly digest: number;
  readonly contentType: string;
  readonly expiresMs: number;
}

export type State = ReadonlyMap<string, Row>;

/** A restore keeps the time at which a key expires to within this. */
const expirySlackMs = 5_000;

export function digestOf(value: Uint8Array): number {
  return crc32(value);
}

/** Reads all keys but those of leases, which an archive omits. */
export async function readState(kv: Kvorum): Promise<State> {
  const state = new Map<string, Row>();
  for await (const { key, value, contentType, expires, lease } of kv.at("", bytes).scan({})) {
    const expiresMs = expires?.getTime() ?? Number.MAX_SAFE_INTEGER;
    if (lease === undefined) state.set(key, { digest: digestOf(value), contentType, expiresMs });
  }
  return state;
}

/** A key that has expired by `nowMs` may be absent from either state. */
export function differingKeys(expected: State, found: State, nowMs: number): readonly string[] {
  return [...new Set([...expected.keys(), ...found.keys()])].filter((key) => {
    const [a, b] = [expected.get(key), found.get(key)];
    if (a === undefined || b === undefined) return ((a ?? b)?.expiresMs ?? 0) > nowMs + expirySlackMs;
    const isSameExpiry = Math.abs(a.expiresMs - b.expiresMs) <= expirySlackMs;
    return a.digest !== b.digest || a.contentType !== b.contentType || !isSameExpiry;
  });
}

/** @throws Error unless `keys` is empty */
export function assertNone(keys: readonly string[], what: string): void {
  if (keys.length > 0) throw new Error(`${keys.length} ${what}, such as ${keys.slice(0, 5).join(", ")}`);
}
