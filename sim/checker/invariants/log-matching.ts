import type { GroupId } from "#proto";
import type { Entry } from "#raft/core";
import { entryOf } from "../entry-of.ts";
import { fingerprint } from "../fingerprint.ts";
import { Violation } from "../violation.ts";

interface Seen {
  readonly previousTerm: number;
  readonly hash: number;
}

/**
 * Log matching: entries with the same index and term are identical on all replicas, and so are the entries
 * before them. Each append is compared with all earlier appends. Comparing the previous entry's term covers
 * the prefix by induction.
 */
export class LogMatching {
  readonly #entries = new Map<GroupId, Map<string, Seen>>();

  /** @param previousTerm - the term of the entry before the first, or undefined if that entry is compacted */
  appended(group: GroupId, entries: readonly Entry[], previousTerm: number | undefined): void {
    const seen = entryOf(this.#entries, group, () => new Map<string, Seen>());
    let before = previousTerm;
    for (const entry of entries) {
      const name = `${entry.index}/${entry.term}`;
      const hash = fingerprint(entry.data, entry.kind === "conf" ? 2 : 1);
      const other = seen.get(name);
      if (other === undefined) {
        if (before !== undefined) seen.set(name, { previousTerm: before, hash });
      } else if (other.hash !== hash || (before !== undefined && other.previousTerm !== before)) {
        throw new Violation(
          "log matching",
          `group ${group}: two different entries ${entry.index} of term ${entry.term}`,
        );
      }
      before = entry.term;
    }
  }
}
