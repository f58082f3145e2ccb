/**
 * Focused runs: one feature each, with its own clients, checks and mutants.
 * @module
 */
import type { Experiment } from "../mutants/hunt.ts";
import { archiveClocks } from "./archive/clocks.ts";
import { archive } from "./archive/mod.ts";
import { archiveOutage } from "./archive/outage.ts";
import { barrier } from "./barrier.ts";
import { catchUp } from "./catch-up.ts";
import { clocks } from "./clocks/mod.ts";
import { damage } from "./damage.ts";
import { deadShard } from "./dead-shard/mod.ts";
import { emptyShards } from "./empty-shards.ts";
import { largeRanges } from "./large-ranges.ts";
import { lockDelay } from "./lock-delay.ts";
import { recovery } from "./recovery.ts";
import { redisOrder } from "./redis-order.ts";
import { redisScripts } from "./redis-scripts.ts";
import { redisWatch } from "./redis-watch.ts";
import { reservations } from "./reservations.ts";
import { type Focus, runFocused } from "./run.ts";
import { slices } from "./slices.ts";
import { slowLinks } from "./slow-links/mod.ts";
import { splitQuorum } from "./split-quorum.ts";
import { tenants } from "./tenants.ts";
import { storedTokens } from "./tokens.ts";
import { versionLog } from "./version-log.ts";

export const focuses: readonly Focus[] = [
  recovery,
  lockDelay,
  redisWatch,
  redisScripts,
  redisOrder,
  storedTokens,
  reservations,
  largeRanges,
  slices,
  tenants,
  splitQuorum,
  catchUp,
  archive,
  archiveClocks,
  archiveOutage,
  damage,
  deadShard,
  emptyShards,
  clocks,
  barrier,
  versionLog,
  slowLinks,
];

export const focusedExperiments: readonly Experiment[] = focuses.flatMap((focus) =>
  focus.mutants.map(
    (mutant): Experiment => ({
      name: mutant.name,
      ...(mutant.stalls === undefined ? {} : { stalls: mutant.stalls }),
      controlOf: (seed) =>
        `${focus.name} ${focus.mutants.findIndex(({ runs }) => runs === mutant.runs)} ${seed}`,
      async run(seed, isMutated) {
        const biased = { ...focus, ...mutant.runs };
        const { violation, report } = await runFocused(biased, seed, isMutated ? { mutant } : {});
        return violation && { violation, report };
      },
    }),
  ),
);
