import { probeClusterIds } from "#placement";
import type { ClusterId } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { JoinExchange } from "#transport";
import { supersedes } from "#transport";

const checkEveryMs = 1_000;
/** Longer than the interval at which placement responds to a router's registration. */
const silenceMs = 5_000;
/** After this many probes without a response, no node is in reach. */
const silentProbesMax = 2;

export interface RouterGuardParts {
  readonly cluster: string;
  readonly clusterId: ClusterId;
  /** When a packet last arrived from any node of the router's cluster, on the monotonic clock, ms. */
  readonly lastSeenMs: () => number;
  /** Called for each probe: an open exchange receives a copy of every packet that the router gets. */
  readonly openJoins: () => Pick<JoinExchange, "request" | "close">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onRecovered: (error: Error) => void;
}

/**
 * Detects that the cluster of a stateless router was replaced. While that cluster is silent, the guard probes
 * for other clusters of the same name.
 * - A recovered cluster proves its descent, and the router must stop: its routes, router sessions and shard
 *   clocks describe a history that no longer exists (R43).
 * - An unrelated cluster only makes the router unready. A restart would join that cluster, which is the
 *   operator's decision: the router's own cluster may merely be down (R30).
 */
export class RouterGuard {
  readonly #parts: RouterGuardParts;
  readonly #startedMs: number;
  #foreign: ClusterId | undefined;
  /** The probes in a row without a response from the router's cluster, including the one in flight. */
  #silentProbes = 0;
  #cancelProbe: Cancel = () => {};
  #cancelCheck: Cancel = () => {};

  constructor(parts: RouterGuardParts) {
    this.#parts = parts;
    this.#startedMs = parts.clock.nowMs();
    this.#check();
  }

  /** Why the router is not ready; empty while any node of its cluster responds (R72). */
  notReadyReasons(): readonly string[] {
    const { cluster, clusterId } = this.#parts;
    if (this.#foreign === undefined)
      return this.#silentProbes > silentProbesMax ? [`no node of cluster ${cluster} responds`] : [];
    return [
      `cluster ${cluster} has the id ${this.#foreign}, not ${clusterId}: restart this router to join it`,
    ];
  }

  close(): void {
    this.#cancelProbe();
    this.#cancelCheck();
  }

  #check(): void {
    const { clock, lastSeenMs } = this.#parts;
    this.#cancelProbe();
    this.#cancelCheck = clock.after(checkEveryMs, () => this.#check());
    if (clock.nowMs() - Math.max(this.#startedMs, lastSeenMs()) >= silenceMs) return this.#probe();
    this.#foreign = undefined;
    this.#silentProbes = 0;
  }

  #probe(): void {
    this.#silentProbes += 1;
    const joins = this.#parts.openJoins();
    const cancel = probeClusterIds(joins, (_from, id) => this.#found(id));
    this.#cancelProbe = () => {
      this.#cancelProbe = () => {};
      cancel();
      joins.close();
    };
  }

  #found(id: ClusterId): void {
    const { cluster, clusterId, logger, onRecovered } = this.#parts;
    if (id === clusterId) this.#silentProbes = 0;
    else if (supersedes(id, clusterId)) {
      this.close();
      onRecovered(
        new Error(`cluster ${cluster} was recovered and has the id ${id} now: restart this router`),
      );
    } else if (!supersedes(clusterId, id)) {
      if (this.#foreign === undefined)
        logger.error({ cluster: id }, "another cluster responds under this name");
      this.#foreign = id;
    }
  }
}
