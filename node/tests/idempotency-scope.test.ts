// @module-tag slow
import { describe, expect, it, onTestFinished } from "vitest";
import {
  type ApiType,
  batchIdempotencyKey,
  type ClientWrite,
  emptyTxn,
  idempotencyKeyOf,
  noBytes,
  slotBytes,
} from "#proto";
import {
  executeOps,
  type KeyOwner,
  leaseCondition,
  type OpOutcome,
  type TxnOutcome,
  type TxnRequest,
} from "#router/routing";
import { applied, hourMs, LeaseCluster, noSuchLease, type Op, put, timeoutMs } from "../testing/leases.ts";
import { TokenCluster } from "../testing/token-cluster.ts";

type Identity = { readonly id: string; readonly owner?: KeyOwner } | { readonly client: ClientWrite };

const conflict = { kind: "failed", code: "idempotency_conflict", outcome: "not_applied" };
const fresh = { ...applied, replayed: false };
const replayed = { ...applied, replayed: true };
const increment = (key: string, keyspace?: string): Op => ({
  kind: "increment",
  key: Buffer.from(key),
  by: 1,
  keyspace,
});

class Cluster extends LeaseCluster {
  request(
    txn: Partial<TxnRequest>,
    identity: Identity,
    through = this.any,
    keyspace = "default",
  ): TxnOutcome {
    const whole = { ...emptyTxn, ...txn };
    return this.wait("the request", (done) =>
      through.router.execute({ keyspace, txn: whole, ...identity, timeoutMs }, done),
    );
  }

  counter(key: string, keyspace?: string): number | undefined {
    const outcome = this.execute({ then: [{ kind: "get", key: Buffer.from(key), keyspace }] });
    const result = outcome.kind === "applied" ? outcome.results[0] : undefined;
    return result?.kind === "found" ? Number(Buffer.from(result.stored.value)) : undefined;
  }

  /**
   * Delays a router's prepares.
   * @returns a function that sends them
   */
  holdPrepares(name: string): () => void {
    const { sender } = this.node(name).router.transactions;
    const send = sender.send.bind(sender);
    const held: (() => void)[] = [];
    sender.send = (...call) => {
      if (call[1].kind === "prepare") held.push(() => send(...call));
      else send(...call);
    };
    return () => {
      sender.send = send;
      for (const resume of held) resume();
    };
  }
}

describe("R70: the scope of an idempotency key is the first data key", () => {
  const cluster = new Cluster();
  for (const name of ["left", "right"]) cluster.admin("keyspaces.create", { name, shards: 1 });
  const [a, b] = [cluster.grant(hourMs), cluster.grant(hourMs)];

  it.each(["default", "left"])("in %s, no two of these requests both apply under one key", (keyspace) => {
    const variants = (paid: Op): Partial<TxnRequest>[] => [
      { then: [paid, put("worker", { lease: a })] },
      { then: [paid, put("worker", { lease: b })] },
      { then: [paid, put("worker")] },
      { then: [paid], mode: "independent" },
      { if: [leaseCondition(a)], then: [paid] },
      { then: [paid, put("worker", { keyspace: "right" })] },
      { then: [paid, put("worker", { keyspace: "right", lease: a })] },
      { then: [paid, put("worker", { keyspace: "right" }), put("worker", { keyspace: "default" })] },
    ];
    for (const first of variants(increment("")).keys()) {
      const [key, identity] = [`paid-${first}`, { id: `order-${keyspace}-${first}` }];
      const all = variants(increment(key));
      const send = (at: number): TxnOutcome =>
        cluster.request(all[at] ?? {}, identity, cluster.node(`n${1 + (at % 3)}`), keyspace);
      expect(send(first)).toMatchObject({ kind: "applied", replayed: false });
      for (const at of all.keys())
        expect(send(at), `${first}, then ${at}`).toMatchObject(
          at === first ? { kind: "applied", replayed: true } : conflict,
        );
      expect(cluster.counter(key, keyspace)).toBe(1);
    }
  });

  it("a single put conflicts with the same put under another lease or none", () => {
    const send = (more: object): TxnOutcome =>
      cluster.request({ then: [put("single", more)], mode: "independent" }, { id: "single" });
    expect(send({ lease: a })).toMatchObject({ kind: "applied" });
    expect([send({ lease: b }), send({})]).toMatchObject([conflict, conflict]);
    expect(cluster.get("single")).toMatchObject({ stored: { lease: a } });
  });

  it("a sequence number of a client session applies once with two leases", () => {
    const startedMs = Math.floor(cluster.clock.wallMicros() / 1000);
    const client = { session: "0123456789abcdef", sequence: 1, lowestUnanswered: 1, startedMs };
    const send = (lease: string): TxnOutcome =>
      cluster.request({ then: [increment("by-session"), put("worker", { lease })] }, { client });
    expect([send(a), send(b), send(a)]).toMatchObject([fresh, conflict, replayed]);
    expect(cluster.counter("by-session")).toBe(1);
  });

  const alone = (op: Op): Partial<TxnRequest> => ({ then: [op], mode: "independent" });
  const writes = {
    put: (key: string) => alone(put(key)),
    increment: (key: string) => alone(increment(key)),
    transaction: (key: string) => ({ then: [put(key)] }),
    "aborted transaction": (key: string) => ({ then: [put(key, { condition: { match: "any" } })] }),
  };

  it.each([
    ["put", "transaction", 1],
    ["transaction", "put", 2],
    ["transaction", "increment", 3],
    ["aborted transaction", "put", 4],
  ] as const)("R59: a reused sequence number is a conflict: %s, then %s", (first, second, sequence) => {
    const startedMs = Math.floor(cluster.clock.wallMicros() / 1000);
    const client = { session: "00000000000000aa", sequence, lowestUnanswered: 1, startedMs };
    const send = (name: keyof typeof writes): TxnOutcome =>
      cluster.request(writes[name](`reused-${sequence}`), { client });
    const { kind } = send(first);
    expect(kind).toBe(first === "aborted transaction" ? "aborted" : "applied");
    expect([send(second), send(first)]).toMatchObject([
      { ...conflict, replayed: false },
      { kind, replayed: true },
    ]);
  });

  it.each([
    ["a lease", (key: Op): Partial<TxnRequest> => ({ then: [key, put("worker", { lease: a })] })],
    ["a lease condition", (key: Op): Partial<TxnRequest> => ({ if: [leaseCondition(a)], then: [key] })],
    ["a key of default", (key: Op): Partial<TxnRequest> => ({ then: [key, put("shared")] })],
  ])(
    "one key applies once for each of several data keys that share %s, also concurrently",
    (name, programOf) => {
      const id = name.replaceAll(" ", "-");
      const keys = ["x", "y", "z"].map((key) => `${id}/${key}`);
      const outcomes: TxnOutcome[] = [];
      for (const key of keys)
        for (const through of cluster.nodes.values())
          cluster.send(programOf(increment(key, "left")), (outcome) => outcomes.push(outcome), id, through);
      cluster.until("all have ended", () => outcomes.length === 9);
      expect(outcomes).toMatchObject(outcomes.map(() => applied));
      expect(keys.map((key) => cluster.counter(key, "left"))).toEqual([1, 1, 1]);
    },
  );

  it("R50: a retry is not applied again after the keyspace of its first key was deleted and created again", () => {
    cluster.admin("keyspaces.create", { name: "brief", shards: 1 });
    const txn = { then: [put("first", { keyspace: "brief", lease: a }), increment("survivor")] };
    expect(cluster.execute(txn, "recreated")).toMatchObject(fresh);
    cluster.admin("keyspaces.delete", { name: "brief" });
    cluster.until("no routes", () => cluster.any.routes.keyspace("brief") === undefined);
    expect(cluster.execute(txn, "recreated")).toMatchObject({ code: "no_such_keyspace" });
    cluster.admin("keyspaces.create", { name: "brief", shards: 1 });
    cluster.until("routes", () => cluster.any.routes.keyspace("brief") !== undefined);
    expect(cluster.execute(txn, "recreated")).toMatchObject({ replayed: true, outcome: "unknown" });
    expect(cluster.counter("survivor")).toBe(1);
  });

  it("a retry finds its record after that of the key's first user has been dropped", () => {
    cluster.admin("config.set", { changes: { idempotency_keep_ms: 4_000 } });
    cluster.run(1_000);
    const send = (key: string): TxnOutcome =>
      cluster.execute({ then: [increment(key), put("worker", { lease: a })] }, "aging");
    expect(send("early")).toMatchObject(fresh);
    cluster.run(3_000);
    expect(send("late")).toMatchObject(fresh);
    cluster.run(2_000);
    expect(send("late")).toMatchObject(replayed);
    expect(send("early")).toMatchObject(fresh);
  });

  it("a retry with a UUIDv7 finds its record then too", () => {
    const startedMs = Math.floor(cluster.clock.wallMicros() / 1000);
    const client = { session: "fedcba9876543210", sequence: 1, lowestUnanswered: 1, startedMs };
    const send = (key: string): TxnOutcome =>
      cluster.request(
        { then: [increment(key), put("worker", { lease: a })] },
        { id: idempotencyKeyOf(client) },
      );
    cluster.admin("config.set", { changes: { idempotency_keep_ms: 4_000 } });
    expect(send("timed-early")).toMatchObject(fresh);
    cluster.run(3_000);
    expect(send("timed-late")).toMatchObject(fresh);
    cluster.run(2_000);
    expect(send("timed-late")).toMatchObject(replayed);
    expect(send("timed-early")).toMatchObject({ code: "idempotency_expired" });
  });

  it("an attempt that is delayed until that record is dropped applies once beside its retry", () => {
    const [id, key] = ["delayed", "delayed/late"];
    const programOf = (first: string) => ({ then: [increment(first), put(`${id}/worker`, { lease: a })] });
    cluster.admin("config.set", { changes: { idempotency_keep_ms: 4_000 } });
    cluster.run(1_000);
    expect(cluster.execute(programOf(`${id}/early`), id)).toMatchObject(fresh);
    cluster.run(3_000);
    const release = cluster.holdPrepares("n1");
    const outcomes: TxnOutcome[] = [];
    const send = (name: string): void =>
      cluster.send(programOf(key), (outcome) => outcomes.push(outcome), id, cluster.node(name));
    send("n1");
    cluster.run(100);
    send("n2");
    cluster.run(1_500);
    release();
    cluster.until("both have ended", () => outcomes.length === 2);
    expect(outcomes).toMatchObject([applied, applied]);
    expect(cluster.counter(key)).toBe(1);
  });

  it("each position of a batch applies once for its data key, whatever the lease", () => {
    const send = (key: string, lease: string, position: number): OpOutcome => {
      const request = { keyspace: "default", ops: [put(key, { lease })], timeoutMs };
      const id = batchIdempotencyKey("b".repeat(128), position);
      return cluster.wait("the operation", (done) =>
        executeOps(cluster.any.router, { ...request, id }, done),
      );
    };
    const sendAll = (): OpOutcome[] => [send("one", a, 0), send("one", b, 999), send("two", a, 0)];
    const first = sendAll();
    expect(first).toMatchObject(first.map(() => ({ kind: "put", replayed: false })));
    expect(sendAll()).toMatchObject(first.map(({ kind }) => ({ kind, replayed: true })));
    expect([send("one", b, 0), send("two", b, 0)]).toMatchObject([conflict, conflict]);
    expect(cluster.get("one")).toMatchObject({ stored: { lease: b } });
  });
});

describe("R70: a transaction's idempotency key does not depend on its keys", () => {
  const keyed = (id: string, commitOf?: string): Identity => ({
    id,
    owner: {
      key: commitOf ?? id,
      view: noBytes,
      tenants: ["[]"],
      formerKey: commitOf ?? id,
      formerName: commitOf ?? id,
      isAttempt: commitOf !== undefined,
      isKeyRoute: false,
    },
  });

  it("R11: a retry applies once across the upgrade, also through a router that does not know of it", () => {
    const cluster = new Cluster({ supports: 11 });
    cluster.admin("keyspaces.create", { name: "left", shards: 1 });
    const lease = cluster.grant(hourMs);
    const shapes = (key: string): Partial<TxnRequest>[] => [
      { then: [increment(`${key}0`)] },
      { then: [increment(`${key}1`, "left"), put("worker")] },
      { then: [increment(`${key}2`), put("worker", { lease })] },
    ];
    const send = (key: string, name: string): TxnOutcome[] =>
      shapes(key).map((txn, i) => cluster.request(txn, keyed(key + i), cluster.node(name)));
    expect(send("old", "n1")).toMatchObject([fresh, fresh, fresh]);
    for (const name of ["n1", "n2", "n3"]) {
      cluster.stop(name);
      cluster.start(name);
      cluster.until("healthy", () => cluster.isHealthy);
    }
    const routesOf = (name: string) => cluster.node(name).routes.keyspace("default");
    cluster.until("version 12", () =>
      ["n1", "n2", "n3"].every((name) => routesOf(name)?.descriptor.claimsSinceMicros !== undefined),
    );
    expect(send("old", "n2")).toMatchObject([replayed, replayed, replayed]);
    expect(send("new", "n2")).toMatchObject([fresh, fresh, fresh]);
    expect(cluster.request({ then: [increment("other", "left")] }, keyed("new0"))).toMatchObject(conflict);

    expect(cluster.request({ then: [increment("other")] }, keyed("old0"))).toMatchObject(conflict);

    const { descriptor } = routesOf("n1") ?? {};
    Object.assign(routesOf("n1") ?? {}, { descriptor: { ...descriptor, claimsSinceMicros: undefined } });
    expect(send("new", "n1")).toMatchObject([replayed, replayed, replayed]);
    expect(send("late", "n1")).toMatchObject([fresh, fresh, fresh]);
    expect(send("late", "n2")).toMatchObject([replayed, replayed, replayed]);

    // Once the former records have expired, the claims alone protect the keys.
    const { transactions } = cluster.node("n2").router;
    transactions.idempotencyKeepMs = -hourMs;
    const sendStep = transactions.sender.send.bind(transactions.sender);
    const keyspaces = new Set<string>();
    transactions.sender.send = (target, ...rest) => {
      if (rest[0].kind === "decide") keyspaces.add(target.keyspace.descriptor.name);
      sendStep(target, ...rest);
    };
    const other = (id: string) =>
      cluster.request({ then: [increment("other")] }, keyed(id), cluster.node("n2"));
    expect([other("new0"), other("unused")]).toMatchObject([{ ...conflict, isCommitted: true }, fresh]);
    expect(keyspaces).toEqual(new Set(["default"]));
  });

  it("of the commits of one key, one is applied, and a failed one leaves the key unused", () => {
    const cluster = new Cluster();
    const never = { kind: "exists", key: Buffer.from("absent"), exists: true } as const;
    const failing = { if: [never], then: [increment("a")] };
    expect(cluster.request(failing, keyed("first", "order"))).toMatchObject({ succeeded: false });
    const value = { kind: "value", key: never.key, value: never.key } as const;
    const probe = { if: [value, { ...never, exists: false }], then: [increment("absent")] };
    expect(cluster.request(probe, keyed("probe", "order"))).toMatchObject({ succeeded: false });
    // Another call starts with the same key for its attempt.
    expect(cluster.request({ then: [increment("b")] }, keyed("first", "order"))).toMatchObject(fresh);
    expect(cluster.request({ then: [increment("c")] }, keyed("third", "order"))).toMatchObject(conflict);
    expect(cluster.request(probe, keyed("later-probe", "order"))).toMatchObject(conflict);
    expect(cluster.request(failing, keyed("second", "order"))).toMatchObject(conflict);
    expect(cluster.request(failing, keyed("first", "order"))).toMatchObject({
      succeeded: false,
      replayed: true,
    });
  });

  it.each([
    ["a transaction", { "idempotency-key": '"order"' }, {}],
    [
      "a function's commit",
      { "idempotency-key": "first", "kvorum-commit-of": '"order"', "kvorum-results": "none" },
      { "kvorum-results": "none" },
    ],
  ])("R132: finds the record that version 11 has for a quoted key of %s", async (_, former, more) => {
    const cluster = new TokenCluster("range", 1);
    onTestFinished(() => cluster.close());
    await cluster.listenAll();
    const repeat = { "idempotency-key": "second", "kvorum-commit-of": '"order"', ...more };
    for (const [headers, claimsSinceMicros] of [
      [former, undefined],
      [repeat, cluster.clock.wallMicros()],
    ] as const) {
      // The router learns of the upgrade between the two requests.
      const routes = cluster.front.routes.keyspace("default");
      Object.assign(routes ?? {}, { descriptor: { ...routes?.descriptor, claimsSinceMicros } });
      await cluster.send("root", "POST /v1/txn", { then: [{ increment: { key: "n", by: 1 } }] }, headers);
    }
    expect(await cluster.send("root", "GET /v1/kv/n")).toMatchObject({ text: "1" });
  });

  it("tenants and scopes have their own keys, and a replaced token finds its records", async () => {
    const cluster = new TokenCluster("range", 1);
    onTestFinished(() => cluster.close());
    await cluster.listenAll();
    const tenant = (name: string, prefix: string) =>
      cluster.create(name, [
        { role: "write", prefix },
        { role: "read", prefix: "shared" },
      ]);
    const [a, successor, b] = [await tenant("a", "a/"), await tenant("a2", "a/"), await tenant("b", "b/")];
    const pay = async (token: string, key: string, headers = {}): Promise<number> => {
      const txn = { if: [{ key: "shared", exists: false }], then: [{ increment: { key, by: 1 } }] };
      return (await cluster.send(token, "POST /v1/txn", txn, { "idempotency-key": "order-1", ...headers }))
        .status;
    };
    expect([await pay(a, "a/1"), await pay(a, "a/2"), await pay(successor, "a/2")]).toEqual([200, 422, 422]);
    expect([await pay(b, "b/1"), await pay("root", "a/1"), await pay("root", "c/1")]).toEqual([
      200, 200, 200,
    ]);
    const scope = { "kvorum-idempotency-scope": "d/" };
    expect([await pay("root", "d/1"), await pay("root", "d/1", scope)]).toEqual([422, 200]);
    const counts = [];
    for (const key of ["a/1", "a/2", "b/1"]) counts.push(await cluster.send("root", `GET /v1/kv/${key}`));
    expect(counts).toMatchObject([{ text: "1" }, { status: 404 }, { text: "1" }]);
  });

  it("a token's other grants do not change the scope of its keys", async () => {
    const cluster = new TokenCluster("range", 1);
    onTestFinished(() => cluster.close());
    await cluster.listenAll();
    await cluster.send("root", "POST /v1/admin/keyspaces", { name: "other" });
    let count = 0;
    const pay = async (
      prefixes: (string | object)[],
      key: string,
      id: string,
      view?: string,
      keyspace?: string,
    ) => {
      const grants = prefixes.map((one) => ({
        role: "write",
        ...(typeof one === "string" ? { prefix: one } : one),
      }));
      const token = await cluster.create(`token-${++count}`, grants as ApiType<"NewGrants">);
      const headers = { "idempotency-key": id, ...(view && { "kvorum-idempotency-scope": view }) };
      const txn = { then: [{ increment: { keyspace, key, by: count } }] };
      const { status, body } = await cluster.send<ApiType<"Problem">>(token, "POST /v1/txn", txn, headers);
      return body.committed === true ? "committed" : status;
    };
    expect(await pay(["a/"], "a/1", "gains")).toBe(200);
    for (const gained of ["c/", "a/1", { keyspace: "other" }, {}])
      expect(await pay(["a/", gained], "a/2", "gains"), JSON.stringify(gained)).toBe("committed");

    expect(await pay(["a/", "c/"], "a/1", "two")).toBe(200);
    expect(await pay(["a/", "c/"], "c/1", "two")).toBe("committed");
    expect(await pay(["a/"], "a/2", "two")).toBe("committed");
    expect(await pay(["b/", "c/"], "b/1", "two")).toBe(200);

    const ledger = [{ role: "read" }, { keyspace: "other" }];
    expect(await pay(ledger, "n", "elsewhere", undefined, "other")).toBe(200);
    expect(await pay([...ledger, "c/"], "n", "elsewhere", undefined, "other")).toBe("committed");

    expect(await pay(["a/"], "a/1", "view", "a%2F")).toBe(200);
    expect(await pay([{}], "a/2", "view", "a%2F")).toBe("committed");
    expect(await pay(["b/"], "b/1", "view", "a%2F")).toBe(200);
  });
});

describe("R70: routers that claim nothing share the records", () => {
  it("an attach has the home and the fingerprint that cluster version 5 gave it", () => {
    const cluster = new Cluster();
    const { sender } = cluster.any.router.transactions;
    const send = sender.send.bind(sender);
    const decides: unknown[] = [];
    sender.send = (target, op, timeout, done, identity) => {
      if (op.kind === "decide")
        decides.push([String(Buffer.from(target.key).subarray(slotBytes)), identity, op.fingerprint]);
      send(target, op, timeout, done, identity);
    };
    const lease = "01234567-89ab-cdef-0123-456789abcdef";
    const ops = [increment("paid"), put("gone"), put("worker", { lease })];
    expect(cluster.execute({ then: ops }, "order-17")).toMatchObject(noSuchLease);
    expect(decides.at(-1)).toEqual([
      "lease/{01234567}-89ab-cdef-0123-456789abcdef",
      { id: "order-17" },
      { length: 238, checksum: 1_508_654_584 },
    ]);
  });
});
