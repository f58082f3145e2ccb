import { askForClusters, type Placement } from "#placement";
import { type Address, type ClusterId, noBytes, supportedClusterVersion } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { Engine } from "#storage";
import type { JoinExchange, Mesh } from "#transport";
import { supersedes } from "./cluster-ids.ts";
import { type Member, writeIdentity } from "./identity.ts";

/** Who is not in touch with placement asks this often whether the cluster has gone on without it, ms. */
const askMs = 1_000;
/** Placement's leader asks for all others, too: as many answer as there are nodes, ms. */
const leaderAskMs = 10_000;
/** Nodes that a recovery has left behind are told so this often at most, ms. */
const tellMs = 50;

export interface OtherClustersParts {
  readonly identity: Member;
  readonly placement: Pick<Placement, "leader" | "leads" | "reachedQuorum">;
  readonly engine: Engine;
  readonly mesh: Pick<Mesh, "send" | "onForeignCluster">;
  readonly joins: Pick<JoinExchange, "ask">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The node must do nothing more from now on. */
  readonly halt: () => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Clusters that go by the same name as this node's. A foreign one stops a node that has not found its own yet (R30).
 * One that its own has become by a recovery stops it in any case, and for good: its data stays, and is never served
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

  /** Somebody speaks for another cluster, or says that there is one. */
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

  /** Any packet will do: our id in its head is the proof. */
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
    // Earlier builds would not read the mark: they must not start here.
    const left = { ...identity, leftBehindBy: cluster, clusterVersion: supportedClusterVersion };
    writeIdentity(engine, left, (error) => {
      onFatal(error ?? new Error(leftBehindText(identity, cluster)));
    });
  }
}

/** For people. */
export function leftBehindText({ cluster, name }: Member, successor: ClusterId): string {
  return `cluster ${cluster} was recovered without ${name}, and now has the id ${successor}: this node's data is kept, but is out of date. Start ${name} with an empty directory`;
}
