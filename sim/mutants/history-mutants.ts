import { placementGroup } from "#proto";
import type { StateMachine } from "#raft/host";
import { BaseWatch } from "#router/routing";
import { ShardStateMachine } from "#shard";
import type { Range } from "#storage";
import type { NodeProcess } from "../cluster/assembly.ts";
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

/** A router keeps the filter of its polls when a watch of other keys opens. */
function keepsPollFilter({ router }: NodeProcess): void {
  const watch = router.watch.bind(router);
  router.watch = (intent, listener) =>
    watch(intent, {
      started: (begun) => {
        if (begun instanceof BaseWatch) begun.feeds.filter.noteAdded = () => {};
        listener.started(begun);
      },
      ended: (code, detail) => listener.ended(code, detail),
      event: (event, token) => listener.event(event, token),
    });
}

export const historyMutants: readonly Mutant[] = [
  {
    name: "poll-filter-is-stale",
    about: "R27: the filter of a poll omits the keys of a later watch",
    stalls: "watchers receive every change",
    plan: using({ narrowWatchers: 12, keys: 24, faultMs: 4000 }),
    node: keepsPollFilter,
  },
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
