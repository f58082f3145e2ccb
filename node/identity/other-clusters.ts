import { type Placement, probeClusterIds } from "#placement";
import { type Address, type ClusterId, noBytes, supportedClusterVersion } from "#proto";
import { type Cancel, type Clock, type Logger, untilNextMultiple } from "#runtime";
import type { Engine } from "#storage";
import type { JoinExchange, Mesh } from "#transport";
import { supersedes } from "#transport";
import { type Member, writeIdentity } from "./identity.ts";

/** The probe interval of a node that has no contact with placement. */
const probeMs = 1_000;
/**
 * The probe interval of placement's leader, which probes for the whole cluster. It is long, because every
 * node responds.
 */
const leaderProbeMs = 10_000;
/** The minimum interval between notices to nodes that a recovery excluded. */
const noticeMs = 50;

export interface OtherClustersParts {
  readonly identity: Member;
  readonly placement: Pick<Placement, "leader" | "leads" | "reachedQuorum">;
  readonly engine: Engine;
  readonly mesh: Pick<Mesh, "send" | "onForeignCluster">;
  readonly joins: Pick<JoinExchange, "request">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops all activity of the node. */
  readonly halt: () => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Detects other clusters with the same name. An unrelated one stops a node that has not yet reached a quorum
 * of its own (R30). A recovered successor of the node's cluster always stops it, permanently: the data is
 * kept, but never served again (R43).
 */
export class OtherClusters {
  readonly #parts: OtherClustersParts;
  #notifiedAtMs = Number.NEGATIVE_INFINITY;
  #probedAtMs = Number.NEGATIVE_INFINITY;
  #cancelProbe: Cancel = () => {};
  #cancel: Cancel = () => {};
  #stopped = false;

  constructor(parts: OtherClustersParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#parts.mesh.onForeignCluster((from, cluster) => this.onCluster(from, cluster));
    this.#poll();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
    this.#cancelProbe();
  }

  /** Handles a packet from another cluster, or a probe response that names one. */
  onCluster(from: Address, cluster: ClusterId): void {
    const { identity, placement } = this.#parts;
    if (this.#stopped || cluster === identity.clusterId) return;
    if (supersedes(identity.clusterId, cluster)) return this.#notify(from);
    if (supersedes(cluster, identity.clusterId)) return this.#stopForSuccessor(cluster);
    if (placement.reachedQuorum) return;
    const { cluster: name, clusterId } = identity;
    this.#parts.halt();
    this.#parts.onFatal(
      new Error(`node ${from} reports that cluster ${name} has the id ${cluster}, not ${clusterId}`),
    );
  }

  #poll(): void {
    if (this.#stopped) return;
    const { clock, joins, placement } = this.#parts;
    const nowMs = clock.nowMs();
    const isAlone = placement.leader === undefined || !placement.reachedQuorum;
    if (isAlone || (placement.leads && nowMs - this.#probedAtMs >= leaderProbeMs)) {
      this.#probedAtMs = nowMs;
      this.#cancelProbe();
      this.#cancelProbe = probeClusterIds(joins, (from, cluster) => this.onCluster(from, cluster));
    }
    this.#cancel = clock.after(untilNextMultiple(clock, probeMs), () => this.#poll());
  }

  /** An empty packet is enough: the cluster ID in its header is the proof. */
  #notify(to: Address): void {
    const nowMs = this.#parts.clock.nowMs();
    if (nowMs - this.#notifiedAtMs < noticeMs) return;
    this.#notifiedAtMs = nowMs;
    this.#parts.mesh.send(to, "event", noBytes);
  }

  #stopForSuccessor(cluster: ClusterId): void {
    const { identity, engine, logger, halt, onFatal } = this.#parts;
    halt();
    logger.error({ cluster }, "the cluster was recovered without this node");
    // Older builds ignore `leftBehindBy`, so the raised cluster version keeps them from starting.
    const left = { ...identity, leftBehindBy: cluster, clusterVersion: supportedClusterVersion };
    writeIdentity(engine, left, (error) => {
      onFatal(error ?? new Error(leftBehindText(identity, cluster)));
    });
  }
}

export function leftBehindText({ cluster, name }: Member, successor: ClusterId): string {
  return `cluster ${cluster} was recovered without ${name}, and now has the id ${successor}: this node's data is kept, but is out of date. Start ${name} with an empty directory`;
}
