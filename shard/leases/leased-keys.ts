import type { LeaseId } from "#proto";
import { hashOfKey } from "../dedup/sessions/page.ts";

/** The keys that one node remembers, about 8 MiB. Beyond that, it forgets the oldest quarter. */
export const leasedKeysMax = 65_536;

/**
 * Remembers the lease of each key that was attached while this node held a replica of it, so that a blind
 * write can be found to detach its key without a read. It is a hint and no replicated state: it is lost at a
 * restart, and it holds only hashes. The receiver of a report reads the key before it acts (R61).
 */
export class LeasedKeys {
  readonly #leases = new Map<number, LeaseId>();

  /**
   * Notes a write. Costs one comparison on a node without leased keys.
   * @param lease - of the new value; undefined also for a deletion
   * @returns the lease that the key has left, if any is known
   */
  written(keyspace: number, key: Uint8Array, lease: LeaseId | undefined): LeaseId | undefined {
    const leases = this.#leases;
    if (lease === undefined && leases.size === 0) return undefined;
    // 30 bits, which the map stores without an allocation.
    const hash = hashOfKey(keyspace, key) >>> 2;
    const before = leases.get(hash);
    if (before === lease) return undefined;
    leases.delete(hash);
    if (lease !== undefined) leases.set(hash, lease);
    if (leases.size > leasedKeysMax) this.#forgetOldest();
    return before;
  }

  #forgetOldest(): void {
    for (const hash of this.#leases.keys()) {
      if (this.#leases.size <= (leasedKeysMax * 3) / 4) return;
      this.#leases.delete(hash);
    }
  }
}
