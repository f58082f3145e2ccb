import { askForClusters, type Placement } from "#placement";
import { type Address, type ClusterId, noBytes, supportedClusterVersion } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { Engine } from "#storage";
import type { JoinExchange, Mesh } from "#transport";
import { supersedes } from "./cluster-ids.ts";
import { type Member, writeIdentity } from "./identity.ts";

/** The probe interval of a node that has no contact with placement. */
const askMs = 1_000;
/**
 * The probe interval of placement's leader, which probes for the whole cluster. It is long, because every node
 * responds.
 */
const leaderAskMs = 10_000;
/** The minimum interval between notices to nodes that a recovery excluded. */
const tellMs = 50;

export interface OtherClustersParts {
  readonly identity: Member;
  readonly placement: Pick<Placement, "leader" | "leads" | "reachedQuorum">;
  readonly engine: Engine;
  readonly mesh: Pick<Mesh, "send" | "onForeignCluster">;
  readonly joins: Pick<JoinExchange, "ask">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops all activity of the node. */
  readonly halt: () => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Detects other clusters with the same name. An unrelated one stops a node that has not yet reached a quorum of its own
 * (R30). A recovered successor of the node's cluster always stops it, permanently: the data is kept, but never served
 * again (R43).
 */
export class OtherClusters {
  readonly #parts: OtherClustersParts;
  #toldAtMs = Number.NEGATIVE_INFINITY;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #stopAnswers: Cancel = () => {};
  #cancel: Cancel = () => {};
  #stopped = false;

  constructor(parts: OtherClustersParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#parts.mesh.onForeignCluster((from, cluster) => this.met(from, cluster));
    this.#look();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
    this.#stopAnswers();
  }

  /** Handles a packet from another cluster, or a probe response that names one. */
  met(from: Address, cluster: ClusterId): void {
    const { identity, placement } = this.#parts;
    if (this.#stopped || cluster === identity.clusterId) return;
    if (supersedes(identity.clusterId, cluster)) return this.#tell(from);
    if (supersedes(cluster, identity.clusterId)) return this.#leaveFor(cluster);
    if (placement.reachedQuorum) return;
    const { cluster: name, clusterId } = identity;
    this.#parts.halt();
    this.#parts.onFatal(
      new Error(`node ${from} reports that cluster ${name} has the id ${cluster}, not ${clusterId}`),
    );
  }

  #look(): void {
    if (this.#stopped) return;
    const { clock, joins, placement } = this.#parts;
    const nowMs = clock.nowMs();
    const isAlone = placement.leader === undefined || !placement.reachedQuorum;
    if (isAlone || (placement.leads && nowMs - this.#askedAtMs >= leaderAskMs)) {
      this.#askedAtMs = nowMs;
      this.#stopAnswers();
      this.#stopAnswers = askForClusters(joins, (from, cluster) => this.met(from, cluster));
    }
    this.#cancel = clock.after(askMs, () => this.#look());
  }

  /** An empty packet is enough: the cluster ID in its header is the proof. */
  #tell(to: Address): void {
    const nowMs = this.#parts.clock.nowMs();
    if (nowMs - this.#toldAtMs < tellMs) return;
    this.#toldAtMs = nowMs;
    this.#parts.mesh.send(to, "event", noBytes);
  }

  #leaveFor(cluster: ClusterId): void {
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
