import { expect, it } from "vitest";
import { type GroupId, type NodeId, type SplitCommand, supportedClusterVersion } from "#proto";
import type { LogCommand } from "../apply/command.ts";
import { logCommands } from "../apply/command-table.ts";
import type { SplitOutcome } from "../service/proposer.ts";
import { ShardCluster } from "../testing/cluster.ts";

const none = new Uint8Array(0);
const shard: GroupId = 1;

/** Builds before and after the one that learned to split. */
const older = logCommands.filter(({ name }) => name !== "split");
const newer: readonly LogCommand[] = logCommands.map((c) => (c.name === "split" ? { ...c, since: 2 } : c));

/** Three nodes of which the third has the older build till it starts again, and what placement says of them. */
class Upgrade {
  version = 1;
  readonly builds: Map<NodeId, readonly LogCommand[]> = new Map([[3, older]]);
  readonly cluster: ShardCluster;

  constructor() {
    this.cluster = new ShardCluster({
      seed: 1,
      nodes: 3,
      commands: (node) => this.builds.get(node) ?? newer,
      clusterVersion: () => this.version,
    });
    this.cluster.create(shard, [1, 2, 3], none, none);
    this.#lead(1);
  }

  #lead(node: NodeId): void {
    const { cluster } = this;
    cluster.until(`node ${node} leads`, () => {
      const leader = cluster.leaderOf(shard);
      const replica = cluster
        .descriptors()
        .get(shard)
        ?.replicas.find((r) => r.nodeId === node);
      if (leader !== undefined && leader !== node && replica !== undefined)
        cluster.node(leader).host.transferLeader(shard, replica.replicaId);
      cluster.run(50);
      return leader === node;
    });
  }

  /** @param restMs - for all replicas to apply it */
  split(restMs = 1_000): SplitOutcome {
    const { cluster } = this;
    const { epoch, replicas } = cluster.descriptors().get(shard)!;
    const order: SplitCommand = {
      expected: epoch,
      partition: "range",
      boundaries: [Buffer.from("m")],
      children: [
        { id: 2, replicas: replicas.map((r) => ({ parent: r.replicaId, child: cluster.newReplica() })) },
      ],
    };
    let outcome: SplitOutcome | undefined;
    cluster.node(1).service.split(shard, order, (said) => {
      outcome = said;
    });
    cluster.until("an outcome", () => outcome !== undefined);
    cluster.run(restMs);
    return outcome!;
  }
}

it("R11: each tag is one operation's, and this build says that it knows all of them", () => {
  expect(new Set(logCommands.map(({ tag }) => tag)).size).toBe(logCommands.length);
  expect(Math.max(...logCommands.map(({ since }) => since))).toBeLessThanOrEqual(supportedClusterVersion);
});

it("R11: an operation that one node does not know yet is refused before the log, until the cluster's version says so", () => {
  const upgrade = new Upgrade();
  expect(upgrade.split()).toMatchObject({
    kind: "refused",
    reason: expect.stringMatching(/a node runs an older version/),
  });
  upgrade.cluster.crash(3, "all");
  upgrade.builds.delete(3);
  upgrade.cluster.boot(3);
  upgrade.version = 2;
  expect(upgrade.split().kind).toBe("split");
  for (const node of [1, 2, 3]) expect(upgrade.cluster.machine(node, 2)?.descriptor).toBeDefined();
});

it("R11, R40: were it proposed all the same, the older replica would not take it, and go on without it", () => {
  const upgrade = new Upgrade();
  upgrade.version = 2;
  expect(upgrade.split().kind).toBe("split");
  const { cluster } = upgrade;
  expect(cluster.node(3).host.stats.messagesRefused).toBeGreaterThan(0);
  expect(cluster.machine(3, shard)?.present.epoch.version).toBeLessThan(
    cluster.machine(1, shard)!.present.epoch.version,
  );
});

it("R11: with it in the log already, an older replica stops, and does not skip it", () => {
  const upgrade = new Upgrade();
  upgrade.cluster.crash(3, "all");
  upgrade.builds.delete(3);
  upgrade.cluster.boot(3);
  upgrade.version = 2;
  upgrade.split(0);
  // Its log is synced, what it has made of it is not.
  upgrade.cluster.crash(3, "none");
  upgrade.builds.set(3, older);
  upgrade.cluster.boot(3);
  expect(() => upgrade.cluster.run(5_000)).toThrow(/entry \d+ cannot be read/);
});
