import { rangesOverlap } from "#proto";
import { encodedRange } from "../../core/routes/key-ranges.ts";
import { decodeSnapshotId, openedMsOf, type SnapshotId } from "../../core/routes/snapshot-id.ts";
import type { Span, SpanResult } from "./fan-out.ts";

/** An open snapshot, summed over its shards. */
export interface ListedSnapshot {
  /** The name under which shards know it. */
  readonly name: string;
  /** The snapshot's id; undefined if the shards do not store it, or if it reaches none of them. */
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
      const decoded = decodeSnapshotId(id);
      // A cut has the time of an earlier snapshot if its shard has not changed since.
      const openedMs = (decoded && openedMsOf(decoded)) ?? Math.floor(micros / 1000);
      found.set(name, {
        name,
        id: sum?.id ?? (decoded !== undefined && reaches(decoded, span) ? id : undefined),
        keyspaces: keyspaces.includes(keyspace) ? keyspaces : [...keyspaces, keyspace].sort(),
        shards: (sum?.shards ?? 0) + 1,
        openedMs: Math.max(sum?.openedMs ?? 0, openedMs),
        expiresMs: Math.min(sum?.expiresMs ?? expiresMs, expiresMs),
        keptBytes: (sum?.keptBytes ?? 0) + savedBytes,
      });
    }
  }
  return [...found.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Whether a close by the id goes to the span's shard. A split also copies a cut to shards outside the
 * snapshot's range, where only its name can close it (R71).
 */
function reaches({ range }: SnapshotId, { keyspace, start, end }: Span): boolean {
  const scope = encodedRange(keyspace.descriptor, range);
  return rangesOverlap(scope.start, scope.end, start, end);
}
