import type { GroupId } from "#proto";
import { entryOf } from "../entry-of.ts";
import { Violation } from "../violation.ts";

/**
 * Replicas that have applied the same entries must hold the same rows (R38). Compares the rows that each
 * entry changes as it is applied, and a hash of the full state at a given index, periodically and at the end
 * of the run.
 */
export class ApplyAgreement {
  readonly #changes = new Map<GroupId, Map<number, number>>();
  readonly #states = new Map<GroupId, Map<number, { readonly hash: string; readonly by: string }>>();
  statesCompared = 0;

  changed(group: GroupId, index: number, hash: number, by: string): void {
    const seen = entryOf(this.#changes, group, () => new Map<number, number>());
    const other = seen.get(index);
    if (other === undefined) seen.set(index, hash);
    else if (other !== hash) {
      throw new Violation(
        "same state",
        `group ${group} entry ${index} changed different rows on ${by} than on other replicas`,
      );
    }
  }

  state(group: GroupId, index: number, hash: string, by: string): void {
    const seen = entryOf(this.#states, group, () => new Map<number, { hash: string; by: string }>());
    const other = seen.get(index);
    if (other === undefined) {
      seen.set(index, { hash, by });
      return;
    }
    this.statesCompared += 1;
    if (other.hash === hash) return;
    throw new Violation(
      "same state",
      `group ${group} at ${index}: ${by} has ${hash}, ${other.by} has ${other.hash}`,
    );
  }
}
