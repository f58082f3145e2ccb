import { cohortsOf } from "../model/cohorts.ts";
import type { Checker, Model } from "../model/model.ts";
import type { Command } from "../state/commands.ts";

/** The size of a full keyspace is logged again after it has changed by this share, for its reserve. */
const relogShare = 0.05;

export interface KeyspaceSize {
  /** One replica of each shard that has a leader, without key history. */
  readonly bytes: number;
  readonly isComplete: boolean;
}

export function keyspaceSize({ shards }: Model, keyspace: number): KeyspaceSize {
  let bytes = 0;
  let isComplete = true;
  for (const cohort of cohortsOf({ shards })) {
    const { descriptor, lead } = cohort.shard;
    if (descriptor.keyspace !== keyspace) continue;
    // After a split that is not recorded yet, the report lacks the children.
    if (lead?.descriptor.epoch.version !== descriptor.epoch.version) isComplete = false;
    bytes += cohort.bytes - cohort.versionBytes;
  }
  return { bytes, isComplete };
}

/**
 * Records which keyspaces have reached their size limits (R85). A full keyspace stays full while the size of
 * a shard is unknown, so that an election does not open it. The growth of the other shards still counts.
 */
export const recordFullKeyspaces: Checker = (model) =>
  [...model.state.keyspaces.values()].flatMap(({ id, sizeLimit }): Command[] => {
    if (sizeLimit === undefined) return [];
    const { maxBytes, fullBytes } = sizeLimit;
    const { bytes, isComplete } = keyspaceSize(model, id);
    if (fullBytes === undefined) return bytes < maxBytes ? [] : [{ name: "keyspace.full", id, bytes }];
    const hasGrown = bytes > fullBytes * (1 + relogShare);
    const hasShrunk = isComplete && (bytes < maxBytes || bytes < fullBytes * (1 - relogShare));
    return hasGrown || hasShrunk ? [{ name: "keyspace.full", id, bytes }] : [];
  });
