import type { GroupId, ReplicaId } from "#proto";
import { entryOf } from "../entry-of.ts";
import { Violation } from "../violation.ts";

/** Election safety: a group has at most one leader per term (Raft paper, figure 3). */
export class OneLeaderPerTerm {
  readonly #leaders = new Map<GroupId, Map<number, ReplicaId>>();

  leads(group: GroupId, term: number, replica: ReplicaId): void {
    const terms = entryOf(this.#leaders, group, () => new Map<number, ReplicaId>());
    const other = terms.get(term);
    if (other === undefined) terms.set(term, replica);
    else if (other !== replica) {
      throw new Violation(
        "one leader per term",
        `group ${group} term ${term}: replicas ${other} and ${replica}`,
      );
    }
  }

  /** The number of elections won so far, across all groups. */
  get elections(): number {
    let count = 0;
    for (const terms of this.#leaders.values()) count += terms.size;
    return count;
  }
}
