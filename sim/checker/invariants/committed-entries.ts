import type { GroupId } from "#proto";
import type { Entry } from "#raft/core";
import { entryOf } from "../entry-of.ts";
import { fingerprint } from "../fingerprint.ts";
import { Violation } from "../violation.ts";

interface Committed {
  readonly term: number;
  readonly hash: number;
}

/**
 * A committed entry is permanent and identical on all replicas (state machine safety). A new leader has every
 * committed entry (leader completeness).
 */
export class CommittedEntries {
  readonly #entries = new Map<GroupId, Map<number, Committed>>();
  readonly #highest = new Map<GroupId, number>();

  committed(group: GroupId, entries: readonly Entry[]): void {
    const known = entryOf(this.#entries, group, () => new Map<number, Committed>());
    for (const entry of entries) {
      const hash = fingerprint(entry.data);
      const other = known.get(entry.index);
      if (other === undefined) known.set(entry.index, { term: entry.term, hash });
      else if (other.term !== entry.term || other.hash !== hash) {
        throw new Violation(
          "committed entries",
          `group ${group}: entry ${entry.index} was committed in term ${other.term} and again in term ${entry.term}`,
        );
      }
      if (entry.index > (this.#highest.get(group) ?? 0)) this.#highest.set(group, entry.index);
    }
  }

  /**
   * @param termAt - the term at an index of the new leader's log, or undefined if that entry is missing or
   *   compacted
   */
  elected(
    group: GroupId,
    term: number,
    firstIndex: number,
    lastIndex: number,
    termAt: (index: number) => number | undefined,
  ): void {
    const highest = this.#highest.get(group) ?? 0;
    const entry = this.#entries.get(group)?.get(highest);
    // A candidate may learn late that it won an older term. It can no longer commit anything.
    if (entry === undefined || entry.term >= term || highest < firstIndex) return;
    if (highest > lastIndex || (termAt(highest) ?? entry.term) !== entry.term) {
      throw new Violation(
        "leader completeness",
        `group ${group}: the leader of term ${term} lacks committed entry ${highest} of term ${entry.term}`,
      );
    }
  }
}
