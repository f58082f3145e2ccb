import {
  type BranchTrial,
  type CountedRange,
  firstFailure,
  txnReadBytesMax,
  type Vote,
  type Voted,
} from "#proto";
import { invariant } from "#runtime";
import type { RangeCount } from "../../core/txn-request.ts";
import type { Part } from "./plan.ts";

const nothingRead: BranchTrial = { readBytes: 0 };
/** The votes of a transaction with a failed condition and no second branch. */
export const failedVote: Vote = { holds: false, then: nothingRead, else: nothingRead };
/** A decide with these votes replays a record if there is one, and is otherwise rejected unrecorded. */
export const lookUpVote: Vote = { ...failedVote, holds: true, then: { readBytes: txnReadBytesMax + 1 } };

/** Combines the votes of one try into what its decide carries. */
export class Tally {
  #vote: Vote = { ...failedVote, holds: true };
  /** For each range condition, the number of keys that the shards which have not voted must have. */
  readonly #remaining: number[];

  constructor(counts: readonly RangeCount[]) {
    this.#remaining = counts.map(({ count }) => count);
  }

  add({ rangesAt }: Part, voted: Voted): void {
    const vote = this.#vote;
    this.#vote = {
      holds: vote.holds && voted.holds,
      then: combined(vote.then, voted.then),
      else: combined(vote.else, voted.else),
    };
    for (const [i, at] of rangesAt.entries()) this.#remaining[at] = this.#left(at) - (voted.counts[i] ?? 0);
  }

  /** The home judges each range of which it has a piece: that must hold the keys that the others lack. */
  close(home: Part): { readonly votes: Vote; readonly ranges: readonly CountedRange[] } {
    const ranges = home.ranges.map((range, i) => ({
      ...range,
      count: Math.max(0, this.#left(home.rangesAt[i])),
    }));
    const areCountsPossible = this.#remaining.every(
      (left, at) => left === 0 || (left > 0 && home.rangesAt.includes(at)),
    );
    return { votes: areCountsPossible ? this.#vote : { ...this.#vote, holds: false }, ranges };
  }

  #left(at = -1): number {
    const left = this.#remaining[at];
    invariant(left !== undefined, "every planned range is a piece of a counted range");
    return left;
  }
}

function combined(a: BranchTrial, b: BranchTrial): BranchTrial {
  return { readBytes: a.readBytes + b.readBytes, failure: firstFailure(a.failure, b.failure) };
}
