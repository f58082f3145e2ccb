import { firstLogIndex, type GroupId, type ReplicaId } from "#proto";
import type { ConfState, Entry } from "#raft/core";
import { entryOf } from "../entry-of.ts";
import { Violation } from "../violation.ts";

interface Split extends Pick<Entry, "index" | "term"> {
  readonly children: readonly GroupId[];
}

/**
 * The quorum that committed a split holds the children's rows until the children have a quorum of their own
 * (R93). Until then, no replica of the parent may drop the split's entry without applying it, and the parent
 * must keep its voters.
 */
export class SplitQuorum {
  /** Called when the first replica applies a split. */
  onSplit: ((parent: GroupId) => void) | undefined;
  readonly #splits = new Map<GroupId, Split[]>();
  /** The groups that have committed an entry of their own log. */
  readonly #established = new Set<GroupId>();

  applied(parent: GroupId, split: Split): void {
    const splits = entryOf(this.#splits, parent, () => []);
    if (splits.some(({ index }) => index === split.index)) return;
    splits.push(split);
    this.onSplit?.(parent);
  }

  committed(group: GroupId, index: number): void {
    if (index > firstLogIndex) this.#established.add(group);
  }

  /** Checks a replica whose log a snapshot is about to replace. `termAt` reads that log. */
  logReplaced(
    group: GroupId,
    replica: ReplicaId,
    applied: number,
    termAt: (index: number) => number | undefined,
  ): void {
    const dropped = this.#pending(group).find(({ index, term }) => index > applied && termAt(index) === term);
    if (dropped === undefined) return;
    throw new Violation(
      "a split keeps a quorum",
      `group ${group} replica ${replica} has dropped the split at entry ${dropped.index} unapplied (R93)`,
    );
  }

  confChanged(group: GroupId, after: ConfState): void {
    const [pending] = this.#pending(group);
    if (pending === undefined || after.outgoing.length === 0) return;
    throw new Violation(
      "a split keeps a quorum",
      `group ${group} changes its voters before its children ${pending.children} have a quorum (R93)`,
    );
  }

  #pending(group: GroupId): readonly Split[] {
    const splits = this.#splits.get(group) ?? [];
    return splits.filter(({ children }) => children.some((child) => !this.#established.has(child)));
  }
}
