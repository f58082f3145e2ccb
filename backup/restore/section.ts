/**
 * What a restore reads from any source.
 * @module
 */

import type { Configuration } from "../format/configuration.ts";
import type { Row } from "../format/rows.ts";
import { Batcher } from "./bulk-put.ts";
import type { SourceKeyspace } from "./saved-keyspace.ts";

export interface SavedRow extends Row {
  /** The revision in the source. */
  readonly revision: number;
}

export function savedRowOf({ key, value, contentType, ttlMs, expiresMs }: Row, revision: number): SavedRow {
  return { key, value, contentType, ttlMs, expiresMs, revision };
}

/** Rows of one keyspace of the source. */
export interface SavedRows {
  readonly keyspace: string;
  readonly rows: readonly SavedRow[];
}

/**
 * The selected content of a source, after it has passed all checks: all of it, or with `--stream` one part.
 * It is valid until the next section is requested.
 */
export interface Section {
  /** The time of an archive's state, in µs since 1970. */
  readonly time?: number;
  /** The time or times that the content shows, for the user. */
  readonly asOf: string;
  /** The id of an archive. */
  readonly archive?: string;
  /** The latest state was requested, but a gap keeps later writes of some keyspaces out of it. */
  readonly lacksLaterWrites?: boolean;
  /** An upper bound of the source's revisions, at any of its times. */
  readonly lastRevision: number;
  /** Whether the content is the state at one time. */
  readonly isConsistent: boolean;
  readonly configuration: Configuration | undefined;
  /** The keyspaces that a single backup lacks, because they were deleted while it ran. */
  readonly omitted?: readonly string[];
  readonly keyspaces: readonly SourceKeyspace[];
  /** Whether the rows come in the order of the keyspaces' names, and then of their keys. */
  readonly isSorted: boolean;
  /** Yields each key's row once, including the expired ones. A batch of writes ends at each `undefined`. */
  rows(): AsyncIterable<SavedRows | undefined>;
  /** The same rows by shard, if the source can read those independently. */
  readonly shards?: readonly Section["rows"][];
}

/**
 * Regroups a section's rows into batches that the cluster accepts. Consecutive batches come from different
 * shards where possible, so that those in flight have different leaders.
 */
export async function* batchesIn(
  section: Pick<Section, "rows" | "shards">,
  shardsAtOnce: number,
): AsyncIterable<SavedRows> {
  const waiting = [...(section.shards ?? [() => section.rows()])];
  const open = new Set<AsyncGenerator<SavedRows, void>>();
  try {
    while (waiting.length > 0 || open.size > 0) {
      for (const rows of waiting.splice(0, shardsAtOnce - open.size)) open.add(batched(rows()));
      for (const batches of open) {
        const next = await batches.next();
        if (next.done === true) open.delete(batches);
        else yield next.value;
      }
    }
  } finally {
    for (const batches of open) await batches.return();
  }
}

async function* batched(source: AsyncIterable<SavedRows | undefined>): AsyncGenerator<SavedRows, void> {
  const batcher = new Batcher<SavedRow>();
  let keyspace = "";
  const filled = (rows: readonly SavedRow[] | undefined): readonly SavedRows[] =>
    rows === undefined ? [] : [{ keyspace, rows }];
  for await (const some of source) {
    if (some?.keyspace !== keyspace) yield* filled(batcher.take());
    keyspace = some?.keyspace ?? keyspace;
    for (const row of some?.rows ?? []) {
      const full = batcher.add(row);
      if (full !== undefined) yield* filled(full);
    }
  }
  yield* filled(batcher.take());
}

/** Opens a source. It reports the keys that it has checked to `onKeys`. */
export type Sections = (onKeys: (keys: number) => void) => AsyncIterable<Section>;
