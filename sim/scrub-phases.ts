import type { SimCluster } from "./cluster/cluster.ts";

type Await = (what: string, boundMs: number, pending: () => string | undefined) => void;

/** Scrubs the cluster throughout the faults, and once after them. `SimLogger` reports a mismatch (R106). */
export class ScrubPhases {
  readonly #cluster: SimCluster;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  start(): void {
    this.#cluster.admin.configure({ scrub_interval_ms: 1_000 }, () => {});
  }

  /** Liveness: a requested scrub of a healed cluster ends, and skips no shard. */
  settle(wait: Await): void {
    const { admin, hasLostMachines } = this.#cluster;
    // The replicas of a lost machine may never be replaced.
    if (hasLostMachines) return;
    admin.insist("scrub.start", {}, () => {});
    wait("a scrub checks every shard", 120_000, () => {
      const run = admin.placement()?.scrubRun;
      return run?.state === "done" && run.checked === run.total ? undefined : JSON.stringify({ run });
    });
  }
}
