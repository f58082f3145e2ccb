// @module-tag slow
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { Kvorum } from "#client";
import { leaseIdOfHex } from "#proto";
import type { Services } from "#router/routing";
import { hourMs, LeaseCluster, timeoutMs } from "../testing/leases.ts";
import { type Ports, TokenCluster } from "../testing/token-cluster.ts";

type Grant = Parameters<Services["leases"]["grant"]>;
type Outcome = Parameters<Grant[1]>[0];

const tooMany = { kind: "failed", code: "too_many_leases", outcome: "not_applied" };

class Cluster extends LeaseCluster {
  setLimit(limit: number): void {
    expect(this.admin("config.set", { changes: { max_leases_per_token: limit } }).kind).toBe("ok");
    this.clock.advance(2_000);
  }

  /** Requests `count` leases at once. */
  request(name: string, node: string, count = 1, more: Partial<Grant[0]> = {}): Outcome[] {
    const outcomes: Outcome[] = [];
    const intent = { ttlMs: hourMs, owner: { name, isStored: true }, timeoutMs, ...more };
    for (let i = 0; i < count; i++)
      this.node(node).services.leases.grant(intent, (one) => outcomes.push(one));
    this.until("all grants have ended", () => outcomes.length === count);
    return outcomes;
  }

  /** @returns the leases that were granted */
  granted(...request: Parameters<Cluster["request"]>): string[] {
    return this.request(...request).flatMap((one) => (one.kind === "granted" ? one.lease : []));
  }
}

describe("R86: the limit on a principal's leases", () => {
  const cluster = new Cluster();
  beforeAll(() => {
    cluster.grant(hourMs);
    cluster.setLimit(5);
  });

  it("holds for all nodes, spares other principals, and falls at a revocation and an expiry", () => {
    const [first = ""] = cluster.granted("a", "n1", 3);
    expect(cluster.granted("a", "n2", 20, { ttlMs: 4_000 })).toHaveLength(2);
    expect(cluster.request("a", "n3")).toMatchObject([tooMany]);
    expect(cluster.granted("b", "n3", 20)).toHaveLength(5);
    expect(cluster.call("renew", first)).toMatchObject({ kind: "renewed" });
    cluster.call("revoke", first);
    cluster.clock.advance(1_100);
    expect(cluster.granted("a", "n3", 20)).toHaveLength(1);
    cluster.clock.advance(5_000);
    expect(cluster.granted("a", "n3", 20)).toHaveLength(2);
  });

  it("replays the grant that has reached it, also for another token, and no other request", () => {
    cluster.granted("c", "n1", 4);
    const last = cluster.granted("c", "n1", 1, { id: "last" });
    expect(last).toHaveLength(1);
    cluster.clock.advance(1_100);
    for (const name of ["c", "d"]) expect(cluster.granted(name, "n2", 1, { id: "last" })).toEqual(last);
    expect(cluster.request("c", "n2", 1, { id: "next" })).toMatchObject([tooMany]);
    expect(cluster.request("d", "n2", 1, { id: "last", ttlMs: 1_000 })).toMatchObject([
      { code: "idempotency_conflict" },
    ]);
  });

  it("replays a grant from before leases had owners", () => {
    const lease = cluster.grant(hourMs, "old");
    expect(cluster.granted("d", "n1", 1, { id: "old" })).toEqual([lease]);
  });

  it("costs file tokens nothing by default, and a flood of rejected grants one count per pause", () => {
    const { stats } = cluster.node("n1").router;
    cluster.clock.advance(1_100);
    const scans = stats.scans;
    expect(cluster.granted("", "n1", 20, { owner: { name: "file", isStored: false } })).toHaveLength(20);
    expect(stats.scans).toBe(scans);
    for (let i = 0; i < 10; i++) expect(cluster.granted("b", "n1", 10)).toEqual([]);
    expect(stats.scans).toBe(scans + 1);
  });

  it("survives a split, a merge and a restart of all nodes", () => {
    const systemShards = (): number[] => {
      const id = cluster.any.routes.keyspace("_system")?.descriptor.id;
      return cluster.any.routes.keyspaceById(id ?? 0)?.sorted.map(({ shard }) => shard.id) ?? [];
    };
    for (const [operation, shards] of [
      ["shards.split", 2],
      ["shards.merge", 1],
    ] as const) {
      const [id, other] = systemShards();
      const parameters = other === undefined ? { id } : { id, with: other };
      cluster.until(operation, () => cluster.admin(operation, parameters).kind === "ok");
      cluster.until(operation, () => systemShards().length === shards && cluster.isHealthy);
      cluster.clock.advance(1_100);
      expect(cluster.request("b", "n1")).toMatchObject([tooMany]);
    }
    for (const name of ["n1", "n2", "n3"]) cluster.crash(name);
    for (const name of ["n1", "n2", "n3"]) cluster.start(name);
    cluster.until("healthy", () => cluster.isHealthy);
    cluster.clock.advance(2_000);
    expect(cluster.request("b", "n2")).toMatchObject([tooMany]);
  });

  it("is exceeded by at most a sixteenth for each process whose count is old", () => {
    cluster.setLimit(64);
    let held = ["n1", "n2", "n3"].flatMap((node) => cluster.granted("e", node)).length;
    held += cluster.granted("e", "n1", 100).length;
    for (let round = 0; round < 6; round++) {
      cluster.clock.advance(1_100);
      held += ["n2", "n3"].flatMap((node) => cluster.granted("e", node)).length;
    }
    expect(held).toBeGreaterThanOrEqual(64);
    expect(held).toBeLessThanOrEqual(64 + 2 * 4 + 2);
    for (const node of ["n2", "n3"]) expect(cluster.request("e", node)).toMatchObject([tooMany]);
  });
});

describe("R86: leases and sessions of tokens", () => {
  let cluster: TokenCluster;
  let ports: Ports;
  let secret: string;
  beforeAll(async () => {
    cluster = new TokenCluster("hash", 1, 1);
    ports = await cluster.listenAll();
    secret = await cluster.create("app", [{ role: "write" }]);
    await cluster.send("root", "PATCH /v1/admin/config", { max_leases_per_token: 2 });
    cluster.clock.advance(2_000);
  });
  afterAll(() => cluster.close());
  const consul = async (token: string, method: string, path: string) => {
    const headers = { "x-consul-token": token };
    const response = await cluster.settled(fetch(`${ports.consul}/v1/session/${path}`, { method, headers }));
    return { status: response.status, headers: response.headers, body: await response.json() };
  };

  it("count together, and each API names the limit", async () => {
    const grant = (token: string) => cluster.send(token, "POST /v1/leases", { ttl: "1h" });
    expect([await grant(secret), await consul(secret, "PUT", "create")]).toMatchObject([
      { status: 201 },
      { status: 200 },
    ]);
    const detail = expect.stringMatching(
      /^the token app holds about 2 leases.* max_leases_per_token is 2: revoke/,
    );
    const rejected = { status: 429, body: { code: "too_many_leases", outcome: "not_applied", detail } };
    expect([await grant(secret), await consul(secret, "PUT", "create")]).toMatchObject([rejected, rejected]);
    // The client's idempotency key has its time, which must not be ahead of the cluster's.
    vi.setSystemTime(cluster.clock.wallMicros() / 1_000);
    onTestFinished(() => void vi.useRealTimers());
    const kv = new Kvorum({ url: ports.http, token: secret, retry: false });
    await expect(cluster.settled(kv.lease({ ttl: "1h" }))).rejects.toMatchObject({
      code: "too_many_leases",
      outcome: "not_applied",
    });
    for (let i = 0; i < 3; i++) expect(await grant("root")).toMatchObject({ status: 201 });
    await cluster.send("root", "PATCH /v1/admin/config", { max_leases_per_file_token: 3 });
    cluster.clock.advance(2_000);
    expect((await grant("root")).text).toContain("max_leases_per_file_token is 3");
  });

  it("another token's sessions do not make a list fail", async () => {
    const filtered = "x-consul-results-filtered-by-acls";
    const whole = await consul("root", "GET", "list");
    expect([whole.body, whole.headers.has(filtered)]).toMatchObject([{ length: 1 }, false]);
    const own = await consul(secret, "GET", "list");
    const { leases } = cluster.front.services;
    const list = leases.list.bind(leases);
    // Granting so many would take seconds. The first has no owner, like a session of a release.
    const many = Array.from({ length: 10_001 }, (_, i) => ({
      lease: leaseIdOfHex(i.toString(16).padStart(32, "0")),
      revision: 1,
      session: "{}",
      owner: i === 0 ? undefined : "(file token 1)",
    }));
    vi.spyOn(leases, "list").mockImplementation((intent, done) =>
      list(intent, (page) =>
        done(page.kind === "failed" ? page : { ...page, leases: [...many, ...page.leases] }),
      ),
    );
    const { body, headers } = await consul(secret, "GET", "list");
    expect([body, headers.get(filtered)]).toMatchObject([
      [{ ID: many[0]?.lease }, ...(own.body as object[])],
      "true",
    ]);
    expect(await consul("root", "GET", "list")).toMatchObject({ status: 413 });
  });
});
