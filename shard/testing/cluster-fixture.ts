import type { GroupId, KvCommand, NodeId, ShardDescriptor, WriteResult } from "#proto";
import { type ClusterOptions, ShardCluster } from "./cluster.ts";
import { testCommand } from "./replica-fixture.ts";

const farMicros = 2 ** 52;

/** Four nodes for split and merge tests. The test chooses the leaders, and writes go to the current one. */
export class ClusterFixture {
  readonly cluster: ShardCluster;
  /** The sequence number of the last write. */
  sequence = 0;

  constructor(seed: number, compactLogBytes: number, options: Partial<ClusterOptions> = {}) {
    this.cluster = new ShardCluster({
      seed,
      nodes: 4,
      limits: {
        compactLogBytes,
        compactCapBytes: 3 * compactLogBytes,
        sliceRows: 2,
        snapshotChunkBytes: 300,
      },
      ...options,
    });
  }

  lead(group: GroupId, node: NodeId): void {
    const { cluster } = this;
    cluster.until(`node ${node} leads ${group}`, () => {
      const leader = cluster.leaderOf(group);
      if (leader === node || leader === undefined) return leader === node;
      const replica = this.shard(group).replicas.find((r) => r.nodeId === node)?.replicaId ?? 0;
      const { host } = cluster.node(leader);
      if (host.view(group)?.commit === host.view(group)?.applied) host.transferLeader(group, replica);
      cluster.run(20);
      return false;
    });
  }

  shard(group: GroupId): ShardDescriptor {
    const leader = this.cluster.leaderOf(group) ?? 0;
    const shard = this.cluster.machine(leader, group)?.descriptor ?? this.cluster.descriptors().get(group);
    if (shard === undefined) throw new Error(`no shard ${group}`);
    return shard;
  }

  command(key: string, value: string, sequence: number, version: number): KvCommand {
    return testCommand({
      key: Buffer.from(key),
      version,
      operation: { kind: "put", value: Buffer.from(value), contentType: "" },
      attempt: { sequence, lowestUnanswered: 1, deadlineMicros: farMicros },
    });
  }

  /** @param again - the sequence number of an earlier write to retry */
  put(group: GroupId, key: string, value: string, again?: number): WriteResult {
    const { cluster } = this;
    if (again === undefined) this.sequence += 1;
    const sequence = again ?? this.sequence;
    let result: WriteResult | undefined;
    cluster.until("an answer", () => {
      if (result !== undefined) return true;
      const version = this.shard(group).epoch.version;
      const command = this.command(key, value, sequence, version);
      cluster.write(cluster.leaderOf(group) ?? 0, group, command, ({ result: said }) => {
        if (said.kind !== "not_leader") result = said;
      });
      cluster.run(result === undefined ? 20 : 0);
      return result !== undefined;
    });
    if (result === undefined) throw new Error(`no answer for ${key}`);
    return result;
  }
}
