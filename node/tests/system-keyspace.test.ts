import { describe, expect, it } from "vitest";
import { systemKeyspace } from "#proto";
import { executeOps, type OpOutcome } from "#router/routing";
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
});
