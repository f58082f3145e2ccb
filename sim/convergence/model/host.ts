import type { PlacementDependencies } from "#placement";
import { type GroupId, type NodeId, placementGroup, type ReplicaId } from "#proto";
import type { ConfChange, ProgressStatus } from "#raft/core";
import type { GroupView, ProposeOutcome, ReadOutcome, ReplicaInit } from "#raft/host";
import type { Clock } from "#runtime";
import { ModelledGroup, type World } from "./group.ts";
import type { Replicated, Site } from "./replica.ts";

type PlacementHost = ReturnType<PlacementDependencies["host"]>;
type Done = (outcome: ProposeOutcome) => void;

/** A commit or a local write takes from 1 ms up to this time. */
const writeMsMax = 20;
const noProgress: GroupView["progress"] = new Map();

/** The Raft host of one process, as placement uses it. */
export class ModelledHost implements PlacementHost {
  readonly #world: World;
  readonly #node: Site;
  readonly #clock: Clock;
  /** The proposals that will share the next entry of group 0. */
  readonly #proposals: { readonly command: Uint8Array; readonly done: Done }[] = [];

  constructor(world: World, node: Site, clock: Clock) {
    this.#world = world;
    this.#node = node;
    this.#clock = clock;
  }

  /** Calls `apply` after the time of a commit, if this node has led the group throughout. */
  commit(id: GroupId, apply: (group: ModelledGroup) => void, done: Done = () => {}): void {
    const term = this.#led(id)?.term;
    this.#afterWrite(() => {
      const group = this.#led(id);
      if (group === undefined || group.term !== term) return done({ kind: "dropped" });
      apply(group);
      done({ kind: "applied", result: undefined, index: group.lastIndex });
    });
  }

  propose(_id: GroupId, command: Uint8Array, done: Done): void {
    this.#proposals.push({ command, done });
    if (this.#proposals.length > 1) return;
    this.commit(
      placementGroup,
      () => {},
      (outcome) => {
        const batch = this.#proposals.splice(0);
        const results =
          outcome.kind === "applied" ? this.#world.log.apply(batch.map((one) => one.command)) : [];
        for (const [at, proposal] of batch.entries())
          proposal.done(outcome.kind === "applied" ? { ...outcome, result: results[at] } : outcome);
      },
    );
  }

  proposeConfChange(id: GroupId, change: ConfChange, done: Done): void {
    this.commit(id, (group) => group.changeMembers(change), done);
  }

  transferLeader(id: GroupId, to: ReplicaId): void {
    this.commit(id, (group) => group.transfer(to));
  }

  read(id: GroupId, _options: unknown, done: (outcome: ReadOutcome) => void): void {
    this.#clock.soon(() =>
      done(this.#led(id) === undefined ? { kind: "refused", reason: "timeout" } : { kind: "ready" }),
    );
  }

  campaign(id: GroupId): void {
    const group = this.#world.groups.get(id);
    if (group?.leader === undefined) group?.elect(this.#node.id);
  }

  /** A modelled group has no log. */
  compact(_id: GroupId, done: (isCompacted: boolean) => void): void {
    this.#clock.soon(() => done(false));
  }

  create({ group: id }: ReplicaInit, done: (result: "created" | "exists") => void): void {
    this.#afterWrite(() => {
      const initial = this.#world.log.state.shards.get(id)?.creation?.descriptor;
      if (initial === undefined || this.#node.replicas.has(id)) return done("exists");
      const group = this.#world.groups.get(id) ?? new ModelledGroup(this.#world, initial);
      group.createOn(this.#node.id);
      group.update();
      done("created");
    });
  }

  destroy(id: GroupId, done: () => void): void {
    const replica = this.#node.replicas.get(id);
    replica?.destroy();
    replica?.group.update();
    if (replica?.group.members.length === 0) this.#world.groups.delete(id);
    this.#afterWrite(done);
  }

  view(id: GroupId): GroupView | undefined {
    const replica = this.#node.replicas.get(id);
    if (replica === undefined) return undefined;
    const { group, match, term } = replica;
    const leader = this.#node.isReachable ? group.leader : undefined;
    return {
      group: id,
      replica: replica.id,
      role: leader === replica ? "leader" : "follower",
      term,
      leaderReplica: leader?.id,
      leaderNode: leader?.node.id,
      applied: match,
      commit: match,
      lastIndex: match,
      conf: group.conf,
      quiesced: false,
      installing: false,
      settled: true,
      leaderlessSinceMs: undefined,
      progress: leader === replica ? this.#progressOf(group) : noProgress,
    };
  }

  groups(): GroupId[] {
    return [...this.#node.replicas.keys()];
  }

  takeRecentlyActive(): ReadonlySet<GroupId> {
    const { active } = this.#node;
    this.#node.active = new Set();
    return active;
  }

  snapshotBytes(id: GroupId): number {
    const receivers =
      this.#led(id)?.members.filter((replica) => this.#world.copies.isReceiving(replica)) ?? [];
    return receivers.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get roundTripMs(): number {
    return 0;
  }

  suspected(node: NodeId): boolean {
    return this.#world.nodes.get(node)?.isSuspected ?? true;
  }

  #progressOf({ descriptor, members }: Replicated): GroupView["progress"] {
    const progress = new Map<ReplicaId, ProgressStatus>();
    for (const { replicaId, nodeId, role } of descriptor.replicas) {
      const replica = members.find(({ id }) => id === replicaId);
      const match = replica?.match ?? 0;
      const isReceiving = replica !== undefined && this.#world.copies.isReceiving(replica);
      progress.set(replicaId, {
        match,
        next: match + 1,
        state: isReceiving ? "Snapshot" : match > 0 ? "Replicate" : "Probe",
        paused: false,
        isLearner: role === "learner",
        recentActive: !this.suspected(nodeId),
        pendingSnapshot: 0,
      });
    }
    return progress;
  }

  #led(id: GroupId): ModelledGroup | undefined {
    const group = this.#world.groups.get(id);
    return group?.leader?.node === this.#node ? group : undefined;
  }

  #afterWrite(run: () => void): void {
    this.#clock.after(1 + this.#world.random.below(writeMsMax), run);
  }
}
