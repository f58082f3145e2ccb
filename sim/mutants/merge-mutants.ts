import type { GroupId } from "#proto";
import type { CoreStatus } from "#raft/core";
import type { StateMachine } from "#raft/host";
import { ShardStateMachine } from "#shard";
import type { CoreClass } from "../probes/core-probe.ts";
import { withLostResponses, withMerges } from "./biased-plans.ts";
import type { Mutant, MutantSite } from "./mutant.ts";

/** State machines by node, start and group, because a core has no reference to its state machine. */
const machines = new Map<string, ShardStateMachine>();

function nameOf({ node, start }: MutantSite, group: GroupId): string {
  return `${node}/${start}/${group}`;
}

/** A leader that assumes that its followers have the freeze entry as soon as it has the entry itself. */
function assumesFreezeReplicated(Base: CoreClass, group: GroupId, site: MutantSite): CoreClass {
  return class extends Base {
    override status(): CoreStatus {
      const status = super.status();
      if (machines.get(nameOf(site, group))?.frozen === undefined) return status;
      const progress = new Map(status.progress);
      for (const [id, peer] of progress) progress.set(id, { ...peer, match: status.lastIndex });
      return { ...status, progress };
    }
  };
}

/** A merge takes over the neighbour's rows but not its deduplication sessions. */
function dropsMergedSessions(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.sessions.absorb = () => {};
  return machine;
}

export const mergeMutants: readonly Mutant[] = [
  {
    name: "merge-waits-for-nobody",
    about: "R5: a shard is merged before all its replicas have its complete log",
    plan: withMerges,
    core: assumesFreezeReplicated,
    machine: (machine, group, site) => {
      if (machine instanceof ShardStateMachine) machines.set(nameOf(site, group), machine);
      return machine;
    },
  },
  {
    name: "merge-loses-dedup",
    about: "R23: a merge takes over a shard's keys without its deduplication sessions",
    plan: (plan) => withMerges(withLostResponses(plan)),
    machine: dropsMergedSessions,
  },
];
