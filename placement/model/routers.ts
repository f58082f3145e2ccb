import type { Address } from "#proto";

/** A router that runs registers with a new leader within this time. */
const firstRegistrationMs = 5_000;
/** A router that has not registered for this long is taken to have stopped. */
const silenceMsMax = 10_000;

/**
 * The cluster versions that the stateless routers support (R58). Routers are not in the replicated state, so
 * each placement leader learns them from their registrations.
 */
export class RouterVersions {
  readonly #routers = new Map<Address, { readonly supports: number; readonly seenAtMs: number }>();

  /** @returns true if the router is new to this leader, or has another build than before */
  record(address: Address, supports: number, nowMs: number): boolean {
    const before = this.#routers.get(address);
    this.#routers.set(address, { supports, seenAtMs: nowMs });
    return before?.supports !== supports;
  }

  /** The highest cluster version that no router prevents. */
  supported(nowMs: number, termStartMs: number): number {
    let lowest = nowMs - termStartMs < firstRegistrationMs ? 1 : Number.POSITIVE_INFINITY;
    for (const [address, { supports, seenAtMs }] of this.#routers) {
      if (nowMs - seenAtMs > silenceMsMax) this.#routers.delete(address);
      else lowest = Math.min(lowest, supports);
    }
    return lowest;
  }
}
