import type { DiskSpace, Maintenance } from "#storage";
import { EngineWrapper, noPressure } from "#storage";
import { withOneFullDisk, withOneSlowDisk, withOneStalledStore, withRelayOnlyPath } from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

class ReportsEmptyDisk extends EngineWrapper {
  override diskSpace(): DiskSpace {
    const { totalBytes } = super.diskSpace();
    return { freeBytes: totalBytes, totalBytes };
  }
}

class ReportsNoDebt extends EngineWrapper {
  override readonly maintenance: Maintenance = { ...this.inner.maintenance, pressure: () => noPressure };
}

/** Bugs that let one unhealthy node, or one broken link, degrade the whole cluster. */
export const diskHealthMutants: readonly Mutant[] = [
  {
    name: "slow-disk-goes-on-leading",
    about: "R39: a node with slow syncs keeps its leaderships, so all writes wait for its disk",
    plan: withOneSlowDisk,
    timing: { slowSyncMs: Number.MAX_SAFE_INTEGER },
  },
  {
    name: "full-disk-not-noticed",
    about: "R36: a node keeps writing until its disk is completely full, and then exits",
    plan: withOneFullDisk,
    engine: (engine) => new ReportsEmptyDisk(engine),
  },
  {
    name: "compaction-debt-ignored",
    about: "R102: a node keeps writing to a stalled store, which blocks its event loop",
    plan: withOneStalledStore,
    base: (base) => new ReportsNoDebt(base),
  },
  {
    name: "nobody-passes-on",
    about: "writes fail on a node that cannot reach the leader, although another node could relay them",
    plan: withRelayOnlyPath,
    node: ({ router }) => {
      router.relay = () => {};
    },
  },
];
