/** What the recording `version-7.tar.gz` holds, and what its recorder and its test share. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { keyFileOf, oldKey } from "#backup/testing";
import type { Collection, Kvorum } from "#client";
import type { Contents } from "./contents.ts";
import type { State } from "./features.ts";

export interface Version7 {
  /** Wall clock after the recording, ms. */
  readonly recordedAtMs: number;
  /** The secret of the stored token `ada`. */
  readonly secret: string;
  /** The state of each keyspace in the backup, at the end of the archive and in the standby. */
  readonly states: readonly State[];
  /** The grant of a lease whose id derives from a UUIDv7. */
  readonly grant: Contents["idempotent"][number];
  /** The lasting fields of the primary's record of its archive. */
  readonly archive: { readonly id: string; readonly by: string };
}

/** The settings in which the primary differs from a new cluster. */
export const changedSettings = { audit_keep_records: 5_000 } as const;

/** The rate of the queue's workers. The recording has used one job of it. */
export const rate = { jobs: 4, per: "1h" } as const;

/** Writes the key of the archive and the backup into `folder`. @returns the flags that name it */
export function writeKeyFile(folder: string): readonly string[] {
  const path = join(folder, "backup.key");
  writeFileSync(path, keyFileOf(oldKey));
  return ["--encryption-key-file", path];
}

type Post = { readonly tags: string[]; readonly slugs: string[] };
type PostIndexes = {
  readonly tag: { readonly each: (post: Post) => string[] };
  readonly slug: { readonly each: (post: Post) => string[]; readonly unique: true };
};

export function postsOf(kv: Kvorum): Collection<Post, PostIndexes> {
  const indexes: PostIndexes = {
    tag: { each: ({ tags }) => tags },
    slug: { each: ({ slugs }) => slugs, unique: true },
  };
  return kv.collection<Post, PostIndexes>("posts", { indexes });
}
