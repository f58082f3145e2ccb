import { describe, expect, it } from "vitest";
import { addressOf, decodeJoinReply, encode, placementMethods, systemKeyspace } from "#proto";
import { executeOps, type OpOutcome } from "#router/routing";
import { silentLogger } from "#runtime";
import { JoinExchange, Mesh, Rpc } from "#transport";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 2, replicas: 3, partition: "hash" } as const;

function putInternal(cluster: TestCluster): OpOutcome {
  const ops = [{ kind: "put", key: Buffer.from("k"), value: Buffer.from("v"), contentType: "" }] as const;
  const request = { keyspace: systemKeyspace, ops, timeoutMs: 5_000 };
  return cluster.wait("the put", (done) => executeOps(cluster.any.router, request, done));
}

describe("the internal keyspace", () => {
  it("is created on first use, is not listed and cannot be deleted", () => {
    const cluster = new TestCluster(names, spec);
    expect(putInternal(cluster)).toMatchObject({ kind: "put" });
    cluster.until("healthy", () => cluster.isHealthy);
    expect(cluster.model?.shards.size).toBe(3);
    expect(cluster.admin("keyspaces.list").body).toMatchObject({ items: [{ name: "default" }] });
    expect(cluster.admin("shards.list").body).toMatchObject({ items: [{ id: 1 }, { id: 2 }] });
    expect(cluster.admin("cluster.get").body).toMatchObject({ shards: { total: 2, healthy: 2 } });
    expect(cluster.admin("nodes.get", { name: "n1" }).body).toMatchObject({ replicas: 2 });
    expect(cluster.admin("keyspaces.delete", { name: systemKeyspace }).code).toBe("no_such_keyspace");
    expect(cluster.admin("keyspaces.create", { name: systemKeyspace }).code).toBe("bad_parameter");
  });

  it("is created while one of three nodes is down", () => {
    const cluster = new TestCluster(names, spec);
    cluster.crash("n3");
    cluster.until("n3 is missed", () =>
      [...(cluster.model?.nodes.values() ?? [])].some((node) => !node.usable),
    );
    expect(putInternal(cluster)).toMatchObject({ kind: "put" });
  });

  it("is created while one of three nodes is drained", () => {
    const cluster = new TestCluster(names, spec);
    expect(cluster.admin("nodes.drain", { name: "n3" })).toMatchObject({ kind: "ok" });
    expect(putInternal(cluster)).toMatchObject({ kind: "put" });
  });

  it("R11: is not created below version 5", () => {
    const cluster = new TestCluster(names, spec, { supports: 4 });
    expect(putInternal(cluster)).toMatchObject({
      outcome: "not_applied",
      detail: expect.stringContaining("needs cluster version 5"),
    });
  });
});

it("R58: version 5 waits for a router of version 4, and then rejects its join", () => {
  const cluster = new TestCluster(names, spec, { supports: 4 });
  const { clock } = cluster;
  const parts = {
    clusterName: "test",
    self: "xold",
    wire: cluster.network.wire("old"),
    logger: silentLogger,
  };
  const boot = "0".repeat(12);
  const transport = new Mesh({ ...parts, clusterId: cluster.any.clusterId, boot, clock });
  const rpc = new Rpc({ transport, boot, clock, logger: silentLogger });
  let isRunning = true;
  // The messages of a version 4 router, which end before `supports`.
  const register = (): void => {
    if (!isRunning) return;
    for (const id of [1, 2, 3])
      rpc.call(addressOf(id), placementMethods.register, encode([0, 0, 0]), 500, () => {});
    clock.after(2_000, register);
  };
  const join = (): string =>
    cluster.wait("the join reply", (done) => {
      const joins = new JoinExchange(parts);
      joins.request(encode(["router"]), (response) => {
        joins.close();
        if (response.kind === "answer") done(decodeJoinReply(response.body).kind);
      });
    });
  register();
  for (const name of names) {
    cluster.stop(name);
    cluster.start(name);
    cluster.until("healthy", () => cluster.isHealthy);
  }
  clock.advance(15_000);
  expect(cluster.any.clusterVersion()).toBe(4);
  expect(JSON.stringify(cluster.admin("events.list").body)).toContain("router xold has an older build");
  expect(join()).toBe("router");
  isRunning = false;
  cluster.until("version 5", () => [...cluster.nodes.values()].every((node) => node.clusterVersion() >= 5));
  expect(join()).toBe("refused");
});
