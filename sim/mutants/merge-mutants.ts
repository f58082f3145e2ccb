import type { GroupId } from "#proto";
import type { CoreStatus } from "#raft/core";
import type { StateMachine } from "#raft/host";
import { ShardStateMachine } from "#shard";
import type { CoreClass } from "../probes/core-probe.ts";
import { withLostAnswers, withMerges } from "./biased-plans.ts";
import type { Mutant, Place } from "./mutant.ts";

/** Machines by node, start and group: a core does not know its own. */
const machines = new Map<string, ShardStateMachine>();

function nameOf({ node, start }: Place, group: GroupId): string {
  return `${node}/${start}/${group}`;
}

/** A leader that takes its followers to have the freeze as soon as it has it itself. */
function waitingForNobody(Base: CoreClass, group: GroupId, place: Place): CoreClass {
  return class extends Base {
    override status(): CoreStatus {
      const status = super.status();
      if (machines.get(nameOf(place, group))?.frozen === undefined) return status;
      const progress = new Map(status.progress);
      for (const [id, peer] of progress) progress.set(id, { ...peer, match: status.lastIndex });
      return { ...status, progress };
    }
  };
}

/** Takes over a neighbour's rows, but not what is known of the attempts on them. */
function forgetsAttempts(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.attempts.takeOver = () => {};
  return machine;
}

export const mergeMutants: readonly Mutant[] = [
  {
    name: "merge-waits-for-nobody",
    about: "R5: a shard is taken over before each of its replicas has all of its log",
    plan: withMerges,
    core: waitingForNobody,
    machine: (machine, group, place) => {
      if (machine instanceof ShardStateMachine) machines.set(nameOf(place, group), machine);
      return machine;
    },
  },
  {
    name: "merge-loses-dedup",
    about: "R23: a shard takes over another's keys without the record of the attempts on them",
    plan: (plan) => withMerges(withLostAnswers(plan)),
    machine: forgetsAttempts,
  },
];
