/**
 * One mutant for each invariant of the version log (R142).
 * @module
 */
import { VersionReader } from "#shard";
import { patching, replacing } from "../mutants/mutant.ts";
import type { FocusedMutant } from "./run.ts";

export const versionLogMutants: readonly FocusedMutant[] = [
  {
    name: "version-stored-twice",
    about: "R142: a logged version is keyed too",
    machine: patching(({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (...change) => {
        append(...change);
        return 0;
      };
    }),
  },
  {
    name: "delete-is-logged",
    about: "R142: the version of a delete goes to the log, where no row names it",
    machine: patching(({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (tx, shard, { version, ...change }, sinceMicros) => {
        const kind = version.kind === "delete" ? "put" : version.kind;
        return append(tx, shard, { ...change, version: { ...version, kind } }, sinceMicros);
      };
    }),
  },
  {
    name: "log-has-no-anchors",
    about: "R142: every put is logged, so nothing bounds the records that a read follows",
    machine: patching(({ versions: { log } }) => {
      const append = log.append.bind(log);
      log.append = (tx, shard, change) => append(tx, shard, change, Number.POSITIVE_INFINITY);
    }),
  },
  {
    name: "block-closes-with-turn",
    about: "R142: a block ends with each batch, so it depends on the replica",
    machine: patching(({ versions: { log } }) => {
      const checkpoint = log.checkpoint.bind(log);
      log.checkpoint = (tx) => {
        for (const section of log.sections) section.closeBlock(tx);
        checkpoint(tx);
      };
    }),
  },
  {
    name: "open-block-not-stored",
    about: "R142: the open block is only in memory",
    machine: patching(({ versions: { log } }) => {
      log.checkpoint = () => {};
    }),
  },
  {
    name: "prune-passes-window",
    about: "R142: a sweep deletes records after the start of the window",
    machine: patching(({ versions: { log } }) => {
      const prune = log.prune.bind(log);
      log.prune = (batch, revision, budget) => prune(batch, revision + 700_000, budget);
    }),
  },
  {
    name: "split-skips-division",
    about: "R142: a shard splits within a section",
    machine: patching(({ versions: { log } }) => {
      log.isDividedAt = () => true;
    }),
  },
  {
    name: "merge-drops-sections",
    about: "R142: a merge's target does not take over the sections of its source",
    machine: patching(({ versions: { log } }) => {
      log.absorb = () => {};
    }),
  },
  {
    name: "purge-orphans-run",
    about: "R142: the delete before a purge leaves logged versions that nothing names",
    machine: patching(({ versions }) => {
      versions.beforePurgeDelete = () => 0;
    }),
  },
  {
    name: "renewal-ignores-log",
    about: "R142: the value of a renewal is sought only among the keyed versions",
    install: () => replacing(VersionReader.prototype, "runAfter", () => () => []),
  },
];
