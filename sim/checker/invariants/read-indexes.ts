import type { GroupId } from "#proto";
import { Violation } from "../violation.ts";

/**
 * R18: a read index is not below any index that a replica of the group had committed when it was requested.
 * This finds a wrongly confirmed read even if no client has yet written what the read would miss.
 */
export class ReadIndexes {
  readonly #commits = new Map<GroupId, number>();

  committed(group: GroupId, index: number): void {
    this.#commits.set(group, Math.max(index, this.floorOf(group)));
  }

  /** The lowest index with which a read that is requested now may be confirmed. */
  floorOf(group: GroupId): number {
    return this.#commits.get(group) ?? 0;
  }

  /** @throws Violation */
  confirmed(group: GroupId, index: number, floor: number): void {
    if (index >= floor) return;
    throw new Violation(
      "read index",
      `group ${group} confirmed a read at ${index} after ${floor} was committed (R18)`,
    );
  }
}
