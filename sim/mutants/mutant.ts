import type { GroupId } from "#proto";
import type { StateMachine } from "#raft/host";
import type { TxnIntent, TxnRequest } from "#router/routing";
import type { Clock, Random } from "#runtime";
import { ShardStateMachine } from "#shard";
import type { Engine, JournalFiles } from "#storage";
import type { Wire } from "#transport";
import type { NodeProcess } from "../cluster/assembly.ts";
import type { NodeClock } from "../cluster/node-clock.ts";
import type { Plan, TimingPlan } from "../plan.ts";
import type { CoreClass } from "../probes/core-probe.ts";

/** Identifies the process into which a mutant is injected. */
export interface MutantSite {
  readonly node: string;
  /** The number of times that this node has started, beginning at 1. */
  readonly start: number;
  /** The process runs on a copy of the node's directory. */
  readonly isCopy: boolean;
  readonly random: Random;
}

/**
 * A deliberate bug that shows that the checks would catch a real one. Each hook replaces or wraps one
 * component. The probes sit outside the mutant, next to the disk and around the core, and see only its
 * effects.
 */
export interface Mutant {
  readonly name: string;
  /** Describes the bug and the rule that it breaks. */
  readonly about: string;
  /**
   * The wait of a run that the bug keeps from ending. Without it only safety checks count, because a patch
   * that merely breaks the node would also stall the run.
   */
  readonly stalls?: string;
  /** Changes the calm plan so that at least one of eight seeds exposes the bug, and all pass without it. */
  readonly plan?: (plan: Plan) => Plan;
  readonly engine?: (engine: Engine, site: MutantSite) => Engine;
  /** Wraps the engine beneath the journal. */
  readonly base?: (base: Engine, site: MutantSite) => Engine;
  readonly journalFiles?: (files: JournalFiles, site: MutantSite) => JournalFiles;
  /** A subclass of the Raft core. */
  readonly core?: CoreClass;
  readonly machine?: (machine: StateMachine, group: GroupId, site: MutantSite) => StateMachine;
  readonly wire?: (wire: Wire, site: MutantSite) => Wire;
  readonly clock?: (clock: NodeClock, site: MutantSite) => Clock;
  /** Patches a running node: the calls between its components, or its responses to clients. */
  readonly node?: (node: NodeProcess) => void;
  readonly timing?: Partial<TimingPlan>;
  /** A wiped node keeps its identity and replica records, and returns under its old name. */
  readonly keepsIdentityWhenWiped?: boolean;
}

/** A `node` hook that rewrites each transaction of the node's router, after leases have added to it. */
export function rewritingTxns(
  change: (txn: TxnRequest, intent: TxnIntent) => TxnRequest,
): (node: NodeProcess) => void {
  return ({ router: { transactions } }) => {
    const run = transactions.run.bind(transactions);
    transactions.run = ({ intent, ...rest }) =>
      run({ ...rest, intent: { ...intent, txn: change(intent.txn, intent) } });
  };
}

/** A `machine` hook that patches the state machine of every shard. */
export function patching(patch: (shard: ShardStateMachine) => void): NonNullable<Mutant["machine"]> {
  return (machine) => {
    if (machine instanceof ShardStateMachine) patch(machine);
    return machine;
  };
}

/**
 * Shadows a getter of `target`'s class until the returned function is called. The compiler checks the name,
 * so a rename cannot detach the patch.
 */
export function shadow<T extends object, K extends keyof T>(target: T, key: K, get: () => T[K]): () => void {
  Object.defineProperty(target, key, { get, configurable: true });
  return () => void Reflect.deleteProperty(target, key);
}

/** Replaces a method of a class. @returns a function that restores it */
export function replacing<T, K extends keyof T>(
  prototype: T,
  key: K,
  replace: (original: T[K]) => T[K],
): () => void {
  const original = prototype[key];
  prototype[key] = replace(original);
  return () => {
    prototype[key] = original;
  };
}
