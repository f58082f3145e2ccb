import {
  addressOf,
  type GroupId,
  metaTags,
  type NodeId,
  placementGroup,
  type ReplicaDescriptor,
} from "#proto";
import type { Host } from "#raft/host";
import type { RouteCache } from "#router/routing";
import { type Cancel, type Clock, type StepLimits, StepTimeout } from "#runtime";
import type { Engine } from "#storage";
import type { Mesh } from "#transport";

/** Why the routes are not ready; empty if they are. */
export function routesNotReadyReasons(routes: RouteCache): string[] {
  if (!routes.loaded) return ["the routes are not loaded"];
  return routes.keyspace("default") === undefined ? ["the default keyspace does not exist yet"] : [];
}

export const natsNotConnected = "NATS is not connected";

const pollMs = 100;
const readLimits: StepLimits = { name: "the read of a starting node", firstMs: 2_000, maxMs: 6_000 };
/** A peer counts as out after this silence. Nodes that share a group exchange ten heartbeats per second. */
const outAfterMs = 2_000;
/** A longer interval between two checks means that the process has stalled. */
const stallMs = 1_000;
/** Exists from the start of a node without shards until it is ready, so its wait survives a restart. */
const newNodeRow = Uint8Array.of(metaTags.nodeIsNew);

interface ReadinessParts {
  readonly nodeId: NodeId;
  readonly host: Host;
  readonly routes: RouteCache;
  readonly mesh: Pick<Mesh, "connected" | "lastSeenMs">;
  readonly engine: Engine;
  readonly clock: Clock;
}

interface Members {
  readonly group: GroupId;
  readonly voters: readonly NodeId[];
}

/**
 * Decides whether this node has joined and caught up (R72). Once it has, only the loss of its own connection
 * makes it unready: an outage elsewhere would otherwise take every node out of a load balancer, and the
 * working shards with them. It uses only the routes and Raft, so it does not depend on placement's quorum or
 * on the other nodes' builds.
 */
export class Readiness {
  readonly #parts: ReadinessParts;
  readonly #readTimeout: StepTimeout;
  /** Since then, the node has been connected and has not stalled, so a peer's silence is the peer's own. */
  #listeningSinceMs = 0;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** The groups whose local replica has been current at some time since the start. */
  readonly #caughtUp = new Set<GroupId>();
  readonly #reading = new Set<GroupId>();
  #isNew: boolean;
  #isReady = false;
  #cancel: Cancel = () => {};

  /** The host must have opened its replicas. */
  constructor(parts: ReadinessParts) {
    const { engine, host } = parts;
    this.#parts = parts;
    this.#readTimeout = new StepTimeout(parts.clock, readLimits);
    this.#isNew = engine.get("meta", newNodeRow) !== undefined;
    if (!this.#isNew && host.groups().every((group) => group === placementGroup)) this.#setNew(true);
    this.#poll();
  }

  stop(): void {
    this.#cancel();
  }

  /** Why the node is not ready; empty if it is. */
  reasons(): readonly string[] {
    const { mesh, routes } = this.#parts;
    const reasons = this.#isReady ? [] : this.#check();
    return mesh.connected || routes.nodes.length === 1 ? reasons : [...reasons, natsNotConnected];
  }

  #poll(): void {
    if (!this.#isReady) this.#check();
    if (!this.#isReady) this.#cancel = this.#parts.clock.after(pollMs, () => this.#poll());
  }

  #check(): string[] {
    const { routes, nodeId, mesh, clock } = this.#parts;
    const nowMs = clock.nowMs();
    if (!mesh.connected || nowMs - this.#checkedMs > stallMs) this.#listeningSinceMs = nowMs;
    this.#checkedMs = nowMs;
    const reasons = routesNotReadyReasons(routes);
    if (reasons.length > 0) return reasons;
    // Routes that list this node also reflect the removal of its predecessor.
    if (routes.node(nodeId) === undefined) return ["the routes do not list this node yet"];
    const behind: GroupId[] = [];
    const toRebuild: GroupId[] = [];
    for (const members of this.#groups()) {
      if (!members.voters.includes(nodeId)) {
        if (this.#isNew && this.#awaitsRebuild(members)) toRebuild.push(members.group);
      } else if (!this.#hasCaughtUp(members.group) && !this.#isInOutage(members)) behind.push(members.group);
    }
    if (behind.length > 0) reasons.push(`this node has not caught up with ${listOf(behind)}`);
    if (toRebuild.length > 0)
      reasons.push(
        `this node is new, and a removed node's replicas are not rebuilt for ${listOf(toRebuild)}`,
      );
    this.#isReady = reasons.length === 0 && mesh.connected;
    if (this.#isReady && this.#isNew) this.#setNew(false);
    return reasons;
  }

  *#groups(): Iterable<Members> {
    const { routes } = this.#parts;
    // The routes do not tell placement's learners from its voters.
    yield { group: placementGroup, voters: routes.placementMembers };
    const isVoter = ({ role }: ReplicaDescriptor): boolean => role === "voter" || role === "outgoing";
    for (const { sorted } of routes.keyspaces()) {
      for (const { shard } of sorted)
        yield { group: shard.id, voters: shard.replicas.filter(isVoter).map(({ nodeId }) => nodeId) };
    }
  }

  /** Whether the group has a voter on a removed node, and enough others to replace it. */
  #awaitsRebuild({ voters }: Members): boolean {
    const left = voters.filter((node) => this.#parts.routes.node(node) !== undefined).length;
    return left < voters.length && left * 2 > voters.length;
  }

  #hasCaughtUp(group: GroupId): boolean {
    if (this.#caughtUp.has(group)) return true;
    const view = this.#parts.host.view(group);
    if (view?.leaderReplica === undefined || view.installing) return false;
    const { voters, outgoing } = view.conf;
    if (!voters.includes(view.replica) || outgoing.length > 0) return false;
    // A follower quiesces only in its leader's state (R20), so an idle group need not wake.
    if ((view.role === "leader" || view.quiesced) && view.applied >= view.commit) {
      this.#caughtUp.add(group);
      return true;
    }
    this.#confirm(group);
    return false;
  }

  /** A follower's commit index stops at the end of its log, so only a ReadIndex shows that it is current. */
  #confirm(group: GroupId): void {
    if (this.#reading.has(group)) return;
    this.#reading.add(group);
    const attempt = this.#readTimeout.begin();
    this.#parts.host.read(group, { lease: false, timeoutMs: attempt.limitMs }, ({ kind }) => {
      attempt.end(kind === "ready");
      this.#reading.delete(group);
      if (kind === "ready") this.#caughtUp.add(group);
    });
  }

  /** Whether so many of the group's other voters are out that there is no leader to catch up with. */
  #isInOutage({ voters }: Members): boolean {
    const { nodeId, mesh, clock } = this.#parts;
    const silentSinceMs = (node: NodeId): number =>
      Math.max(mesh.lastSeenMs(addressOf(node)) ?? Number.NEGATIVE_INFINITY, this.#listeningSinceMs);
    const isUp = (node: NodeId): boolean =>
      node === nodeId || clock.nowMs() - silentSinceMs(node) < outAfterMs;
    return voters.filter(isUp).length * 2 <= voters.length;
  }

  /**
   * The row precedes the node's first shard on disk without a sync of its own. After an error, the host stops
   * the node (R8).
   */
  #setNew(isNew: boolean): void {
    const { engine } = this.#parts;
    this.#isNew = isNew;
    const batch = engine.batch();
    if (isNew) batch.put("meta", newNodeRow, new Uint8Array(0));
    else batch.delete("meta", newNodeRow);
    engine.write(batch, { sync: false }, () => {});
  }
}

function listOf([first, ...more]: readonly GroupId[]): string {
  const name = first === placementGroup ? "placement" : `shard ${first}`;
  return more.length === 0 ? name : `${name} and ${more.length} more`;
}
