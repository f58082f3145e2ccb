import type { DiskSpace } from "#storage";
import { EngineWrapper } from "#storage";
import { withOneFullDisk, withOneSlowDisk, withRelayOnlyPath } from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

class ReportsEmptyDisk extends EngineWrapper {
  override diskSpace(): DiskSpace {
    const { totalBytes } = super.diskSpace();
    return { freeBytes: totalBytes, totalBytes };
  }
}

/** Bugs that let one unhealthy node, or one broken link, degrade the whole cluster. */
export const diskHealthMutants: readonly Mutant[] = [
  {
    name: "slow-disk-goes-on-leading",
    about: "R39: a node whose syncs are slow keeps its leaderships, and everybody waits for its disk",
    plan: withOneSlowDisk,
    timing: { slowSyncMs: Number.MAX_SAFE_INTEGER },
  },
  {
    name: "full-disk-not-noticed",
    about: "R36: a node goes on writing until its disk is full to the last byte, and ends",
    plan: withOneFullDisk,
    engine: (engine) => new ReportsEmptyDisk(engine),
  },
  {
    name: "nobody-passes-on",
    about: "writes of a node that does not reach a leader fail although another node reaches both",
    plan: withRelayOnlyPath,
    node: ({ router }) => {
      router.relay = () => {};
    },
  },
];
