import { describe, expect, it, vi } from "vitest";
import { idempotencyKeyOf } from "#proto";
import { applied, hourMs, keysOf, LeaseCluster, put, timeoutMs } from "../testing/leases.ts";

class Cluster extends LeaseCluster {
  sequence = 0;

  /** A UUIDv7, as the client sends. */
  timedKey(): string {
    const startedMs = Math.floor(this.clock.wallMicros() / 1_000);
    const sequence = ++this.sequence;
    return idempotencyKeyOf({ session: "fedcba9876543210", sequence, lowestUnanswered: 1, startedMs });
  }

  tryGrant(name: string, id: string, ttlMs = hourMs) {
    return this.wait<{ kind: string; lease?: string }>("grant", (done) =>
      this.node(name).services.leases.grant({ ttlMs, id, timeoutMs }, done),
    );
  }

  /** The log entries of all shards, and the reads of all routers, from a request to its response. */
  costOf(start: (done: (outcome: unknown) => void) => void) {
    // The background work of earlier requests ends first.
    this.run(5_000);
    const before = this.#counts();
    return this.wait<{ outcome: unknown; entries: number; reads: number }>("the request", (done) =>
      start((outcome) => {
        const after = this.#counts();
        done({ outcome, entries: after.entries - before.entries, reads: after.reads - before.reads });
      }),
    );
  }

  #counts() {
    const counts = { entries: 0, reads: 0 };
    for (const { host, router } of this.nodes.values()) {
      counts.reads += router.stats.reads;
      for (const group of host.groups()) {
        const view = host.view(group);
        if (group !== 0 && view?.role === "leader") counts.entries += view.lastIndex;
      }
    }
    return counts;
  }
}

describe("the rounds of a lease", () => {
  const cluster = new Cluster();
  const { leases } = cluster.any.services;
  cluster.grant(hourMs);

  it("a grant with a UUIDv7 takes one entry", () => {
    const id = cluster.timedKey();
    const cost = cluster.costOf((done) => leases.grant({ ttlMs: hourMs, id, timeoutMs }, done));
    expect(cost).toMatchObject({ outcome: { kind: "granted" }, entries: 1, reads: 0 });
  });

  it("R70: an attach takes three entries, because its claim shares one with its prepare", () => {
    const [lease, id] = [cluster.grant(hourMs), cluster.timedKey()];
    const cost = cluster.costOf((done) => cluster.send({ then: [put("a", { lease })] }, done, id));
    expect(cost).toMatchObject({ outcome: applied, entries: 3, reads: 0 });
  });

  it.each([
    { keys: [], entries: 1 },
    { keys: keysOf(3, "{one-shard}"), entries: 2 },
  ])("R62: a revocation with the keys $keys takes $entries, and the list follows", ({ keys, entries }) => {
    const lease = cluster.grant(hourMs);
    if (keys.length > 0) cluster.attach(lease, keys);
    const cost = cluster.costOf((done) => leases.revoke({ lease, timeoutMs }, done));
    expect(cost).toEqual({ outcome: { kind: "revoked", existed: true }, entries, reads: 0 });
    expect(cluster.present([...keys, "absent"])).toEqual([]);
    cluster.until("the list is gone", () => !cluster.hasMembers(lease), 1_000);
  });

  it("the lists of successive revocations share their entries", () => {
    const granted = keysOf(20).map(() => cluster.grant(hourMs));
    const cost = cluster.costOf((done) => {
      for (const [i, lease] of granted.entries())
        cluster.clock.after(60 * i, () => leases.revoke({ lease, timeoutMs }, () => {}));
      cluster.clock.after(3_000, () => done("ended"));
    });
    expect(cost.entries).toBeLessThanOrEqual(granted.length + 3);
    expect(granted.filter((lease) => cluster.hasMembers(lease))).toEqual([]);
  });

  it("R63: a revocation that reads no key spares one that has left the lease unreported", () => {
    const [lease, keys] = [cluster.grant(hourMs), keysOf(2, "{spared}")];
    cluster.attach(lease, keys);
    const reports = [...cluster.nodes.values()].map(({ services }) =>
      vi.spyOn(services.leases.pruner, "memberLeft").mockImplementation(() => {}),
    );
    cluster.execute({ then: [put("{spared}-0")] });
    for (const spy of reports) spy.mockRestore();
    cluster.call("revoke", lease);
    expect(cluster.present(keys)).toEqual(["{spared}-0"]);
  });

  it("a revocation succeeds although the keyspace of its only key has been deleted", () => {
    cluster.admin("keyspaces.create", { name: "dropped", shards: 1 });
    const lease = cluster.grant(hourMs);
    expect(cluster.execute({ then: [put("a", { keyspace: "dropped", lease })] })).toMatchObject(applied);
    cluster.admin("keyspaces.delete", { name: "dropped" });
    expect(cluster.call("revoke", lease)).toEqual({ kind: "revoked", existed: true });
  });

  it("a revocation over several shards waits neither for a delay nor for the reads of another", () => {
    const [slow, ...others] = keysOf(3).map((name) => {
      const lease = cluster.grant(hourMs);
      // The first key selects the queue of a lease's transaction.
      cluster.attach(lease, [`{first}${name}`, ...keysOf(8, name)]);
      return lease;
    });
    const { router } = cluster.any;
    const read = vi.spyOn(router, "read").mockImplementationOnce(() => {});
    leases.revoke({ lease: slow ?? "", timeoutMs }, () => {});
    cluster.until("its read is held", () => read.mock.calls.length > 0);
    const [held] = read.mock.calls;
    read.mockRestore();
    const tookMs = others.map((lease) => {
      const startMs = cluster.clock.nowMs();
      return cluster.wait<number>("the revocation", (done) =>
        leases.revoke({ lease, timeoutMs }, () => done(cluster.clock.nowMs() - startMs)),
      );
    });
    if (held !== undefined) router.read(...held);
    expect(Math.max(...tookMs)).toBeLessThan(40);
  });

  it("R70: no decide is sent before the claim has succeeded, and a conflict leaves no lock", () => {
    const [lease, id] = [cluster.grant(hourMs), cluster.timedKey()];
    expect(cluster.execute({ then: [put("claimed")] }, id)).toMatchObject(applied);
    const send = vi.spyOn(cluster.any.router.transactions.sender, "send");
    expect(cluster.attach(lease, ["claimed"], id)).toMatchObject({ code: "idempotency_conflict" });
    const steps = send.mock.calls.map(([, step]) => step).filter(({ kind }) => kind !== "forget");
    send.mockRestore();
    expect(steps).toMatchObject([{ txnId: "claim" }, { kind: "prepare" }, { verdict: "abort" }]);
    expect(cluster.call("show", lease)).toMatchObject({ keys: [] });
    const isUnlocked = (): boolean =>
      [...cluster.nodes.values()].every(({ shards }) => !shards.lockStats.parts);
    cluster.until("no lock is left", isUnlocked, 200);
  });

  it("R61: a grant's UUIDv7 is replayed, then rejected, and never revives the lease", () => {
    cluster.admin("config.set", { changes: { idempotency_keep_ms: 5_000 } });
    const id = cluster.timedKey();
    const lease = cluster.grant(hourMs, id);
    cluster.call("revoke", lease);
    expect(cluster.tryGrant("n2", id)).toMatchObject({ lease });
    expect(cluster.tryGrant("n2", id, 1_000)).toMatchObject({ code: "idempotency_conflict" });
    cluster.run(10_000);
    expect(cluster.tryGrant("n3", id)).toMatchObject({ code: "idempotency_expired" });
    expect(cluster.call("show", lease)).toMatchObject({ code: "no_such_lease" });
  });
});
