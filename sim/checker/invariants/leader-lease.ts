import type { GroupId, ReplicaId } from "#proto";
import { Violation } from "../violation.ts";

/** The lease state of a running replica. */
export interface LeaseHolder {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly term: number;
  readonly isLeader: boolean;
  /** Evaluated by the replica's own code, on its own clock. */
  holdsLease(): boolean;
}

/**
 * No replica may win an election while another holds a lease, because the holder would serve stale reads
 * (R17).
 */
export class LeaderLease {
  readonly #running = new Map<GroupId, Set<LeaseHolder>>();

  opened(holder: LeaseHolder): void {
    const holders = this.#running.get(holder.group);
    if (holders === undefined) this.#running.set(holder.group, new Set([holder]));
    else holders.add(holder);
  }

  /** Called when the holder's process has exited. */
  closed(holder: LeaseHolder): void {
    this.#running.get(holder.group)?.delete(holder);
  }

  elected(group: GroupId, term: number): void {
    for (const other of this.#running.get(group) ?? []) {
      if (!other.isLeader || other.term >= term || !other.holdsLease()) continue;
      const lease = `replica ${other.replica} still holds its lease of term ${other.term}`;
      throw new Violation(
        "leader lease",
        `group ${group} elected a leader of term ${term} while ${lease} (R17)`,
      );
    }
  }
}
