import { bytesOf } from "#proto/responses";
import type { JsonBytes } from "../format/rows.ts";

/** The part of a source that is restored. */
export interface Selection {
  readonly keyspace?: string | undefined;
  /** The prefix of the selected keys; never the empty string. */
  readonly prefix?: string | undefined;
}

export interface RestoreOptions extends Selection {
  /** The keyspace that receives the only selected one. */
  readonly into?: string | undefined;
  /**
   * Makes the selection equal to the source, whatever it holds. With neither this nor `merge`, a restore only
   * adds keys, and only if that makes the selection equal to the source.
   */
  readonly overwrite?: boolean;
  /** Puts the keys that are missing or older in the cluster, and keeps all others. */
  readonly merge?: boolean;
  /** Creates keyspaces without key history, for a caller that switches it on after the load. */
  readonly omitsHistory?: boolean;
  readonly dryRun?: boolean;
}

export function selectsKeyspace({ keyspace: wanted }: Selection, name: string): boolean {
  return wanted === undefined || wanted === name;
}

export function selectsKey({ prefix: wanted }: Selection, key: JsonBytes): boolean {
  if (wanted === undefined) return true;
  if (typeof key === "string") return key.startsWith(wanted);
  const start = Buffer.from(wanted);
  return start.equals(bytesOf(key).subarray(0, start.length));
}
