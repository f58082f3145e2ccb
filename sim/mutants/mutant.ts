import type { GroupId } from "#proto";
import type { StateMachine } from "#raft/host";
import type { Clock, Random } from "#runtime";
import type { Engine, JournalFiles } from "#storage";
import type { Wire } from "#transport";
import type { NodeProcess } from "../cluster/assembly.ts";
import type { NodeClock } from "../cluster/node-clock.ts";
import type { Plan, TimingPlan } from "../plan.ts";
import type { CoreClass } from "../probes/core-probe.ts";

/** Where a mutant's part stands. */
export interface MutantSite {
  readonly node: string;
  /** Counts the starts of this node on this disk, from 1. */
  readonly start: number;
  /** The process runs on a copy of the node's directory. */
  readonly isCopy: boolean;
  readonly random: Random;
}

/**
 * A deliberate bug, put in at a seam, to show that the checks would catch it. Each replaces or wraps one part;
 * the watchers stand outside of it, next to the disk and around the core, and see only what it does.
 */
export interface Mutant {
  readonly name: string;
  /** What is wrong, and the rule it breaks. */
  readonly about: string;
  /** Bends the plan towards runs that give the bug a chance: no run may be made wrong by it alone. */
  readonly plan?: (plan: Plan) => Plan;
  readonly engine?: (engine: Engine, site: MutantSite) => Engine;
  /** Beneath the journal. */
  readonly base?: (base: Engine, site: MutantSite) => Engine;
  readonly journalFiles?: (files: JournalFiles, site: MutantSite) => JournalFiles;
  readonly core?: (Base: CoreClass, group: GroupId, site: MutantSite) => CoreClass;
  readonly machine?: (machine: StateMachine, group: GroupId, site: MutantSite) => StateMachine;
  readonly wire?: (wire: Wire, site: MutantSite) => Wire;
  readonly clock?: (clock: NodeClock, site: MutantSite) => Clock;
  /** Once the node runs: what its parts tell each other, and its clients. */
  readonly node?: (node: NodeProcess) => void;
  readonly timing?: Partial<TimingPlan>;
  /** The wiped node comes back under its old name with what this keeps of its disk. */
  readonly keepsIdentityWhenWiped?: boolean;
}
