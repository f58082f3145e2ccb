// @module-tag slow
import { describe, expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];

function fixture() {
  const cluster = new TestCluster(names, { shards: 6, replicas: 3, partition: "hash" });
  const leads = (name: string): number => cluster.nodes.get(name)?.shards.ledShards().length ?? 0;
  cluster.until(
    "the leaders are balanced",
    () => cluster.isHealthy && names.every((name) => leads(name) === 2),
  );
  const placementLeader = (): string => cluster.model!.nodes.get(cluster.model!.self)!.row.name;
  const victim = names.find((name) => name !== placementLeader())!;
  const restart = (name: string, how: "stop" | "crash", awayMs = 3_000): void => {
    cluster[how](name);
    cluster.run(awayMs);
    cluster.start(name);
    cluster.until(`${name} is ready`, () => cluster.nodes.get(name)?.ready() === true);
  };
  /** The virtual time until the victim leads a shard again. */
  const waitMs = (): number => {
    const startMs = cluster.clock.nowMs();
    cluster.until(`${victim} leads`, () => leads(victim) > 0);
    return cluster.clock.nowMs() - startMs;
  };
  const failures = (name: string) =>
    [...cluster.model!.state.nodes.values()].find((row) => row.name === name)?.failures?.count;
  return { cluster, victim, placementLeader, restart, waitMs, failures };
}

describe("R140: a node that keeps failing", () => {
  it("waits longer for its leaders after each failure, also under another placement leader", () => {
    const { cluster, victim, placementLeader, restart, waitMs, failures } = fixture();
    restart(victim, "crash");
    expect(waitMs()).toBeLessThan(8_000);
    restart(victim, "crash");
    expect(waitMs()).toBeGreaterThan(8_000);
    restart(victim, "crash");
    cluster.until(
      "the third failure is counted",
      () => cluster.model !== undefined && failures(victim) === 3,
    );
    const { atMicros } = cluster.model!.nodes.get(cluster.node(victim).nodeId)!.row.failures!;
    // Its shards may pass through the victim, so only the transfers of balancing are checked.
    restart(placementLeader(), "stop", 0);
    cluster.run(40_000);
    const toVictim = [...cluster.model!.state.operations.values()].filter(
      ({ reason, startedMicros }) => reason.endsWith(`to ${victim}`) && startedMicros > atMicros,
    );
    expect(toVictim.filter(({ startedMicros }) => startedMicros < atMicros + 26_000_000)).toEqual([]);
    expect([failures(victim), waitMs()]).toEqual([3, 0]);
  });

  it("is not one that is stopped, with or without leaders, or drained", () => {
    const { cluster, victim, restart, failures } = fixture();
    for (const name of [victim, victim, ...names]) restart(name, "stop");
    cluster.until("the node is drained", () => cluster.admin("nodes.drain", { name: victim }).kind === "ok");
    cluster.crash(victim);
    cluster.run(3_000);
    cluster.start(victim, { undrain: true });
    cluster.until(`${victim} leads`, () => cluster.node(victim).shards.ledShards().length > 0);
    expect(names.map(failures)).toEqual([undefined, undefined, undefined]);
  });

  it("is one that falls silent alone, and not one that loses NATS with all others", () => {
    const { cluster, victim, failures } = fixture();
    for (let outageMs = 1_300; outageMs <= 1_900; outageMs += 100) {
      cluster.network.stopServer();
      cluster.run(outageMs);
      cluster.network.startServer();
      cluster.run(6_130);
    }
    expect(names.map(failures)).toEqual([undefined, undefined, undefined]);
    const loner = cluster.node(victim).placement.leads ? names.find((name) => name !== victim)! : victim;
    cluster.network.isolate(loner);
    cluster.run(5_000);
    cluster.network.heal();
    cluster.run(3_000);
    expect(failures(loner)).toBe(1);
  });
});
