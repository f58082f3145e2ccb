import { describe, expect, it } from "vitest";
import { coreLabel, previousClusterVersion } from "#proto";
import type { AssembleOptions } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";

const spec = { shards: 2, replicas: 3, partition: "hash" } as const;
const names = ["n1", "n2", "n3"];

/** Starts every node with `--bootstrap-expect 3`, and records what each waits for. */
class Founders extends TestCluster {
  readonly why = new Map<string, string>();

  launch(nodes: readonly string[], options: Partial<AssembleOptions> = {}): this {
    for (const name of nodes)
      this.start(name, {
        founding: { ...spec, expect: 3 },
        onWaiting: (why) => this.why.set(name, why),
        ...options,
      });
    return this;
  }

  untilFormed(count = 3): this {
    this.until("formed", () => this.nodes.size === count && this.isHealthy);
    expect(new Set([...this.nodes.values()].map(({ clusterId }) => clusterId)).size).toBe(1);
    return this;
  }

  untilWaiting(name: string, why: RegExp): void {
    this.until(`${name} waits: ${why}`, () => why.test(this.why.get(name) ?? ""));
  }

  wipe(name: string): void {
    this.crash(name);
    this.disks.delete(name);
  }

  shortenDownAfter(): void {
    expect(
      this.admin("config.set", { changes: { suspect_after_ms: 1_000, down_after_ms: 4_000 } }).status,
    ).toBeLessThan(300);
  }
}

describe("R64: nodes with --bootstrap-expect", () => {
  it("wait for all founders, form one cluster, and restart with the same flags", () => {
    const cluster = new Founders().launch(["n3", "n2"]);
    cluster.untilWaiting("n3", /^2 of 3 nodes are ready to found the cluster \(n2, n3\)/);
    cluster.launch(["n1"]).untilFormed();
    expect(names.map((name) => cluster.node(name).nodeId)).toEqual([1, 2, 3]);
    expect(cluster.put("a")).toMatchObject({ kind: "put" });
    for (const name of names) cluster.crash(name);
    expect(cluster.launch(names).untilFormed().get("a")).toMatchObject({ kind: "found" });
  });

  it("R77: give the default keyspace the history of --history", () => {
    const cluster = new Founders().launch(names, { founding: { ...spec, expect: 3, historyMs: 60_000 } });
    const first = cluster.untilFormed().put("a", "1");
    cluster.put("a", "2");
    const at = first.kind === "put" ? first.revision : 0;
    const read = { keyspace: "default", key: Buffer.from("a"), at, timeoutMs: 5_000 };
    expect(
      cluster.wait("a read", (done) =>
        cluster.any.router.read({ ...read, consistency: "linearizable" }, done),
      ),
    ).toMatchObject({ stored: { revision: at } });
  });

  it("keep and join a cluster that an older build bootstrapped", () => {
    const cluster = new Founders(names, spec, { supports: previousClusterVersion });
    const { clusterId } = cluster.any;
    cluster.crash("n1");
    expect(cluster.launch(["n1", "n4", "n5", "n6"]).untilFormed(6).node("n6").clusterId).toBe(clusterId);
  });

  it.each([
    [
      "N",
      { founding: { ...spec, expect: 2 } },
      /n4 has --bootstrap-expect 2 .* but this node has --bootstrap-expect 3/,
    ],
    ["the shards", { founding: { ...spec, shards: 9, expect: 3 } }, /n4 has .* --shards 9/],
    [
      "the inheritance of history",
      { founding: { ...spec, prefersHistory: true as const, expect: 3 } },
      /this node has .* --no-prefer-history/,
    ],
    ["the history", { founding: { ...spec, historyMs: 1_000, expect: 3 } }, /n4 has .* --history 1000ms/],
    ["the build", { version: "9.9.9" }, /n4 has .*build 9.9.9/],
    ["a name", { name: "n2" }, /two nodes have the name n2/],
  ])("found nothing while they conflict over %s", (_what, options, why) => {
    const cluster = new Founders().launch(names).launch(["n4"], options);
    cluster.run(10_000);
    expect(cluster.nodes.size).toBe(0);
    expect(cluster.why.get("n1")).toMatch(why);
  });

  it("found nothing if they are enough for two clusters, and ignore those of another cluster name", () => {
    const cluster = new Founders().launch([...names, "n4", "n5", "n6"]);
    cluster.launch(["m1", "m2", "m3"], { cluster: "other" }).run(10_000);
    expect([...cluster.nodes.keys()].sort()).toEqual(["m1", "m2", "m3"]);
    expect(cluster.why.get("n1")).toMatch(
      /enough for two clusters of 3: start them with --bootstrap-expect 6/,
    );
  });

  it("count hosts, and keep the ids to which NATS restricts them (R1, R60)", () => {
    const cluster = new Founders();
    const startHost = (host: string, firstId: number): void => {
      for (const core of [1, 2])
        cluster.launch([`${host}${core}`], {
          nodeId: firstId + core - 1,
          labels: { host, [coreLabel]: `${core}` },
        });
    };
    startHost("a", 1);
    startHost("b", 3);
    cluster.untilWaiting("a1", /^2 of 3/);
    startHost("c", 5);
    cluster.untilFormed(6);
    expect(["a1", "a2", "b1", "b2", "c1", "c2"].map((name) => cluster.node(name).nodeId)).toEqual([
      1, 2, 3, 4, 5, 6,
    ]);
  });

  it("replace a node that returns with an empty disk once it is down, and repair its replicas (R1)", () => {
    const cluster = new Founders().launch(names).untilFormed();
    cluster.put("a");
    cluster.shortenDownAfter();
    cluster.wipe("n1");
    cluster.launch(["n1"]).untilWaiting("n1", /belongs to node 1.*once it has been down/);
    cluster.untilFormed();
    cluster.until("n1 holds placement", () => cluster.node("n1").host.groups().length === 3);
    expect(cluster.node("n1").nodeId).toBe(4);
    expect(cluster.get("a", cluster.node("n1"))).toMatchObject({ kind: "found" });
  });

  it("never replace a node that is running, or whose disk a shard needs", () => {
    const founding = { ...spec, shards: 3, replicas: 1, expect: 3 };
    const cluster = new Founders().launch(names, { founding }).untilFormed();
    cluster.shortenDownAfter();
    cluster.launch(["n9"], { name: "n2" }).run(10_000);
    expect(cluster.why.get("n9")).toMatch(/once it has been down/);
    cluster.crash("n2");
    cluster.untilWaiting("n9", /shard \d has no quorum without it/);
    cluster.launch(["n2"]).untilFormed();
  });

  it("never found a second cluster after all but one have lost their disks, nor after that one has too", () => {
    const cluster = new Founders().launch(names).untilFormed();
    for (const name of ["n1", "n2"]) cluster.wipe(name);
    cluster.launch(["n1", "n2"]).untilWaiting("n1", /placement has no leader/);
    cluster.wipe("n3");
    cluster.launch(["n3"]).run(10_000);
    expect(cluster.nodes.size).toBe(0);
    expect(cluster.why.get("n1")).toMatch(/has seen it, and never founds another/);
  });
});
