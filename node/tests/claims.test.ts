/** Where the claim of a caller's idempotency key lies, what it costs, and what it waits for (R70). */
import { describe, expect, it } from "vitest";
import { type CommitStep, encodeCommitStep, noBytes } from "#proto";
import type { TxnIntent, TxnRequest } from "#router/routing";
import { add, bytes, of, TxnCluster } from "../testing/txn-cluster.ts";

/** The claims of the view `a` lie in the shard of the key `a`, and those of the view `z` in the other one. */
function keyed(key: string, view: string, attempt?: string): Partial<TxnIntent> {
  const isAttempt = attempt !== undefined;
  const owner = {
    key,
    view: bytes(view),
    tenants: ["[]"],
    formerKey: key,
    formerName: key,
    isAttempt,
    isKeyRoute: false,
  };
  return { id: attempt ?? key, owner };
}

const committed = { kind: "failed", code: "idempotency_conflict", isCommitted: true };
const fresh = { kind: "applied", succeeded: true, replayed: false };
const unless = (key: string, txn: TxnRequest): TxnRequest => ({
  ...txn,
  if: [{ kind: "exists", key: bytes(key), exists: false }],
});

describe("R70: a claim", () => {
  it.each([
    ["the shard of the keys", "a", ["decide"]],
    ["another shard", "z", ["prepare", "decide"]],
  ])("in %s adds no round but its own prepare", (_, view, expected) => {
    const cluster = new TxnCluster();
    const steps: CommitStep["kind"][] = [];
    for (const kind of ["prepare", "decide"] as const)
      cluster.onStep(kind, (send) => {
        steps.push(kind);
        send();
      });
    // The response has the results although no finish is sent.
    cluster.onStep("finish", () => {});
    const outcome = cluster.execute(of(add("a"), add("b")), keyed("order", view));
    expect(outcome).toMatchObject({ ...fresh, results: [{ value: 1 }, { value: 1 }] });
    expect(steps).toEqual(expected);
    expect(cluster.front.routes.keyspace("_system")).toBeUndefined();
  });

  it.each(["a", "z"])("of the view %s rejects every other request, and replays the same one", (view) => {
    const cluster = new TxnCluster();
    const send = (txn: TxnRequest) => cluster.execute(txn, keyed("order", view));
    const first = unless("a", of(add("a")));
    expect(send(first)).toMatchObject(fresh);
    const failing = [
      unless("a", of(add("b"))),
      unless("a", of(add("z"))),
      unless("a", of(add("y"), add("b"))),
    ];
    for (const other of [of(add("b")), of(add("z")), of(add("z"), add("a")), ...failing])
      expect(send(other)).toMatchObject(committed);
    expect(send(first)).toMatchObject({ ...fresh, replayed: true, results: [{ value: 1 }] });
    expect(cluster.values("a", "b", "y", "z")).toEqual(["1", undefined, undefined, undefined]);
    cluster.settle();
  });

  it("is waited for until its finish, and locks no key or range meanwhile", () => {
    const cluster = new TxnCluster();
    const finishes: (() => void)[] = [];
    cluster.onStep("finish", (send) => finishes.push(send));
    expect(cluster.execute(of(add("a")), keyed("order", "z"))).toMatchObject(fresh);
    const outcomes: unknown[] = [];
    cluster.begin(of(add("y")), keyed("order", "z"), (outcome) => outcomes.push(outcome));
    const counts = [{ start: bytes("n"), end: noBytes, count: 0 }];
    expect(cluster.execute({ ...of(add("z")), counts })).toMatchObject(fresh);
    expect(outcomes).toEqual([]);
    for (const send of finishes.splice(0)) send();
    cluster.until("the repeat has ended", () => outcomes.length > 0);
    expect(outcomes).toMatchObject([committed]);
  });

  it("R47: is recorded if the router dies after the decide, and released if it dies before", () => {
    const cluster = new TxnCluster();
    cluster.onStep("finish", () => {});
    expect(cluster.execute(of(add("a")), keyed("decided", "z"))).toMatchObject(fresh);
    let isPrepared = false;
    cluster.onStep("decide", () => {
      isPrepared = true;
    });
    cluster.begin(of(add("b")), keyed("undecided", "z"), () => {});
    cluster.until("the claim is prepared", () => isPrepared);
    cluster.cutOffRouter();
    cluster.front = cluster.startRouter();
    expect(cluster.execute(of(add("c")), keyed("decided", "z"))).toMatchObject(committed);
    expect(cluster.execute(of(add("d")), keyed("undecided", "z"))).toMatchObject(fresh);
    expect(cluster.values("a", "b", "c", "d")).toEqual(["1", undefined, undefined, "1"]);
  });

  it("R111: whose shard has no quorum locks no key of a healthy shard", () => {
    const cluster = new TxnCluster("range", 1, 1);
    const { shard: id } = cluster.get("z");
    const holder = (key: string) => cluster.front.routes.node(cluster.get(key).servedBy ?? 0)?.name ?? "";
    const to = [...cluster.nodes.keys()].find((name) => name !== holder("a")) ?? "";
    if (holder("z") === holder("a")) cluster.reshape("shards.move", { id, from: holder("z"), to }, 2);
    cluster.until("the shards are apart", () => holder("z") !== holder("a"));
    cluster.stop(holder("z"));
    const outcomes: unknown[] = [];
    cluster.begin(of(add("a")), keyed("order", "z"), (outcome) => outcomes.push(outcome));
    expect(cluster.execute(of(add("a", 10)))).toMatchObject(fresh);
    cluster.until("the keyed transaction has ended", () => outcomes.length > 0);
    expect(outcomes).toMatchObject([{ code: "unavailable", outcome: "not_applied" }]);
    expect(cluster.values("a")).toEqual(["10"]);
  });

  it("R132: keeps the key, the ids and the bytes under which version 12 stores it", () => {
    const cluster = new TxnCluster();
    const { sender } = cluster.front.router.transactions;
    const send = sender.send.bind(sender);
    const stored: unknown[] = [];
    sender.send = (target, step, timeoutMs, done, identity) => {
      if (step.kind === "decide") {
        const fixed = { ...step, txnId: "t", ticket: 2, priority: 3 };
        stored.push(identity?.id, Buffer.from(encodeCommitStep(fixed)).toString("hex"));
      }
      send(target, step, timeoutMs, done, identity);
    };
    expect(cluster.execute(of(add("a")), keyed("order", "a", "attempt"))).toMatchObject(fresh);
    expect(stored).toMatchInlineSnapshot(`
      [
        "order 023134883926803307664987458339",
        "dc001202a1740203c2c40b9390919404c4016101c0909091009095c300c000c090000093a0a0cdffff00c2d926617474656d70742030323238353932353430383633343831333638323830353636343935363295c40d6133656562376539366535396391d9246f726465722030333630333535393631313837303930303435323637303639383730343291010bce6606ad7c",
      ]
    `);
  });

  it("follows its key through a split and a merge", () => {
    const cluster = new TxnCluster();
    expect(cluster.execute(of(add("a")), keyed("order", "z", "first"))).toMatchObject(fresh);
    cluster.settle();
    const shard = cluster.get("z").shard;
    cluster.reshape("shards.split", { id: shard, at: "x" }, 3);
    expect(cluster.execute(of(add("b")), keyed("order", "z", "second"))).toMatchObject(committed);
    cluster.reshape("shards.merge", { id: cluster.get("n").shard, with: cluster.get("z").shard }, 2);
    expect(cluster.execute(of(add("c")), keyed("order", "z", "third"))).toMatchObject(committed);
  });
});
