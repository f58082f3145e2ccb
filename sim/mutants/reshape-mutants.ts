import { placementGroup } from "#proto";
import { type ConfChange, type ConfState, Core, type CoreStatus, changeConf, type Entry } from "#raft/core";
import {
  appliedRow,
  appliedValue,
  type ChildInit,
  hardStateRow,
  hardStateValue,
  type StateMachine,
  type TakeOver,
} from "#raft/host";
import { routerSessionsRange, ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import {
  all,
  withLostResponses,
  withMoves,
  withSlowSnapshots,
  withSplits,
  withStaleRouter,
} from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

const leave: ConfChange = { transition: "auto", changes: [], context: new Uint8Array(0) };

/** Switches to the target configuration without the joint phase in which both majorities must agree. */
class SkipsJointPhase extends Core {
  override previewConfChange(change: ConfChange): ConfState {
    const next = super.previewConfChange(change);
    return next.outgoing.length === 0 ? next : changeConf(next, leave).conf;
  }

  override applyConfChange(change: ConfChange): ConfState {
    const next = super.applyConfChange(change);
    return next.outgoing.length === 0 ? next : super.applyConfChange(leave);
  }
}

/** A leader that assumes that its learners have its whole log. */
class AssumesLearnersCaughtUp extends Core {
  override status(): CoreStatus {
    const status = super.status();
    const progress = new Map(status.progress);
    for (const id of status.conf.learners) {
      const peer = progress.get(id);
      if (peer !== undefined) progress.set(id, { ...peer, match: status.lastIndex, state: "Replicate" });
    }
    return { ...status, progress };
  }
}

/** Writes the initial state of a split's children a second time, later on. */
class InitializesChildTwice extends MachineWrapper {
  #children: ChildInit[] = [];

  override takeChildren(): readonly ChildInit[] {
    const children = super.takeChildren();
    this.#children.push(...children.filter(({ replica }) => replica !== undefined));
    return children;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const results = super.apply(entry, tx, takeOver);
    if (entry.index % 8 === 0) for (const child of this.#children.splice(0)) writeFirstState(child, tx);
    return results;
  }
}

function writeFirstState({ group, index, term, conf, rows }: ChildInit, tx: OverlayBatch): void {
  tx.put("raft", hardStateRow(group), hardStateValue({ term, vote: 0, commit: index }));
  tx.put("meta", appliedRow(group), appliedValue({ index, term, conf }));
  rows(tx);
}

/** The children of a split start without their parent's deduplication sessions. */
class DropsChildSessions extends MachineWrapper {
  override takeChildren(): readonly ChildInit[] {
    return super.takeChildren().map((child) => ({
      ...child,
      rows: (tx) => {
        child.rows(tx);
        const { rows } = tx.scan(routerSessionsRange(child.group), { limit: Number.MAX_SAFE_INTEGER });
        for (let i = 0; i < rows.length; i += 2) tx.delete("meta", rows[i] ?? none);
      },
    }));
  }
}

const none = new Uint8Array(0);

/** After a split, the parent forgets the sessions that it copied to its children. */
class DropsParentSessions extends MachineWrapper {
  override takeChildren(): readonly ChildInit[] {
    const children = super.takeChildren();
    if (children.length > 0 && this.inner instanceof ShardStateMachine)
      this.inner.routerSessions.prune(Number.MAX_SAFE_INTEGER);
    return children;
  }
}

/** Accepts any command, even if the shard's range or epoch has changed since the router looked it up. */
function skipsEpochCheck(machine: StateMachine): StateMachine {
  if (machine instanceof ShardStateMachine) machine.mismatch = () => undefined;
  return machine;
}

export const reshapeMutants: readonly Mutant[] = [
  {
    name: "two-membership-changes-at-once",
    about: "R10: one step adds and removes a voter without a joint configuration (thesis 4.3)",
    plan: withMoves,
    core: SkipsJointPhase,
  },
  {
    name: "moved-before-it-has-caught-up",
    about: "R10: a new replica replaces a voter before it has any state",
    plan: withSlowSnapshots,
    core: AssumesLearnersCaughtUp,
  },
  {
    name: "child-created-twice",
    about: "R5: the child of a split is reset to its initial state",
    plan: withSplits,
    machine: (machine, group) => (group === placementGroup ? machine : new InitializesChildTwice(machine)),
  },
  {
    name: "split-loses-dedup",
    about: "R23: the child of a split does not inherit its parent's deduplication sessions",
    plan: all(withLostResponses, withSplits),
    machine: (machine, group) => (group === placementGroup ? machine : new DropsChildSessions(machine)),
  },
  {
    name: "session-lost-on-split",
    about: "R23: after a split, the parent forgets its own deduplication sessions",
    plan: all(withLostResponses, withSplits),
    machine: (machine, group) => (group === placementGroup ? machine : new DropsParentSessions(machine)),
  },
  {
    name: "epoch-check-skipped",
    about: "R6: a shard accepts commands for keys that a split has moved to another shard",
    plan: withStaleRouter,
    machine: skipsEpochCheck,
  },
];
