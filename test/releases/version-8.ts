/** What the recording `version-8.tar.gz` holds, and what its recorder and its test share. @module */
import type { Kvorum, ScrubAdmin } from "#client";
import { shardsOf } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { until } from "../support/wait.ts";

export interface Version8 {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  readonly shards: readonly object[];
  /** The finished splits and merges. */
  readonly operations: readonly object[];
  /** The scrub that an operator has requested. */
  readonly scrub: object;
  /** The estimated size of the keyspace `sampled`. */
  readonly sampledBytes: number;
}

/** The settings of cluster version 8. */
export const settings = { scrub_interval_ms: 2_592_000_000, merge_empty: true } as const;

/** The keyspace `ranges` has a pinned boundary at this key. Its other boundaries come from splits by size. */
export const pinnedKey = "m";

export async function shardCountOf(client: HttpClient, name: string): Promise<number> {
  return (await shardsOf(client)).filter(({ keyspace }) => keyspace === name).length;
}

export async function readSampledBytes(client: HttpClient): Promise<number> {
  return (await shardsOf(client)).find(({ keyspace }) => keyspace === "sampled")?.bytes ?? 0;
}

export async function readOperations(kv: Kvorum): Promise<object[]> {
  const operations = await kv.admin.listOperations();
  return operations
    .filter(({ kind }) => kind === "split" || kind === "merge")
    .map(({ id, kind, shard, state, reason }) => ({ id, kind, shard, state, reason }));
}

/** Runs a scrub of all shards to its end. */
export async function scrub(admin: ScrubAdmin): Promise<object> {
  const { id } = await admin.startScrub();
  return until("the scrub is done", async () => {
    const { run } = await admin.getScrub();
    return run?.id === id && run?.state === "done" ? run : undefined;
  });
}
