import type { SpanResult } from "./fan-out.ts";

/** An open snapshot, summed over its shards. */
export interface ListedSnapshot {
  /** The name under which shards know it. */
  readonly name: string;
  /** Undefined if the shards do not store it. */
  readonly id: string | undefined;
  readonly keyspaces: readonly string[];
  readonly shards: number;
  /** Wall clock in ms since 1970. */
  readonly openedMs: number;
  readonly expiresMs: number;
  readonly keptBytes: number;
}

/** Merges the cuts that shards have listed into snapshots, in the order of their names. */
export function snapshotsIn(results: readonly SpanResult[]): ListedSnapshot[] {
  const found = new Map<string, ListedSnapshot>();
  for (const { span, result } of results) {
    if (result.kind !== "listed") continue;
    const keyspace = span.keyspace.descriptor.name;
    for (const { name, id, micros, expiresMs, savedBytes } of result.cuts) {
      const sum = found.get(name);
      const keyspaces = sum?.keyspaces ?? [];
      found.set(name, {
        name,
        id: id === "" ? undefined : id,
        keyspaces: keyspaces.includes(keyspace) ? keyspaces : [...keyspaces, keyspace].sort(),
        shards: (sum?.shards ?? 0) + 1,
        openedMs: Math.max(sum?.openedMs ?? 0, Math.floor(micros / 1000)),
        expiresMs: Math.min(sum?.expiresMs ?? expiresMs, expiresMs),
        keptBytes: (sum?.keptBytes ?? 0) + savedBytes,
      });
    }
  }
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}
