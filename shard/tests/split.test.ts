// @module-tag slow
import { describe, expect, it } from "vitest";
import {
  dataKey,
  encodeHistoryLimits,
  type GroupId,
  groupRow,
  metaTags,
  type NodeId,
  type ShardDescriptor,
  type SplitCommand,
} from "#proto";
import type { Core, MemberChange } from "#raft/core";
import { type BulkMessage, bulkCodec } from "#raft/host";
import type { Batch } from "#storage";
import { calmLink } from "#transport/testing";
import type { SplitOutcome } from "../service/replicas/proposer.ts";
import { ownedRanges } from "../store/owned-rows.ts";
import { type ClusterOptions, confChange, testKeyspace } from "../testing/cluster.ts";
import { ClusterFixture } from "../testing/cluster-fixture.ts";

type Chunk = Extract<BulkMessage, { kind: "chunk" }>;

const none = new Uint8Array(0);
const parent: GroupId = 1;
const child: GroupId = 2;

/** Three nodes with one shard that holds "a" and "n", and a spare fourth node. */
class SplitFixture extends ClusterFixture {
  constructor(
    seed = 1,
    compactLogBytes = 1_000_000,
    options: Partial<ClusterOptions> = {},
    nodes = [1, 2, 3],
  ) {
    super(seed, compactLogBytes, options);
    this.cluster.create(parent, nodes, none, none);
    this.cluster.until("a leader", () => this.cluster.leaderOf(parent) !== undefined);
    this.lead(parent, 1);
    for (const key of ["a", "b", "n", "o"]) expect(this.put(parent, key, key).kind).toBe("put");
    this.cluster.run(300);
  }

  order(id = child, boundary = "m"): SplitCommand {
    const { epoch, replicas } = this.shard(parent);
    const made = replicas.map((r) => ({ parent: r.replicaId, child: this.cluster.newReplica() }));
    return {
      expected: epoch,
      partition: "range",
      boundaries: [Buffer.from(boundary)],
      children: [{ id, replicas: made }],
    };
  }

  split(): SplitOutcome {
    return this.cluster.wait("the split", (done) =>
      this.cluster.node(1).service.split(parent, this.order(), done),
    );
  }

  /**
   * Replaces the replica on `from` as placement does: add a learner, enter a joint configuration, leave it.
   */
  move(group: GroupId, from: NodeId, to: NodeId): void {
    const replicaId = this.addLearner(group, to);
    const leaver = this.shard(group).replicas.find((r) => r.nodeId === from)?.replicaId ?? 0;
    const changes: MemberChange[] = [
      { kind: "voter", id: replicaId },
      { kind: "remove", id: leaver },
    ];
    this.change(group, changes, true, []);
    this.change(group, [], false, undefined);
  }

  addLearner(group: GroupId, nodeId: NodeId): number {
    const replicaId = this.cluster.newReplica();
    this.change(group, [{ kind: "learner", id: replicaId }], false, [{ replicaId, nodeId, role: "learner" }]);
    return replicaId;
  }

  change(
    group: GroupId,
    changes: readonly MemberChange[],
    joint: boolean,
    added: ShardDescriptor["replicas"] | undefined,
  ): void {
    const { cluster } = this;
    let done = false;
    cluster.until("a membership change", () => {
      const leader = cluster.leaderOf(group);
      if (done || leader === undefined) return done;
      const expectedConfVersion = this.shard(group).epoch.confVersion;
      const change =
        added === undefined
          ? ({ transition: "auto", changes: [], context: none } as const)
          : confChange(changes, joint, { expectedConfVersion, replicas: added });
      cluster.node(leader).host.proposeConfChange(group, change, ({ kind }) => {
        done ||= kind === "applied";
      });
      cluster.run(50);
      return done;
    });
  }

  /** The user rows on `node`. */
  rows(node: NodeId, ...keys: string[]): boolean[] {
    const { engine } = this.cluster.node(node);
    return keys.map((key) => engine.get("data", dataKey(testKeyspace, Buffer.from(key))) !== undefined);
  }

  expectAgreement(): void {
    for (const group of [parent, child]) {
      const hashes = this.shard(group).replicas.map(({ nodeId }) =>
        this.cluster.machine(nodeId, group)?.stateHash(),
      );
      expect(new Set(hashes).size, `shard ${group}`).toBe(1);
      expect(hashes[0]).toBeDefined();
    }
  }

  /** Partitions node 3 from node 1, the parent's leader. It still reaches node 2, the child's leader. */
  splitBehindNode3(): void {
    this.cluster.network.partition(["n1"], ["n3"]);
    expect(this.split().kind).toBe("split");
    this.cluster.until("the child's leader", () => this.cluster.leaderOf(child) !== undefined);
    this.lead(child, 2);
    this.cluster.until(
      "node 3 learns of the child",
      () => this.cluster.node(3).host.view(child) !== undefined,
    );
    expect(this.cluster.machine(3, parent)?.descriptor?.end).toEqual(none);
    expect(this.cluster.machine(3, child)?.descriptor).toBeUndefined();
  }

  /** Advances time, keeping the parent active so that its leader does not change. */
  busy(ms: number): void {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      expect(this.put(parent, "a", "busy").kind).toBe("put");
      this.cluster.run(100);
    }
  }

  heal(): void {
    this.cluster.network.heal();
    this.cluster.run(3_000);
  }
}

describe("a split on three nodes", () => {
  it("gives the child the parent's leader at once, with hardly any delay for writes", () => {
    const fixture = new SplitFixture();
    const { clock } = fixture.cluster;
    expect(fixture.split().kind).toBe("split");
    const beganMs = clock.nowMs();
    fixture.cluster.until("the child's leader", () => fixture.cluster.leaderOf(child) !== undefined);
    expect(fixture.cluster.leaderOf(child)).toBe(1);
    expect(clock.nowMs() - beganMs).toBeLessThan(30);
    expect(fixture.put(child, "n", "again").kind).toBe("put");
    expect(fixture.put(parent, "a", "again").kind).toBe("put");
    expect(fixture.put(parent, "n", "again")).toMatchObject({
      kind: "epoch_mismatch",
      current: [{ id: 1 }, { id: 2 }],
    });
    fixture.cluster.run(500);
    fixture.expectAgreement();
  });

  it("R142: follows the division of a large version log, without another order", () => {
    const fixture = new SplitFixture();
    const { cluster } = fixture;
    const limits = { serial: 1, keepMs: 3_600_000, keepBytes: 2 ** 30, partition: "range" } as const;
    cluster.wait("the limits", (done) =>
      cluster.node(1).host.propose(parent, encodeHistoryLimits(limits), done),
    );
    for (let i = 0; i < 200; i++) fixture.put(parent, i % 2 === 0 ? "a" : "n", "v".repeat(6_000));
    const appliedBefore = cluster.node(1).host.view(parent)!.applied;
    expect(fixture.split().kind).toBe("split");
    expect(cluster.node(1).host.view(parent)!.applied - appliedBefore).toBeGreaterThan(4);
    cluster.run(500);
    fixture.expectAgreement();
  });

  it("takes effect once if requested twice", () => {
    const fixture = new SplitFixture();
    const order = fixture.order();
    const kinds: string[] = [];
    const { service } = fixture.cluster.node(1);
    for (let i = 0; i < 2; i++) service.split(parent, order, ({ kind }) => kinds.push(kind));
    fixture.cluster.until("both are answered", () => kinds.length === 2);
    expect(kinds).toEqual(["split", "void"]);
    service.split(parent, order, ({ kind }) => kinds.push(kind));
    expect(kinds[2]).toBe("void");
  });

  it("is rejected by a node that is not the leader or has no replica", () => {
    const fixture = new SplitFixture();
    const order = fixture.order();
    const outcomes: SplitOutcome[] = [];
    for (const node of [2, 4])
      fixture.cluster.node(node).service.split(parent, order, (o) => outcomes.push(o));
    expect(outcomes.map((o) => o.kind)).toEqual(["refused", "refused"]);
  });

  it("a follower that was down applies it from the log, and catches up in both shards", () => {
    const fixture = new SplitFixture();
    fixture.cluster.network.partition(["n3"], ["n1", "n2"]);
    fixture.split();
    fixture.cluster.until("the child's leader", () => fixture.cluster.leaderOf(child) !== undefined);
    fixture.put(child, "n", "new");
    fixture.heal();
    expect(fixture.cluster.node(3).host.stats.snapshotsInstalled).toBe(0);
    fixture.expectAgreement();
  });

  it("a follower behind the compacted log gets two snapshots, the parent's first (R5)", () => {
    const fixture = new SplitFixture(1, 1_000);
    fixture.cluster.network.partition(["n3"], ["n1", "n2"]);
    fixture.split();
    fixture.cluster.until("the child's leader", () => fixture.cluster.leaderOf(child) !== undefined);
    for (let i = 0; i < 40; i++) {
      expect(fixture.put(parent, "a", "x".repeat(200)).kind).toBe("put");
      expect(fixture.put(child, "n", "x".repeat(200)).kind).toBe("put");
    }
    fixture.heal();
    expect(fixture.cluster.node(3).host.stats.snapshotsInstalled).toBe(2);
    fixture.expectAgreement();
  });

  it("keeps the term of a child replica that a leader's message had created (R5)", () => {
    const fixture = new SplitFixture();
    fixture.splitBehindNode3();
    const term = fixture.cluster.node(3).host.view(child)?.term ?? 0;
    expect(term).toBeGreaterThan(5);
    fixture.cluster.network.heal();
    fixture.cluster.until(
      "node 3 applies it",
      () => fixture.cluster.machine(3, child)?.descriptor !== undefined,
    );
    expect(fixture.cluster.node(3).host.view(child)?.term).toBeGreaterThanOrEqual(term);
    fixture.cluster.run(2_000);
    expect(fixture.cluster.node(3).host.stats.snapshotsInstalled).toBe(0);
    fixture.expectAgreement();
  });

  it("keeps a child replica bound by the lease that it renewed before it was initialised (R17)", () => {
    const fixture = new SplitFixture();
    const { cluster } = fixture;
    fixture.splitBehindNode3();
    expect(fixture.put(child, "z", "1").kind).toBe("put");
    cluster.network.heal();
    cluster.network.partition(["n2"], ["n3"]);
    expect(cluster.machine(3, child)?.descriptor).toBeUndefined();
    cluster.until("node 3 applies it", () => cluster.machine(3, child)?.descriptor !== undefined);
    const { core } = cluster.node(3).host.view(child) as unknown as { core: Core };
    expect(core.step({ kind: "campaign", nowMs: cluster.clock.nowMs() })).toBe("ignored");
  });

  it("respects a destruction record: the child's rows are deleted and the parent's stay (R5, R34)", () => {
    const fixture = new SplitFixture();
    fixture.splitBehindNode3();
    fixture.move(child, 3, 4);
    fixture.cluster.node(3).host.destroy(child, () => {});
    fixture.busy(1_000);
    expect(fixture.rows(3, "a", "n")).toEqual([true, true]);
    fixture.heal();
    expect(fixture.cluster.machine(3, parent)?.descriptor?.end).toEqual(Uint8Array.of(0x6d));
    expect(fixture.cluster.node(3).host.view(child)).toBeUndefined();
    expect(fixture.rows(3, "a", "b", "n", "o")).toEqual([true, true, false, false]);
    fixture.expectAgreement();
  });

  it("spares a newer replica, which gets its snapshot once the leftover rows are deleted (R5)", () => {
    const fixture = new SplitFixture();
    fixture.splitBehindNode3();
    fixture.move(child, 3, 4);
    fixture.cluster.node(3).host.destroy(child, () => {});
    fixture.busy(1_000);
    const learner = fixture.addLearner(child, 3);
    fixture.busy(1_000);
    expect(fixture.cluster.node(3).host.view(child)?.replica).toBe(learner);
    expect(fixture.cluster.machine(3, child)?.descriptor).toBeUndefined();
    fixture.heal();
    expect(fixture.cluster.node(3).host.view(child)?.replica).toBe(learner);
    expect(fixture.cluster.node(3).host.stats.snapshotsInstalled).toBe(1);
    fixture.expectAgreement();
  });

  it("leftover rows are deleted even after a crash (R34)", () => {
    const fixture = new SplitFixture();
    fixture.splitBehindNode3();
    fixture.move(child, 3, 4);
    fixture.cluster.node(3).host.destroy(child, () => {});
    fixture.busy(1_000);
    fixture.cluster.network.heal();
    const shrunk = (): boolean => (fixture.cluster.machine(3, parent)?.descriptor?.end.length ?? 0) > 0;
    fixture.cluster.until("node 3 applies the split", shrunk);
    fixture.cluster.crash(3, "all");
    fixture.cluster.boot(3);
    expect(fixture.rows(3, "n", "o")).toContain(true);
    fixture.cluster.run(1_000);
    expect(fixture.rows(3, "a", "b", "n", "o")).toEqual([true, true, false, false]);
    const { engine } = fixture.cluster.node(3);
    for (const range of ownedRanges(child, fixture.shard(child)))
      expect(engine.scan(range, { limit: 9 }).rows).toEqual([]);
  });
});

describe("a child's replica that a vote request has created (R5)", () => {
  const routes: Partial<ClusterOptions> = {
    expects: (group, _replica, sender) => group === child || sender === "leader",
  };

  /** Node 3 misses the split. Node 1 crashes before it has sent node 3 anything of the child. */
  function withoutNode1(): SplitFixture {
    const fixture = new SplitFixture(1, 1_000, routes);
    const { cluster } = fixture;
    cluster.network.partition(["n3"], ["n1", "n2"]);
    for (let i = 0; i < 40; i++) expect(fixture.put(parent, "a", "x".repeat(200)).kind).toBe("put");
    fixture.split();
    cluster.until("node 2 applies it", () => cluster.machine(2, child)?.descriptor !== undefined);
    cluster.run(100);
    cluster.crash(1, "all");
    return fixture;
  }

  it("elects the only other survivor, after its node has passed the split by a snapshot", () => {
    const fixture = withoutNode1();
    fixture.heal();
    expect(fixture.cluster.leaderOf(child)).toBe(2);
    expect(fixture.put(child, "z", "1").kind).toBe("put");
    expect(fixture.cluster.node(3).host.stats.snapshotsInstalled).toBe(2);
    expect(fixture.rows(3, "a", "n", "o", "z")).toEqual([true, true, true, true]);
  });

  it.each([false, true])("keeps its vote when the split is applied; restart before that: %s", (restarts) => {
    const fixture = new SplitFixture(1, 1_000_000, routes);
    const { cluster } = fixture;
    const status = (node: NodeId) =>
      (cluster.node(node).host.view(child) as unknown as { core: Core }).core.status();
    cluster.network.partition(["n1"], ["n3"]);
    fixture.split();
    cluster.until("the child's leader", () => cluster.leaderOf(child) !== undefined);
    fixture.lead(child, 2);
    cluster.until("node 3 follows", () => cluster.node(3).host.view(child)?.leaderNode === 2);
    const voted = { term: status(2).term, vote: cluster.node(2).host.view(child)?.replica };
    expect(status(3)).toMatchObject(voted);
    if (restarts) {
      cluster.crash(3, "none");
      cluster.boot(3);
    }
    expect(cluster.machine(3, child)?.descriptor).toBeUndefined();
    cluster.network.heal();
    cluster.until("node 3 applies it", () => cluster.machine(3, child)?.descriptor !== undefined);
    expect(cluster.node(3).host.stats.snapshotsInstalled).toBe(0);
    expect(status(3)).toMatchObject(voted);
  });

  it("is not created again after its destruction", () => {
    const fixture = withoutNode1();
    const { cluster } = fixture;
    cluster.network.heal();
    cluster.until("a vote request", () => cluster.node(3).host.view(child) !== undefined);
    cluster.node(3).host.destroy(child, () => {});
    cluster.run(5_000);
    expect(cluster.node(3).host.view(child)).toBeUndefined();
    expect(cluster.leaderOf(child)).toBeUndefined();
  });
});

describe("a follower that has acknowledged a split without learning of its commit (R93)", () => {
  const routes: Partial<ClusterOptions> = {
    expects: (group, _replica, sender) => group !== parent || sender === "leader",
  };
  const fill = (fixture: SplitFixture): void => {
    for (let i = 0; i < 40; i++) expect(fixture.put(parent, "a", "x".repeat(200)).kind).toBe("put");
  };

  /** Drops the snapshot chunks that `change` returns undefined for, and replaces the others. */
  function rewriteChunks(fixture: SplitFixture, node: NodeId, change: (chunk: Chunk) => Chunk | undefined) {
    const transport = fixture.cluster.transport(node);
    const send = transport.send.bind(transport);
    transport.send = (to, channel, body, ...rest) => {
      const message = channel === "bulk" ? bulkCodec.decode(body) : undefined;
      if (message?.kind !== "chunk") return send(to, channel, body, ...rest);
      const changed = change(message);
      return changed === undefined ? "queued" : send(to, channel, bulkCodec.encode(changed), ...rest);
    };
  }

  /** Node 1 commits a write of "z" and the split with `holders` alone, which then go out of reach. */
  function splitWith(fixture: SplitFixture, holders: readonly NodeId[], others: readonly NodeId[]): void {
    const { cluster } = fixture;
    const names = (nodes: readonly NodeId[]): string[] => nodes.map((node) => `n${node}`);
    rewriteChunks(fixture, 1, (chunk) => (chunk.group === parent ? chunk : undefined));
    cluster.network.partition(names(others), names([1, ...holders]));
    fill(fixture);
    expect(fixture.put(parent, "z", "acknowledged").kind).toBe("put");
    const index = (cluster.node(1).host.view(parent)?.lastIndex ?? 0) + 1;
    cluster.node(1).service.split(parent, fixture.order(), () => {});
    cluster.until("the holders have the split", () =>
      holders.every((node) => cluster.node(node).host.view(parent)?.lastIndex === index),
    );
    for (const node of holders) cluster.network.setLink("n1", `n${node}`, { ...calmLink, loss: 1 });
    cluster.until("node 1 applies it", () => cluster.machine(1, child)?.descriptor !== undefined);
    for (const node of holders) {
      expect(cluster.node(node).host.view(parent)?.commit).toBeLessThan(index);
      cluster.crash(node, "all");
      cluster.network.setLink("n1", `n${node}`, calmLink);
    }
    cluster.network.heal();
    cluster.until("the others pass the split", () =>
      others.every((node) => cluster.machine(node, parent)?.descriptor?.end.length === 1),
    );
    fill(fixture);
    for (const node of others) expect(fixture.rows(node, "z")).toEqual([false]);
  }

  function expectChildRestored(fixture: SplitFixture, nodes: readonly NodeId[]): void {
    fixture.cluster.run(5_000);
    for (const node of nodes) expect(fixture.rows(node, "n", "z"), `node ${node}`).toEqual([true, true]);
    expect(fixture.put(child, "y", "1").kind).toBe("put");
    expect(fixture.put(parent, "b", "1").kind).toBe("put");
  }

  it("restores the child after the loss of the only node that had applied the split", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    splitWith(fixture, [2], [3]);
    fixture.cluster.crash(1, "all");
    fixture.cluster.boot(2);
    expectChildRestored(fixture, [2, 3]);
  });

  it("does so after a restart of the node that passed the split by a snapshot", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    splitWith(fixture, [2], [3]);
    for (const node of [1, 3]) fixture.cluster.crash(node, "none");
    for (const node of [2, 3]) fixture.cluster.boot(node);
    expectChildRestored(fixture, [2, 3]);
  });

  it("does so with five replicas, after the loss of two nodes", () => {
    const fixture = new SplitFixture(1, 1_000, { ...routes, nodes: 5 }, [1, 2, 3, 4, 5]);
    splitWith(fixture, [2, 3], [4, 5]);
    fixture.cluster.crash(1, "all");
    fixture.cluster.boot(2);
    expectChildRestored(fixture, [2, 4, 5]);
  });

  it("does so after the parent has split again, in another term", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    const { cluster } = fixture;
    splitWith(fixture, [2], [3]);
    fixture.lead(parent, 3);
    const second = fixture.order(3, "b");
    const outcome = cluster.wait<SplitOutcome>("the split", (done) =>
      cluster.node(3).service.split(parent, second, done),
    );
    expect(outcome.kind).toBe("split");
    fill(fixture);
    cluster.crash(1, "all");
    cluster.boot(2);
    cluster.run(5_000);
    for (const node of [2, 3]) expect(fixture.rows(node, "a", "b", "z")).toEqual([true, true, true]);
  });

  it("rejects the parent's snapshot if the leader's notice of the commit is lost", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    const { cluster } = fixture;
    splitWith(fixture, [2], [3]);
    cluster.crash(1, "all");
    cluster.boot(2);
    ignoreNotices(fixture, 2, 1);
    expectChildRestored(fixture, [2, 3]);
  });

  it("applies the split before the snapshot of a leader of cluster version 6, which lists no splits", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    const { cluster } = fixture;
    splitWith(fixture, [2], [3]);
    cluster.node(1).engine.write(withoutSplitEntries(fixture, 1), { sync: false }, () => {});
    cluster.boot(2);
    cluster.until("node 2's snapshot", () => cluster.node(2).host.stats.snapshotsInstalled > 0);
    cluster.crash(1, "all");
    expectChildRestored(fixture, [2, 3]);
  });

  it("applies the split even if it ignores the snapshot's list, as a node of cluster version 6 does", () => {
    const fixture = new SplitFixture(1, 1_000, routes);
    const { cluster } = fixture;
    splitWith(fixture, [2], [3]);
    rewriteChunks(fixture, 3, ({ end, ...chunk }) => {
      if (end === undefined) return chunk;
      const { splits: _, ...known } = end;
      return { ...chunk, end: known };
    });
    fixture.lead(parent, 3);
    fill(fixture);
    cluster.crash(1, "all");
    cluster.boot(2);
    expectChildRestored(fixture, [2, 3]);
  });

  /** Makes the parent's replica on `node` ignore the next `count` appends that only commit its last entry. */
  function ignoreNotices(fixture: SplitFixture, node: NodeId, count: number): void {
    const { core } = fixture.cluster.node(node).host.view(parent) as unknown as { core: Core };
    const step = core.step.bind(core);
    let left = count;
    core.step = (input) => {
      const message = input.kind === "message" ? input.message : undefined;
      const isNotice = message?.kind === "append" && message.index === core.lastIndex;
      if (!isNotice || left === 0) return step(input);
      left -= 1;
      return "ignored";
    };
  }

  function withoutSplitEntries(fixture: SplitFixture, node: NodeId): Batch {
    const batch = fixture.cluster.node(node).engine.batch();
    batch.delete("meta", groupRow(metaTags.hostSplits, parent));
    return batch;
  }
});

describe("when all nodes lose power around a split", () => {
  const offsetsMs = Array.from({ length: 24 }, (_, i) => i * 0.25);
  it.each(["none", "random", "all"] as const)("the split is atomic, keeping %s", (keep) => {
    for (const offsetMs of offsetsMs) {
      const fixture = new SplitFixture(7 + offsetMs * 4);
      const { cluster } = fixture;
      let outcome: SplitOutcome | undefined;
      cluster.node(1).service.split(parent, fixture.order(), (done) => {
        outcome = done;
      });
      cluster.run(offsetMs);
      for (const id of [1, 2, 3]) cluster.crash(id, keep);
      for (const id of [1, 2, 3]) {
        cluster.boot(id);
        const shrunk = (cluster.machine(id, parent)?.descriptor?.end.length ?? 0) > 0;
        const born = cluster.machine(id, child)?.descriptor !== undefined;
        expect(born, `node ${id}, ${offsetMs} ms`).toBe(shrunk);
      }
      cluster.until("leaders", () =>
        [...cluster.descriptors().keys()].every((g) => cluster.leaderOf(g) !== undefined),
      );
      // The split may be in the log and commit only now, which changes the versions again.
      const holder = (): GroupId => (cluster.descriptors().has(child) ? child : parent);
      cluster.until("a can be written", () => fixture.put(parent, "a", "after").kind === "put");
      cluster.until("n can be written", () => fixture.put(holder(), "n", "after").kind === "put");
      cluster.run(2_000);
      if (outcome?.kind === "split") expect(holder()).toBe(child);
      if (holder() === child) fixture.expectAgreement();
    }
  });
});
