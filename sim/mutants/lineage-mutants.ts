import type { Wire } from "#transport";
import { withoutLineageCheck } from "#transport/testing/forgery";
import type { CopyFault } from "../faults/schedule.ts";
import { type Bias, withFaults } from "./biased-plans.ts";
import type { Mutant, MutantSite } from "./mutant.ts";

function withCopy(kind: CopyFault["kind"]): Bias {
  return withFaults([
    { kind, atMs: 500, forMs: 1000, target: { leaderOf: 1 }, restarts: true, isolatedMs: 0 },
  ]);
}

const uncheckedCopies = (wire: Wire, { isCopy }: MutantSite): Wire =>
  isCopy ? withoutLineageCheck(wire) : wire;

/** A data directory is trusted without a check. */
export const lineageMutants: readonly Mutant[] = [
  {
    name: "duplicate-process-admitted",
    about: "R1: a second process on a copy of a node's directory takes part in the cluster",
    stalls: "the cluster heals",
    plan: withCopy("duplicateProcess"),
    wire: uncheckedCopies,
  },
  {
    name: "rolled-back-disk-admitted",
    about: "R1: a node restored from an older disk image votes and acknowledges as if it had lost nothing",
    plan: withCopy("diskRolledBack"),
    wire: uncheckedCopies,
  },
];
