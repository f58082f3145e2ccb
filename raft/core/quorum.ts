/**
 * Majority and joint quorums (thesis 4.3), as pure functions. An empty set of voters accepts everything, so a
 * non-joint configuration needs only one majority.
 * @module
 */

export type VoteOutcome = "won" | "lost" | "pending";

/** The smallest majority of `size` members. */
export function majority(size: number): number {
  return (size >> 1) + 1;
}

/**
 * The highest value that a majority has reached (figure 2: "a majority of matchIndex[i] ≥ N").
 * Sorts `values` in place; Infinity for no values.
 */
export function majorityValue(values: number[]): number {
  const size = values.length;
  if (size === 0) return Number.POSITIVE_INFINITY;
  // Insertion sort: groups have 3 to 7 members, and Array.prototype.sort would call a comparator.
  for (let i = 1; i < size; i++) {
    const value = values[i] as number;
    let at = i - 1;
    while (at >= 0 && (values[at] as number) > value) {
      values[at + 1] = values[at] as number;
      at--;
    }
    values[at + 1] = value;
  }
  return values[size - majority(size)] as number;
}

/** Tallies a vote among `voters`. `voteOf` returns undefined for a voter that has not responded. */
export function majorityVote(
  voters: readonly number[],
  voteOf: (id: number) => boolean | undefined,
): VoteOutcome {
  if (voters.length === 0) return "won";
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const vote = voteOf(id);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  const needed = majority(voters.length);
  if (granted >= needed) return "won";
  return granted + missing >= needed ? "pending" : "lost";
}

/** Tallies a joint vote. It is won if both halves are won, and lost as soon as either is lost. */
export function jointVote(
  voters: readonly number[],
  outgoing: readonly number[],
  voteOf: (id: number) => boolean | undefined,
): VoteOutcome {
  const incoming = majorityVote(voters, voteOf);
  if (outgoing.length === 0 || incoming === "lost") return incoming;
  const leaving = majorityVote(outgoing, voteOf);
  return leaving === "won" ? incoming : leaving;
}

/** Whether the members for which `has` is true form a majority in both halves. */
export function isQuorum(
  voters: readonly number[],
  outgoing: readonly number[],
  has: (id: number) => boolean,
): boolean {
  return jointVote(voters, outgoing, has) === "won";
}
