import type { KeyspaceState } from "./keyspaces.ts";
import type { RestoreOptions } from "./options.ts";
import type { SourceKeyspace } from "./saved-keyspace.ts";
import type { Section } from "./section.ts";
import { Counts } from "./target.ts";

export interface RestoredKeyspace extends KeyspaceState {
  /** The keyspace's name in the cluster. */
  readonly name: string;
  readonly source: SourceKeyspace;
  readonly counts: Counts;
  /** Warnings about the collections and queues that the restore may have left inconsistent. */
  readonly warnings: readonly string[];
}

/** What a restore has done so far. */
export interface Restored extends Pick<Section, "time" | "asOf"> {
  readonly options: RestoreOptions;
  /** The `Kvorum-Action` of the restore's writes. */
  readonly action: string;
  readonly keyspaces: readonly RestoredKeyspace[];
  /** The keyspaces of the source that have no key with the prefix. */
  readonly skipped: readonly string[];
  /**
   * The keyspaces of the cluster that have keys which the source lacks. Later writes leave such keys, but so
   * does the restore of an older backup.
   */
  readonly withOtherKeys: readonly string[];
}

export function totalOf({ keyspaces }: Restored): Counts {
  return Counts.sum(keyspaces.map(({ counts }) => counts));
}
