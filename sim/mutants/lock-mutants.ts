/**
 * Mutants of a shard's locks (R44–R46, R53).
 * @module
 */
import {
  type CountedRange,
  commandTag,
  compareBytes,
  mergeTags,
  type ShardDescriptor,
  splitTag,
} from "#proto";
import type { Entry } from "#raft/core";
import type { StateMachine, TakeOver } from "#raft/host";
import { decodeEntry, ShardStateMachine } from "#shard";
import type { OverlayBatch } from "#storage";
import { MachineWrapper } from "../probes/machine-wrapper.ts";
import { rewritingSteps } from "./commit-mutants.ts";
import { type Mutant, shadow } from "./mutant.ts";
import {
  withConflicts,
  withMergesUnderLocks,
  withReadersBesideWriters,
  withRestartsUnderLocks,
  withSplitsUnderCounts,
  withSplitsUnderLocks,
} from "./store-plans.ts";

type Locks = ShardStateMachine["transactions"]["locks"];
type Footprint = Parameters<Locks["conflict"]>[0];
type Part = NonNullable<ReturnType<Locks["conflict"]>>;

/** A search of the lock table. Only expiry and the test for exclusive locks search without a filter. */
interface Search {
  readonly wanted: Footprint;
  readonly isFiltered: boolean;
  readonly isApplying: boolean;
  /** The parts that the shard found in its rows when it was loaded. */
  readonly loaded: ReadonlySet<Part>;
}

/** Overlooks some holders when it searches the lock table. */
class Overlooks extends MachineWrapper {
  #isApplying = false;

  constructor(machine: ShardStateMachine, overlooks: (part: Part, search: Search) => boolean) {
    super(machine);
    const { transactions } = machine;
    const patch = (): void => {
      const { locks } = transactions;
      const conflict = locks.conflict.bind(locks);
      const loaded = new Set(locks.holders);
      locks.conflict = (wanted, watermarkMs, counts) => {
        const search = { wanted, loaded, isFiltered: counts !== undefined, isApplying: this.#isApplying };
        return conflict(wanted, watermarkMs, (part) => !overlooks(part, search) && (counts?.(part) ?? true));
      };
    };
    const load = transactions.load.bind(transactions);
    transactions.load = (engine) => {
      load(engine);
      patch();
    };
    patch();
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    this.#isApplying = true;
    const results = super.apply(entry, tx, takeOver);
    this.#isApplying = false;
    return results;
  }
}

function overlooking(overlooks: (part: Part, search: Search) => boolean): NonNullable<Mutant["machine"]> {
  return (machine) => (machine instanceof ShardStateMachine ? new Overlooks(machine, overlooks) : machine);
}

const isOneKey = ({ keys, ranges }: Footprint, isWritten: boolean): boolean =>
  keys.size === 1 && ranges.length === 0 && [...keys.values()][0] === isWritten;

const writesAny = (part: Part, { keys, ranges }: Footprint): boolean =>
  [...part.footprint.keys].some(([name, isWritten]) => isWritten && (keys.has(name) || ranges.length > 0));

/** Runs `run` while the shard claims to have no parts. */
function denyingParts<T>({ transactions: { locks } }: ShardStateMachine, run: () => T): T {
  const restore = shadow(locks, "size", () => 0);
  const result = run();
  restore();
  return result;
}

/** Applies the entries that have a command with this tag as if the shard had no parts. */
class ReshapesWithParts extends MachineWrapper {
  readonly #machine: ShardStateMachine;
  readonly #tag: number;

  constructor(machine: ShardStateMachine, tag: number) {
    super(machine);
    this.#machine = machine;
    this.#tag = tag;
  }

  override apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[] {
    const apply = (): readonly unknown[] => super.apply(entry, tx, takeOver);
    const hasTag = decodeEntry(entry.data).commands.some((command) => commandTag(command) === this.#tag);
    return hasTag ? denyingParts(this.#machine, apply) : apply();
  }
}

function reshapingWithParts(tag: number): NonNullable<Mutant["machine"]> {
  return (machine) => (machine instanceof ShardStateMachine ? new ReshapesWithParts(machine, tag) : machine);
}

function clipped(range: CountedRange, { end }: ShardDescriptor): CountedRange {
  const isBeyond = end.length > 0 && (range.end.length === 0 || compareBytes(range.end, end) > 0);
  return isBeyond ? { ...range, end } : range;
}

function clipsRanges(machine: StateMachine): StateMachine {
  return rewritingSteps(machine, (step, { currentDescriptor }) => {
    if (!("part" in step)) return step;
    const ranges = step.part.ranges.map((range) => clipped(range, currentDescriptor));
    return { ...step, part: { ...step.part, ranges } };
  });
}

export const lockMutants: readonly Mutant[] = [
  {
    name: "read-ignores-lock",
    about: "R45: a read returns a key that a decided transaction has yet to write",
    plan: withReadersBesideWriters,
    machine: overlooking((_part, { wanted, isApplying }) => !isApplying && isOneKey(wanted, false)),
  },
  {
    name: "scan-ignores-lock",
    about: "R45: a scan returns keys that a decided transaction has yet to write",
    plan: withReadersBesideWriters,
    machine: overlooking(
      (_part, { wanted, isApplying, isFiltered }) => !isApplying && isFiltered && wanted.keys.size === 0,
    ),
  },
  {
    name: "scan-reserves-nothing",
    about: "R68: new transactions overtake a scan that waits for locks, and starve it",
    plan: withReadersBesideWriters,
    node: ({ shards }) => {
      shards.locking.writes.reserve = () => () => {};
    },
  },
  {
    name: "put-ignores-shared-lock",
    about: "R44: a write of one key invalidates a condition between its vote and the decision",
    plan: withConflicts,
    machine: overlooking(
      (part, { wanted, isFiltered }) => isFiltered && isOneKey(wanted, true) && !writesAny(part, wanted),
    ),
  },
  {
    name: "expiry-ignores-lock",
    about: "R44: a locked key expires between its vote and the finish",
    plan: withConflicts,
    machine: overlooking((_part, { wanted, isFiltered }) => !isFiltered && isOneKey(wanted, true)),
  },
  {
    name: "shared-locks-released-at-prepare",
    about: "R44: only exclusive locks last until the finish",
    plan: withConflicts,
    machine: overlooking((part, { wanted }) => !writesAny(part, wanted)),
  },
  {
    name: "no-range-lock",
    about: "R44: a key appears in a counted range between the vote and the decision",
    plan: withConflicts,
    machine: overlooking(
      (part, { wanted }) =>
        wanted.ranges.length === 0 && ![...wanted.keys.keys()].some((name) => part.footprint.keys.has(name)),
    ),
  },
  {
    name: "locks-lost-on-restart",
    about: "R44: the parts that a replica loads from its rows lock nothing",
    plan: withRestartsUnderLocks,
    machine: overlooking((part, { loaded }) => loaded.has(part)),
  },
  {
    name: "range-clipped-after-split",
    about: "R46: a shard that has split counts and locks only its share of a range",
    plan: withSplitsUnderCounts,
    machine: clipsRanges,
  },
  {
    name: "split-with-parts",
    about: "R53: a split gives keys away without their locks",
    plan: withSplitsUnderLocks,
    machine: reshapingWithParts(splitTag),
  },
  {
    name: "merge-with-parts",
    about: "R53: a shard with parts is frozen, and the merge loses them",
    plan: withMergesUnderLocks,
    machine: reshapingWithParts(mergeTags.freeze),
  },
];
