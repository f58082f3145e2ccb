/**
 * One mutant for each invariant of the version log (R142).
 * @module
 */
import { type ShardStateMachine, VersionReader } from "#shard";
import { patching, replacing } from "../mutants/mutant.ts";
import type { FocusedMutant } from "./run.ts";

type Patch = (shard: ShardStateMachine) => void;

const patches: readonly (readonly [name: string, about: string, patch: Patch])[] = [
  [
    "version-stored-twice",
    "a logged version is keyed too",
    ({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (...change) => 0 * append(...change);
    },
  ],
  [
    "delete-is-logged",
    "the version of a delete goes to the log, where no row names it",
    ({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (tx, shard, key, micros, version) =>
        append(tx, shard, key, micros, version.kind === "delete" ? { ...version, kind: "put" } : version);
    },
  ],
  [
    "log-has-no-anchors",
    "every put is logged, so nothing bounds the records that a read follows",
    ({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (tx, shard, key, micros, version) =>
        append(tx, shard, key, micros, version) ||
        (version.kind === "put" ? (log.lanes[0]?.append(tx, key, micros, version) ?? 0) : 0);
    },
  ],
  [
    "block-closes-with-turn",
    "a block ends with each batch, so it depends on the replica",
    ({ versions: { log } }) => {
      const checkpoint = log.checkpoint.bind(log);
      log.checkpoint = (tx) => {
        for (const lane of log.lanes) lane.closeBlock(tx);
        checkpoint(tx);
      };
    },
  ],
  [
    "open-block-not-stored",
    "the open block is only in memory",
    ({ versions: { log } }) => {
      log.checkpoint = () => {};
    },
  ],
  [
    "prune-passes-window",
    "a sweep deletes records after the start of the window",
    ({ versions: { log } }) => {
      const prune = log.prune.bind(log);
      log.prune = (batch, revision, budget) => prune(batch, revision + 700_000, budget);
    },
  ],
  [
    "split-skips-division",
    "a shard splits within a lane",
    ({ versions: { log } }) => {
      log.isDividedAt = () => true;
    },
  ],
  [
    "merge-drops-lanes",
    "a merge's target does not take over the lanes of its source",
    ({ versions: { log } }) => {
      log.absorb = () => {};
    },
  ],
  [
    "purge-orphans-run",
    "the delete before a purge leaves logged versions that nothing names",
    ({ versions }) => {
      versions.beforePurgeDelete = () => {};
    },
  ],
];

/** @param runs - calm ones */
export function versionLogMutants(runs: NonNullable<FocusedMutant["runs"]>): FocusedMutant[] {
  const ofMachines = patches.map(([name, about, patch]) => ({ name, about, machine: patching(patch) }));
  const ofReader = {
    name: "renewal-ignores-log",
    about: "the value of a renewal is sought only among the keyed versions",
    install: () => replacing(VersionReader.prototype, "runAfter", () => () => []),
  };
  return [...ofMachines, ofReader].map(({ about, ...mutant }) => ({
    ...mutant,
    about: `R142: ${about}`,
    runs,
  }));
}
