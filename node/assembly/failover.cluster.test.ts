// @module-tag slow
import { describe, expect, it } from "vitest";
import type { GroupId } from "#proto";
import { TestCluster } from "../testing/cluster.ts";

const shards = 16;

/** Three complete nodes, because a node's other subscriptions and its router are part of a failover. */
function fixture() {
  const cluster = new TestCluster(["n1", "n2", "n3"], { partition: "hash", shards, replicas: 3 });
  for (const disk of cluster.disks.values()) disk.faults.syncDelayMs = () => 2;
  const keys = new Map<GroupId, string>();
  for (let number = 0; keys.size < shards; number++)
    keys.set(cluster.put(`k${number}`).shard ?? 0, `k${number}`);
  cluster.run(1_500);
  const groups = [...keys.keys()];
  const led = (name: string): number =>
    groups.filter((group) => cluster.node(name).host.view(group)?.role === "leader").length;
  const [victim = "", first = "", second = ""] = [...cluster.nodes.keys()].sort((a, b) => led(b) - led(a));
  /**
   * Starts a write to every shard.
   * @returns the latencies of those that have succeeded so far, in ms
   */
  const writeAll = (through: string): readonly number[] => {
    const startMs = cluster.clock.nowMs();
    const latencies: number[] = [];
    for (const key of keys.values()) {
      const done = ({ kind }: { readonly kind: string }): void => {
        if (kind !== "failed") latencies.push(cluster.clock.nowMs() - startMs);
      };
      cluster.write(key, "x", done, cluster.node(through));
    }
    return latencies;
  };
  const load = (): void => {
    for (let round = 0; round < 10; round++) {
      writeAll(round % 2 === 0 ? first : second);
      cluster.run(10);
    }
  };
  const terms = (): unknown => groups.map((group) => cluster.node(first).host.view(group)?.term);
  /**
   * Kills the node with the most leaders.
   * @returns the time until every shard has taken a write, in ms
   */
  const gapMs = (): number => {
    cluster.crash(victim);
    const latencies = writeAll(first);
    cluster.until("every shard has taken a write", () => latencies.length === shards);
    return Math.max(...latencies);
  };
  return { cluster, victim, first, second, writeAll, load, terms, gapMs };
}

describe("the gap after a node's process ends (R21)", () => {
  it.each([1, 60, 125, 190])(
    "R143: is no longer for a write that a resting leader takes along (%i ms)",
    (ms) => {
      const cluster = new TestCluster(["n1", "n2", "n3"], { partition: "range", shards: 1, replicas: 3 });
      const group = cluster.put("a").shard ?? 0;
      cluster.run(5_000 - ((cluster.clock.wallMicros() / 1_000) % 250) + ms);
      const isLeader = (name: string): boolean => cluster.node(name).host.view(group)?.role === "leader";
      const names = [...cluster.nodes.keys()];
      const [leader = "", follower = ""] = [names.find(isLeader), names.find((name) => !isLeader(name))];
      const { host } = cluster.node(leader);
      const [startMs, proposed] = [cluster.clock.nowMs(), host.stats.commandsProposed];
      let gapMs: number | undefined;
      const done = ({ kind }: { readonly kind: string }): void => {
        if (kind === "put") gapMs = cluster.clock.nowMs() - startMs;
      };
      cluster.write("a", "x", done, cluster.node(follower));
      while (host.stats.commandsProposed === proposed) cluster.clock.step(Number.POSITIVE_INFINITY);
      cluster.crash(leader);
      cluster.until("the write has succeeded", () => gapMs !== undefined);
      expect(gapMs).toBeLessThan(275);
    },
  );

  it("is the voters' wait of 220 ms and one election, under load", () => {
    const { load, gapMs } = fixture();
    load();
    expect(gapMs()).toBeLessThan(250);
  });

  it("is as short in an idle cluster, where only one survivor sends to the node", () => {
    expect(fixture().gapMs()).toBeLessThan(275);
  });

  it.each(["first", "second"] as const)("is as short if the %s survivor lacks the last entries", (which) => {
    const { cluster, victim, first, second, writeAll, load, gapMs } = fixture();
    const [behind, ahead] = which === "first" ? [first, second] : [second, first];
    load();
    cluster.network.partition([victim], [behind]);
    writeAll(ahead);
    cluster.run(10);
    expect(gapMs()).toBeLessThan(250);
  });

  it("grows by at most a tick if one survivor had a later contact with the leaders (R17)", () => {
    const { cluster, victim, first, gapMs } = fixture();
    cluster.network.partition([victim], [first]);
    cluster.run(100);
    const { host } = cluster.node(victim);
    for (const group of host.groups()) host.read(group, { lease: true, timeoutMs: 1_000 }, () => {});
    cluster.run(5);
    expect(gapMs()).toBeLessThan(300);
  });
});

it("holds no election while a node reconnects to NATS or stalls, idle or under load (R21)", () => {
  const { cluster, victim, load, terms } = fixture();
  const before = terms();
  for (let round = 0; round < 6; round++) {
    if (round % 2 === 0) load();
    cluster.network.disconnect(victim);
    load();
    cluster.run(730);
  }
  cluster.network.pause(victim);
  load();
  cluster.run(250);
  cluster.network.resume(victim);
  cluster.run(1_500);
  expect(terms()).toEqual(before);
});

it("serves writes on every node while a broken NATS route makes two of them appear absent (R21)", () => {
  const cluster = new TestCluster();
  const bootstrap = { partition: "hash", shards: 3, replicas: 3 } as const;
  for (const name of ["n1", "n2", "n3"])
    cluster.start(name, { wire: cluster.network.wire(name, name), ...(name === "n1" && { bootstrap }) });
  cluster.until("the cluster is healthy", () => cluster.nodes.size === 3 && cluster.isHealthy);
  cluster.run(2_000);
  const events: string[] = [];
  cluster.node("n2").mesh.onEvent(({ kind }) => events.push(kind));
  cluster.network.cutRoutes("n1", ["n2"]);
  cluster.run(500);
  for (const node of cluster.nodes.values())
    for (const key of "abcdefgh") expect(cluster.put(key, key, node)).toMatchObject({ kind: "put" });
  cluster.network.heal();
  cluster.run(500);
  expect(events).toEqual(["peer_doubted", "peer_absent", "peer_up"]);
});
