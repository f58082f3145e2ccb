import type { StateMachine } from "#raft/host";
import { ShardStateMachine } from "#shard";
import type { NodeProcess } from "../cluster/assembly.ts";
import { all, withLostResponses, withMerges, withMergesOfLaggingReplicas } from "./biased-plans.ts";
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

export const mergeMutants: readonly Mutant[] = [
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
