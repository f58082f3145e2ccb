/** The recording of three nodes that were killed under load, and the check of what they must hold. @module */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/launcher/root.ts";

export const threeNodesArchive = "three-nodes.tar.gz";
/** The file beside the data directories, which holds `ThreeNodes`. */
export const writesFile = "writes.json";
export const nodeNames: readonly string[] = ["n1", "n2", "n3"];
/** This node was killed first, and the others acknowledged many writes without it. */
export const laggingNode = "n3";
export const keyspaces = ["default", "ranges"] as const;
export const hashShards = 2;

export interface Change {
  readonly keyspace: (typeof keyspaces)[number];
  readonly key: string;
  /** Null for a delete. No two changes have the same value. */
  readonly value: string | null;
}

export interface Write {
  /** Several changes form a transaction. */
  readonly changes: readonly Change[];
  /** False: the outcome is unknown, and no later write has one of these keys. */
  readonly isAcknowledged: boolean;
}

export interface ThreeNodes {
  /** Wall clock after the kill, ms. */
  readonly recordedAtMs: number;
  readonly clusterVersion: number;
  /** The writes of each key are in the order in which they were sent. */
  readonly writes: readonly Write[];
  /** The most entries of one shard that the log of `laggingNode` lacks. */
  readonly lagEntries: number;
  /** Transactions with a prepared part, whose decision no node has stored. */
  readonly undecided: readonly Write[];
  /** Transactions with a prepared part, whose home has applied the decision to commit. */
  readonly unfinished: readonly Write[];
}

/** Extracts the data directories of a release into `folder`. */
export function unpackThreeNodes(release: string, folder: string): ThreeNodes {
  execFileSync("tar", ["-xzf", join(root, "test/releases", release, threeNodesArchive), "-C", folder]);
  return JSON.parse(readFileSync(join(folder, writesFile), "utf8"));
}

export const nameOf = ({ keyspace, key }: Pick<Change, "keyspace" | "key">): string => `${keyspace}/${key}`;

/**
 * Compares a cluster's keys with its writes. An acknowledged write must be there, and one with an unknown
 * outcome must be there wholly or not at all.
 * @param stored - the value of every key, by `nameOf`
 */
export function violationsOf(writes: readonly Write[], stored: ReadonlyMap<string, string>): string[] {
  const isStored = (change: Change): boolean => (stored.get(nameOf(change)) ?? null) === change.value;
  const expected = new Map<string, string | null>();
  for (const { changes, isAcknowledged } of writes) {
    if (!isAcknowledged && !changes.every(isStored)) continue;
    for (const change of changes) expected.set(nameOf(change), change.value);
  }
  return [...new Set([...expected.keys(), ...stored.keys()])].flatMap((name) => {
    const [found, wanted] = [stored.get(name) ?? null, expected.get(name) ?? null];
    return found === wanted ? [] : [`${name} is ${found}, not ${wanted}`];
  });
}
