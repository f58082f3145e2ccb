import { expect, it } from "vitest";
import { type GroupId, type NodeId, type SplitCommand, splitTag } from "#proto";
import type { LogCommand } from "../apply/command.ts";
import { logCommands } from "../apply/command-table.ts";
import type { SplitOutcome } from "../service/replicas/proposer.ts";
import { ShardCluster } from "../testing/cluster.ts";

const none = new Uint8Array(0);
const shard: GroupId = 1;

/** The command table of a build without splits. */
const older = logCommands.filter(({ tag }) => tag !== splitTag);

/** Three nodes. The third runs the older build until it restarts. */
class Upgrade {
  readonly builds: Map<NodeId, readonly LogCommand[]> = new Map([[3, older]]);
  readonly cluster: ShardCluster;

  constructor() {
    this.cluster = new ShardCluster({
      seed: 1,
      nodes: 3,
      commands: (node) => this.builds.get(node) ?? logCommands,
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

  /** @param restMs - the time for all replicas to apply it */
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
    const outcome = cluster.wait<SplitOutcome>("an outcome", (done) =>
      cluster.node(1).service.split(shard, order, done),
    );
    cluster.run(restMs);
    return outcome;
  }
}

it("R11: each tag belongs to one command", () => {
  expect(new Set(logCommands.map(({ tag }) => tag)).size).toBe(logCommands.length);
});

it("R11, R40: a replica rejects the entry of a command that it does not know, and keeps running", () => {
  const upgrade = new Upgrade();
  expect(upgrade.split().kind).toBe("split");
  const { cluster } = upgrade;
  expect(cluster.node(3).host.stats.messagesRefused).toBeGreaterThan(0);
  expect(cluster.machine(3, shard)?.currentDescriptor.epoch.version).toBeLessThan(
    cluster.machine(1, shard)!.currentDescriptor.epoch.version,
  );
});

it("R11: a replica stops rather than skip such a command in its own log", () => {
  const upgrade = new Upgrade();
  upgrade.cluster.crash(3, "all");
  upgrade.builds.delete(3);
  upgrade.cluster.boot(3);
  upgrade.split(0);
  // The log is synced, but the applied state is not.
  upgrade.cluster.crash(3, "none");
  upgrade.builds.set(3, older);
  upgrade.cluster.boot(3);
  expect(() => upgrade.cluster.run(5_000)).toThrow(/entry \d+ cannot be read/);
});
