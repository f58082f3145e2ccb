import { placementGroup } from "#proto";
import type { StateMachine } from "#raft/host";
import { ShardStateMachine } from "#shard";
import type { Range } from "#storage";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { all, using, withMerges, withSnapshots, withSplits } from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

const withWatchers = using({ watchers: 8, faultMs: 1500 });

/** After a split, the children do not know about the changes retained for watchers of their keys. */
function dropsChildHistory(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  const { changeLog } = machine;
  const part = changeLog.split.bind(changeLog);
  changeLog.split = (...split) => {
    part(...split);
    return () => {};
  };
  return machine;
}

/** After a merge, the target does not know about the source's changes. */
function dropsSourceHistory(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.changeLog.adopted.adopt = () => {};
  return machine;
}

class OmitsHistory extends MachineWrapper {
  override snapshotRanges(): readonly Range[] {
    return super.snapshotRanges().filter(({ family }) => family !== "history");
  }
}

export const historyMutants: readonly Mutant[] = [
  {
    name: "history-lost-on-split",
    about: "R27: the child of a split cannot find the earlier changes of its keys",
    plan: all(withWatchers, withSplits),
    machine: dropsChildHistory,
  },
  {
    name: "history-lost-on-merge",
    about: "R27: the target of a merge cannot serve the earlier changes of the source's keys",
    plan: all(withWatchers, withMerges),
    machine: dropsSourceHistory,
  },
  {
    name: "history-not-in-the-snapshot",
    about: "R27: a snapshot silently omits the change history",
    stalls: "watchers receive every change",
    plan: all(withWatchers, withSnapshots(1000)),
    machine: (machine, group) => (group === placementGroup ? machine : new OmitsHistory(machine)),
  },
];
