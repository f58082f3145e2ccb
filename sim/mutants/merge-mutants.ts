import { noBytes } from "#proto";
import type { StateMachine } from "#raft/host";
import { keyedRanges, ShardStateMachine } from "#shard";
import type { NodeProcess } from "../cluster/assembly.ts";
import { all, using, withLostResponses, withMerges, withMergesOfLaggingReplicas } from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

/** A leader reports that its followers have the freeze entry as soon as it has the entry itself. */
function assumesFreezeReplicated({ host, shards }: NodeProcess): void {
  const viewOf = host.view.bind(host);
  host.view = (group) => {
    const view = viewOf(group);
    if (view === undefined || shards.machineOf(group)?.frozen === undefined) return view;
    const progress = new Map(
      [...view.progress].map(([id, peer]) => [id, { ...peer, match: view.lastIndex }]),
    );
    return new Proxy(view, {
      get: (_, key: keyof typeof view) => (key === "progress" ? progress : view[key]),
    });
  };
}

/** A merge takes over the neighbour's rows but not its deduplication sessions. */
function dropsMergedSessions(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.routerSessions.absorb = () => {};
  return machine;
}

/** The host deletes the rows of a merged shard, and takes its target for the owner of only its old range. */
function cleansUpMergedRows(machine: StateMachine): StateMachine {
  if (!(machine instanceof ShardStateMachine)) return machine;
  const apply = machine.apply.bind(machine);
  const snapshotRanges = machine.snapshotRanges.bind(machine);
  machine.apply = (entry, tx, takeOver) =>
    apply(entry, tx, (source, freeze, ranges) => {
      const owned = snapshotRanges();
      machine.snapshotRanges = () => owned;
      takeOver?.(source, freeze, [
        ...ranges,
        ...keyedRanges({ ...machine.currentDescriptor, start: noBytes, end: noBytes }),
      ]);
    });
  return machine;
}

export const mergeMutants: readonly Mutant[] = [
  {
    name: "cleanup-deletes-merged-rows",
    about: "R34: the cleanup of a merged shard deletes rows that its target now owns",
    plan: all(withMerges, using({ keys: 24 })),
    machine: cleansUpMergedRows,
  },
  {
    name: "merge-waits-for-nobody",
    about: "R5: a shard is merged before all its replicas have its complete log",
    plan: withMergesOfLaggingReplicas,
    node: assumesFreezeReplicated,
  },
  {
    name: "merge-loses-dedup",
    about: "R23: a merge takes over a shard's keys without its deduplication sessions",
    plan: all(withLostResponses, withMerges),
    machine: dropsMergedSessions,
  },
];
