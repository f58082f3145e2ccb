import { describe, expect, it } from "vitest";
import { isVacancy } from "#proto";
import { executeOps, type OpOutcome } from "#router/routing";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 1, replicas: 3, partition: "range" } as const;
const key = Buffer.from("z");

function put(cluster: TestCluster): OpOutcome["kind"] {
  const ops = [{ kind: "put", key, value: key, contentType: "" }] as const;
  const request = { keyspace: "new", ops, timeoutMs: 5_000 };
  return cluster.wait<OpOutcome>("the put", (done) => executeOps(cluster.any.router, request, done)).kind;
}

function crashAndWait(cluster: TestCluster, name: string): void {
  cluster.crash(name);
  cluster.until("it is missed", () =>
    [...(cluster.model?.nodes.values() ?? [])].some((node) => !node.usable),
  );
}

const create = (cluster: TestCluster, fields = {}) =>
  cluster.admin("keyspaces.create", { name: "new", ...fields });

function untilComplete(cluster: TestCluster): void {
  const replicas = () => [...(cluster.model?.shards.values() ?? [])].flatMap((s) => s.descriptor.replicas);
  cluster.until("complete", () => cluster.isHealthy && !replicas().some(({ nodeId }) => isVacancy(nodeId)));
}

describe("R31: a keyspace", () => {
  it("is created and split without a dead node, which receives its replicas later", () => {
    const cluster = new TestCluster(names, spec);
    crashAndWait(cluster, "n3");
    expect(create(cluster)).toMatchObject({ kind: "ok", body: { replicas: 3 } });
    expect(put(cluster)).toBe("put");
    expect(cluster.admin("shards.split", { id: 2, at: "m" }).kind).toBe("ok");
    cluster.until("split", () => cluster.model?.shards.get(3)?.leader !== undefined);
    cluster.start("n3");
    untilComplete(cluster);
    cluster.crash("n1");
    const read = { keyspace: "new", key, consistency: "linearizable", timeoutMs: 5_000 } as const;
    const outcome = cluster.wait("the get", (done) => cluster.node("n3").router.read(read, done));
    expect(outcome).toMatchObject({ kind: "found" });
  });

  it("is created without a drained node, says so, and acknowledges no write from one copy", () => {
    const cluster = new TestCluster(names, spec);
    cluster.admin("nodes.drain", { name: "n3" });
    expect(create(cluster, { history_ms: 60_000 }).kind).toBe("ok");
    expect(put(cluster)).toBe("put");
    expect(cluster.admin("cluster.get").body).toMatchObject({
      shards: { under_replicated: 1 },
      can_lose: { nodes: 0 },
    });
    cluster.crash("n2");
    expect(put(cluster)).toBe("failed");
    cluster.start("n2");
    expect(cluster.admin("nodes.undrain", { name: "n3" }).kind).toBe("ok");
    untilComplete(cluster);
  });

  it("is created if a node has died unnoticed", { tags: ["slow"] }, () => {
    const cluster = new TestCluster(names, spec);
    cluster.crash("n3");
    expect(create(cluster, { shards: 3 }).kind).toBe("ok");
    expect(put(cluster)).toBe("put");
    cluster.start("n3");
    untilComplete(cluster);
  });

  it("is not created without a quorum, or with more replicas than nodes", { tags: ["slow"] }, () => {
    const cluster = new TestCluster(names, spec);
    expect(create(cluster, { replicas: 5 }).code).toBe("blocked");
    cluster.admin("nodes.drain", { name: "n2" });
    cluster.crash("n3");
    cluster.clock.advance(3_000);
    expect(create(cluster).code).toBe("blocked");
  });
});
