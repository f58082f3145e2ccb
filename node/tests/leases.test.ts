import { beforeAll, describe, expect, it, vi } from "vitest";
import { leaseKeysMax } from "#proto";
import { leaseCondition, type TxnOutcome } from "#router/routing";
import {
  applied,
  hourMs,
  keysOf,
  LeaseCluster,
  noSuchLease,
  type Op,
  put,
  timeoutMs,
} from "../testing/leases.ts";

describe("R61: a key is attached only to a live lease that lists it", () => {
  it("an ended lease takes no key, selects no other branch, meets no condition and is not renewed", () => {
    const cluster = new LeaseCluster();
    const [expired, revoked] = [cluster.grant(1_000), cluster.grant(hourMs)];
    const conditional = (lease: string): TxnOutcome =>
      cluster.execute({ if: [leaseCondition(lease)], then: [put("conditional")] });
    expect(conditional(revoked)).toMatchObject(applied);
    expect(cluster.call("revoke", revoked)).toEqual({ kind: "revoked", existed: true });
    cluster.clock.advance(2_000);
    for (const lease of [expired, revoked]) {
      expect(cluster.execute({ then: [put("a"), put("b", { lease })], else: [put("c")] })).toMatchObject(
        noSuchLease,
      );
      expect(conditional(lease)).toMatchObject({ succeeded: false });
      expect(cluster.call("renew", lease)).toMatchObject(noSuchLease);
      expect(cluster.call("revoke", lease)).toEqual({ kind: "revoked", existed: false });
    }
    expect(cluster.present(["a", "b", "c"])).toEqual([]);
  });

  it("attaches that race a revocation are rejected or deleted with the rest", () => {
    const cluster = new LeaseCluster();
    const lease = cluster.grant(hourMs);
    const outcomes = new Set<string>();
    let open = 0;
    for (const [i, key] of keysOf(40).entries()) {
      open++;
      const note = (outcome: TxnOutcome): void => {
        open--;
        outcomes.add(outcome.kind === "failed" ? outcome.code : outcome.kind);
      };
      cluster.send({ then: [put(key, { lease })] }, note, undefined, cluster.node(`n${1 + (i % 3)}`));
      if (i === 20) cluster.node("n2").services.leases.revoke({ lease, timeoutMs }, () => {});
      cluster.clock.advance(1);
    }
    cluster.until("all have ended", () => open === 0 && !cluster.hasMembers(lease));
    expect([...outcomes].sort()).toEqual(["applied", "no_such_lease"]);
    expect(cluster.present(keysOf(40))).toEqual([]);
  });

  it("a retry returns the first lease and the first attach, even after the lease has ended", () => {
    const cluster = new LeaseCluster();
    const lease = cluster.grant(hourMs, "grant-1");
    const first = cluster.attach(lease, ["a"], "attach-1");
    cluster.call("revoke", lease);
    expect(cluster.grant(hourMs, "grant-1")).toBe(lease);
    expect(cluster.attach(lease, ["a"], "attach-1")).toMatchObject({
      replayed: true,
      kind: "applied",
      results: first.kind === "applied" && first.results,
    });
    expect(cluster.call("show", lease)).toMatchObject(noSuchLease);
    expect(cluster.present(["a"])).toEqual([]);
  });

  it("an idempotency key that is reused after its record has aged out does not revive the lease", () => {
    const cluster = new LeaseCluster();
    cluster.admin("config.set", { changes: { idempotency_keep_ms: 5_000 } });
    const lease = cluster.grant(1_000, "reused");
    cluster.clock.advance(10_000);
    expect(cluster.grant(1_000, "reused")).not.toBe(lease);
  });

  describe("a grant's retry during which its records age out", () => {
    const keepMs = 5_000;
    let cluster: LeaseCluster;

    beforeAll(() => {
      cluster = new LeaseCluster();
      cluster.admin("config.set", { changes: { idempotency_keep_ms: keepMs } });
    });

    /** Repeats a grant just within the retention. Its second transaction is delayed beyond that. */
    function retryLate(id: string): unknown {
      const { clock } = cluster;
      const { router } = cluster.any;
      const execute = router.executeAsIs.bind(router);
      cluster.run(keepMs - 1_000);
      const spy = vi
        .spyOn(router, "executeAsIs")
        .mockImplementationOnce(execute)
        .mockImplementationOnce((...request) => clock.after(2_000, () => execute(...request)));
      const { leases } = cluster.any.services;
      const outcome = cluster.wait("the retry", (done) =>
        leases.grant({ ttlMs: hourMs, id, timeoutMs }, done),
      );
      spy.mockRestore();
      return outcome;
    }

    it("does not empty the list of the live lease", () => {
      const lease = cluster.grant(hourMs, "live");
      cluster.attach(lease, ["a"]);
      retryLate("live");
      cluster.call("revoke", lease);
      expect(cluster.present(["a"])).toEqual([]);
    });

    it("does not revive the ended lease", () => {
      const lease = cluster.grant(hourMs, "ended");
      cluster.call("revoke", lease);
      const outcome = retryLate("ended");
      expect(cluster.call("show", lease)).toMatchObject(noSuchLease);
      expect(outcome).toMatchObject({ code: "unavailable", outcome: "not_applied" });
      expect(cluster.attach(cluster.grant(hourMs, "ended"), ["b"])).toMatchObject(applied);
    });
  });

  it("a retry creates the lease whose first attempt has only drawn the id, and the next retry finds it", () => {
    const cluster = new LeaseCluster();
    const { router, services } = cluster.any;
    const execute = router.executeAsIs.bind(router);
    const spy = vi
      .spyOn(router, "executeAsIs")
      .mockImplementationOnce(execute)
      .mockImplementationOnce(() => {});
    services.leases.grant({ ttlMs: hourMs, id: "interrupted", timeoutMs }, () => {});
    cluster.until("the id is drawn", () => spy.mock.calls.length === 2);
    const lease = cluster.grant(hourMs, "interrupted");
    expect(cluster.attach(lease, ["a"])).toMatchObject(applied);
    expect(cluster.grant(hourMs, "interrupted")).toBe(lease);
    expect(cluster.call("show", lease)).toMatchObject({ keys: [{ keyspace: "default" }] });
    expect(() => cluster.grant(1_000, "interrupted")).toThrow("a different request");
  });

  it("the limit counts attached keys only, and a request beyond it changes nothing", {
    tags: ["slow"],
  }, () => {
    const cluster = new LeaseCluster();
    const lease = cluster.grant(hourMs);
    const keys = keysOf(leaseKeysMax);
    const full = {
      code: "conflict",
      outcome: "not_applied",
      detail: expect.stringContaining("256 keys per lease"),
    };
    expect(cluster.attach(lease, [...keys, "more"])).toMatchObject(full);
    expect(cluster.attach(lease, keys)).toMatchObject(applied);
    expect(cluster.attach(lease, ["key-0", "more"])).toMatchObject(full);
    expect(cluster.attach(lease, ["key-0"])).toMatchObject(applied);
    expect(cluster.present(["more"])).toEqual([]);
    cluster.put("key-1");
    expect(cluster.attach(lease, ["more"], "once")).toMatchObject(applied);
    cluster.call("revoke", lease);
    expect(cluster.present([...keys, "more"])).toEqual(["key-1"]);
  });

  it("concurrent short-lived keys never fill a lease", { tags: ["slow"] }, () => {
    const cluster = new LeaseCluster();
    const lease = cluster.grant(hourMs);
    for (let round = 0; round < 8; round++) {
      const keys = keysOf(50, `round-${round}`);
      const outcomes: TxnOutcome[] = [];
      for (const key of keys)
        cluster.send({ then: [put(key, { lease })] }, (outcome) => outcomes.push(outcome), key);
      cluster.until("all have ended", () => outcomes.length === keys.length);
      expect(outcomes.filter(({ kind }) => kind === "failed")).toEqual([]);
      cluster.execute({ then: keys.map((key) => ({ kind: "delete", key: Buffer.from(key) })) });
    }
  });
});

describe("R62: the keys of an ended lease are deleted together", () => {
  it("renewals keep them; after the last one, a reader sees all or none", () => {
    const cluster = new LeaseCluster();
    const [lease, keys] = [cluster.grant(2_000), keysOf(12)];
    cluster.attach(lease, keys);
    for (let i = 0; i < 4; i++) {
      cluster.clock.advance(1_000);
      expect(cluster.call("renew", lease)).toMatchObject({ kind: "renewed", ttlMs: 2_000 });
    }
    expect(cluster.call("show", lease)).toMatchObject({ keys: { length: 12 } });
    cluster.clock.advance(1_900);
    const counts = new Set<number>();
    while (!counts.has(0)) counts.add(cluster.present(keys).length);
    expect([...counts]).toEqual([12, 0]);
    cluster.until("the list is gone", () => !cluster.hasMembers(lease));
  });

  it("new leaders find a lease whose end no running node has seen", () => {
    const cluster = new LeaseCluster();
    const [lease, keys] = [cluster.grant(1_000), keysOf(12)];
    cluster.attach(lease, keys);
    for (const { services } of cluster.nodes.values()) services.leases.reaper.close();
    cluster.clock.advance(3_000);
    expect(cluster.call("show", lease)).toMatchObject(noSuchLease);
    expect(cluster.present(keys)).toEqual(keys);
    for (const name of ["n1", "n2", "n3"]) cluster.crash(name);
    for (const name of ["n1", "n2", "n3"]) cluster.start(name);
    cluster.until("healthy", () => cluster.isHealthy);
    cluster.until("the keys are gone", () => cluster.present(keys).length === 0);
  });

  it("keys of other keyspaces go too, and a deleted keyspace does not block the rest", () => {
    const cluster = new LeaseCluster();
    for (const name of ["kept", "dropped"]) cluster.admin("keyspaces.create", { name, shards: 1 });
    const lease = cluster.grant(hourMs);
    const ops = ["default", "kept", "dropped"].map((keyspace) => put("a", { keyspace, lease }));
    expect(cluster.execute({ then: ops })).toMatchObject(applied);
    cluster.admin("keyspaces.delete", { name: "dropped" });
    cluster.until("no routes", () => cluster.any.routes.keyspace("dropped") === undefined);
    expect(cluster.call("revoke", lease)).toEqual({ kind: "revoked", existed: true });
    const gets = ["default", "kept"].map(
      (keyspace) => ({ kind: "get", keyspace, key: Buffer.from("a") }) as const,
    );
    expect(cluster.execute({ then: gets })).toMatchObject({
      results: [{ kind: "absent" }, { kind: "absent" }],
    });
  });

  it("a restricted caller revokes only a lease whose attached keys it may all delete", () => {
    const cluster = new LeaseCluster();
    const lease = cluster.grant(hourMs);
    const restricted = { mayDelete: ({ key }: { key: Uint8Array }) => String(Buffer.from(key)) === "mine" };
    cluster.attach(lease, ["mine", "other"]);
    expect(cluster.call("revoke", lease, restricted)).toMatchObject({
      code: "forbidden",
      outcome: "not_applied",
    });
    cluster.put("other");
    expect(cluster.call("revoke", lease, restricted)).toEqual({ kind: "revoked", existed: true });
    expect(cluster.present(["mine", "other"])).toEqual(["other"]);
  });
});

it("R63: the end of a lease deletes only the keys that still name it", () => {
  const cluster = new LeaseCluster();
  const [lease, other] = [cluster.grant(hourMs), cluster.grant(hourMs)];
  const keys = ["put", "touched", "moved", "recreated", "incremented", "replaced", "untouched"];
  cluster.attach(lease, keys);
  const changes: Op[] = [
    put("put"),
    { kind: "touch", key: Buffer.from("touched"), lifetime: { kind: "for", ms: hourMs } },
    put("moved", { lease: other }),
    { kind: "delete", key: Buffer.from("recreated") },
    { kind: "increment", key: Buffer.from("recreated"), by: 1 },
    { kind: "increment", key: Buffer.from("incremented"), by: 1 },
    put("replaced", { lifetime: { kind: "kept" } }),
  ];
  for (const change of changes) expect(cluster.execute({ then: [change] })).toMatchObject(applied);
  expect(cluster.call("show", lease)).toMatchObject({ keys: { length: 3 } });
  cluster.call("revoke", lease);
  expect(cluster.present(keys)).toEqual(["put", "touched", "moved", "recreated"]);
});
