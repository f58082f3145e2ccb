import { beforeEach, describe, expect, it } from "vitest";
import {
  type ChangesRequest,
  type ChangesResult,
  emptyTxn,
  encodeTxn,
  type GroupId,
  type NodeId,
  type Position,
  type SplitCommand,
  type Txn,
  type TxnOp,
} from "#proto";
import { historyRange } from "../store/change-log.ts";
import { ClusterFixture } from "../testing/cluster-fixture.ts";
import { testCommand } from "../testing/replica-fixture.ts";

const none = new Uint8Array(0);
const group: GroupId = 1;

let fixture: ClusterFixture;

function question(part: Partial<ChangesRequest> = {}): ChangesRequest {
  const { id, epoch, start, end } = fixture.shard(part.shard ?? group);
  return {
    shard: id,
    log: id,
    version: epoch.version,
    keyspace: 1,
    start,
    end,
    values: true,
    floor: false,
    waitMs: 1_000,
    maxBytes: 10_000,
    ...part,
  };
}

function ask(node: NodeId, part: Partial<ChangesRequest> = {}): ChangesResult {
  const { cluster } = fixture;
  return cluster.wait("a response", (done) => cluster.node(node).caller.changes(question(part), done));
}

/** Starts a long poll. The returned function gives its response, or undefined while it waits. */
function wait(node: NodeId, part: Partial<ChangesRequest>): () => ChangesResult | undefined {
  let result: ChangesResult | undefined;
  fixture.cluster.node(node).caller.changes(question(part), (said) => {
    result = said;
  });
  fixture.cluster.run(10);
  return () => result;
}

/** The position after all writes so far. */
function now(node: NodeId = 1): Position {
  const result = ask(node);
  if (result.kind !== "changes") throw new Error(result.kind);
  fixture.cluster.run(100);
  return { revision: result.upTo, of: group };
}

function split(at: string, child: GroupId): void {
  const { epoch, replicas } = fixture.shard(group);
  const made = replicas.map((r) => ({ parent: r.replicaId, child: fixture.cluster.newReplica() }));
  const order: SplitCommand = {
    expected: epoch,
    partition: "range",
    boundaries: [Buffer.from(at)],
    children: [{ id: child, replicas: made }],
  };
  let isDone = false;
  fixture.cluster.node(1).service.split(group, order, ({ kind }) => {
    isDone = kind === "split";
  });
  fixture.cluster.until("the split", () => isDone);
}

const historyRows = (node: NodeId): number =>
  fixture.cluster.node(node).engine.scan(historyRange(group), { limit: 1_000 }).rows.length / 2;

beforeEach(() => {
  fixture = new ClusterFixture(1, 10_000);
  fixture.cluster.create(group, [1, 2, 3], none, none);
  fixture.lead(group, 1);
});

it("returns the changes after a position, on any replica", () => {
  fixture.put(group, "a", "before");
  const begin = ask(1);
  expect(begin).toMatchObject({ kind: "changes", changes: [], more: false });
  const after: Position = { revision: (begin as { upTo: number }).upTo, of: group };
  fixture.put(group, "a", "1");
  fixture.put(group, "b", "2");
  fixture.cluster.run(100);
  for (const node of [1, 2, 3]) {
    const reply = ask(node, { after });
    expect(reply).toMatchObject({ kind: "changes", changes: [{ kind: "put" }, { kind: "put" }] });
  }
});

it("returns every change of independent ops, and one change per key of an atomic transaction", () => {
  const key = Buffer.from("a");
  const put = (value: string): TxnOp => ({ kind: "put", key, value: Buffer.from(value), contentType: "" });
  const touch: TxnOp = { kind: "touch", key, lifetime: { kind: "for", ms: 60_000 } };
  const count: TxnOp = { kind: "increment", key, by: 1 };
  const get: TxnOp = { kind: "get", key };
  const changesOf = (txn: Partial<Txn>): number => {
    const after: Position = { revision: (ask(1) as { upTo: number }).upTo, of: group };
    const whole = { ...emptyTxn, then: [put("1"), touch, count, count], ...txn };
    const operation = { kind: "txn", body: encodeTxn(whole, (own) => own) } as const;
    fixture.sequence += 1;
    const { attempt, version } = fixture.command(
      "a",
      "",
      fixture.sequence,
      fixture.shard(group).epoch.version,
    );
    let isDone = false;
    fixture.cluster.write(1, group, testCommand({ attempt, version, key, operation }), ({ result }) => {
      isDone = result.kind === "evaluated";
    });
    fixture.cluster.until("it ran", () => isDone);
    const reply = ask(1, { after });
    if (reply.kind !== "changes") throw new Error(reply.kind);
    expect(new Set(reply.changes.map(({ revision }) => revision)).size).toBe(reply.changes.length);
    return reply.changes.length;
  };
  ask(1);
  expect(changesOf({ mode: "independent" })).toBe(3);
  expect(changesOf({ mode: "independent", then: [get, touch, put("2"), count] })).toBe(2);
  expect(changesOf({})).toBe(1);
});

it("a poll waits for a change on any replica, and gets a response at its deadline", () => {
  const after = now();
  fixture.cluster.run(100);
  for (const node of [1, 2, 3]) {
    const reply = wait(node, { after });
    expect(reply()).toBeUndefined();
    fixture.cluster.run(900);
    expect(reply()).toBeUndefined();
    fixture.cluster.run(100);
    expect(reply()).toEqual({ kind: "changes", changes: [], upTo: after.revision, more: false });
  }
  const all = [1, 2, 3].map((node) => wait(node, { after, values: false }));
  fixture.put(group, "a", "1");
  fixture.cluster.run(50);
  for (const reply of all) {
    const [change] = (reply() as Extract<ChangesResult, { kind: "changes" }>).changes;
    expect(change).toEqual({
      kind: "put",
      key: new Uint8Array(Buffer.from("a")),
      revision: expect.any(Number),
    });
  }
});

it("a change outside the watched range wakes no poll", () => {
  const after = now();
  const reply = wait(2, { after, start: Buffer.from("b"), end: none });
  fixture.put(group, "a", "1");
  fixture.cluster.run(100);
  expect(reply()).toBeUndefined();
  fixture.put(group, "b", "2");
  fixture.cluster.run(100);
  expect(reply()).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
});

it("only the leader starts retention; other replicas redirect to it", () => {
  expect(ask(2)).toMatchObject({ kind: "not_now", leader: 1 });
  expect(ask(1, { after: { revision: 1 } })).toMatchObject({ kind: "compacted" });
  fixture.cluster.run(100);
  expect(ask(2)).toMatchObject({ kind: "changes", changes: [] });
});

it("R27: an idle shard's revision advances only when its leader is asked for a no-op", () => {
  const after = now();
  fixture.cluster.run(5_000);
  expect(now()).toEqual(after);
  expect(ask(2, { after, floor: true })).toMatchObject({ kind: "not_now", leader: 1 });
  const moved = ask(1, { after, floor: true }) as Extract<ChangesResult, { kind: "changes" }>;
  expect(moved.upTo - after.revision).toBeGreaterThan(4_900_000);
});

it("a waiting poll learns of a split at once, and continues on the child", () => {
  const after = now();
  const reply = wait(2, { after });
  split("m", 2);
  fixture.cluster.run(100);
  const given = reply() as Extract<ChangesResult, { kind: "changes" }>;
  expect(given.shard?.end).toEqual(new Uint8Array(Buffer.from("m")));
  const position = { revision: given.upTo, of: group };
  const { version } = fixture.shard(group).epoch;
  expect(ask(1, { after: position, start: none, end: none })).toMatchObject({
    kind: "epoch_mismatch",
    current: [{ id: group }, { id: 2 }],
  });
  fixture.put(2, "n", "1");
  const child = { shard: 2, version, start: Buffer.from("m"), end: none };
  const leader = fixture.cluster.leaderOf(2)!;
  expect(ask(leader, { ...child, after: position })).toMatchObject({ changes: [{ kind: "put" }] });
  expect(ask(leader, { ...child, after })).toEqual({ kind: "before", group, at: given.upTo });
});

it("a replica that applies a split late does not serve the keys that moved (R27)", () => {
  const after = now();
  const { version } = fixture.shard(group).epoch;
  const whole = { version, start: none, end: none };
  const { network } = fixture.cluster;
  network.partition(["n3"], ["n1", "n2", "n4"]);
  split("m", 2);
  const { upTo } = ask(1, { ...whole, after }) as Extract<ChangesResult, { kind: "changes" }>;
  const reply = wait(3, { ...whole, after: { revision: upTo, of: group }, waitMs: 60_000 });
  network.heal();
  fixture.put(2, "n", "given away");
  fixture.put(group, "a", "kept");
  fixture.cluster.until("an answer", () => reply() !== undefined);
  expect(reply()).toMatchObject({ kind: "epoch_mismatch", current: [{ id: group }, { id: 2 }] });
});

it("a partitioned replica does not claim that nothing has changed", () => {
  const after = now();
  fixture.cluster.network.partition(["n3"], ["n1", "n2", "n4"]);
  fixture.put(group, "a", "1");
  fixture.cluster.run(5_000);
  expect(ask(3, { after })).toMatchObject({ kind: "not_now" });
  expect(ask(2, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
});

it("removing a replica ends its waiting polls", () => {
  const reply = wait(3, { after: now() });
  fixture.cluster.node(3).host.destroy(group, () => {});
  fixture.cluster.run(100);
  expect(reply()).toEqual({ kind: "no_replica" });
});

const notNow = (detail: string): object => ({ kind: "not_now", detail: expect.stringContaining(detail) });

it("R27: a replica serves no poll for a newer epoch, and finds no log that it has not adopted", () => {
  split("m", 2);
  const after = now();
  const { version } = fixture.shard(group).epoch;
  for (const part of [{ log: group }, { log: 9 }])
    expect(ask(1, { ...part, after, version: version + 1 })).toMatchObject(notNow("not yet applied"));
  expect(ask(1, { after, log: 9 })).toEqual({ kind: "no_log", version });
  expect(ask(1, { after, log: 9, version: version - 1 })).toMatchObject({ kind: "epoch_mismatch" });
  expect(ask(4, { after, log: 9 })).toEqual({ kind: "no_replica" });
});

it("R25: a node with a skewed clock serves no poll", () => {
  const after = now();
  fixture.cluster.node(2).service.setClockBad(true);
  for (const log of [group, 9]) expect(ask(2, { after, log })).toMatchObject(notNow("skewed"));
});

it("R27: a frozen shard neither confirms a route nor starts a history", () => {
  split("m", 2);
  fixture.lead(2, 1);
  const { cluster } = fixture;
  const freeze = { kind: "freeze", operation: 1, target: group, expected: fixture.shard(2).epoch } as const;
  cluster.wait("the freeze", (done) => cluster.node(1).service.merge(2, freeze, done));
  expect(ask(1, { shard: 2, log: 2 })).toMatchObject(notNow("being merged"));
  expect(ask(1, { shard: 2, after: { revision: 1 } })).toMatchObject(notNow("start or extend"));
});

it("a poll whose no-op entry is lost with the leadership is rejected", () => {
  const after = now();
  const { cluster } = fixture;
  cluster.network.partition(["n1"], ["n2", "n3", "n4"]);
  const reply = wait(1, { after, floor: true });
  cluster.run(5_000);
  cluster.network.heal();
  cluster.until("a response", () => reply() !== undefined);
  expect(reply()).toMatchObject(notNow("leadership was lost"));
});

it("R4: a replica that installs a snapshot serves no poll", () => {
  const after = now();
  const { cluster } = fixture;
  cluster.network.partition(["n3"], ["n1", "n2", "n4"]);
  for (let i = 0; i < 20; i++) fixture.put(group, `k${i}`, "x".repeat(4_000));
  cluster.network.heal();
  cluster.until("the install", () => cluster.node(3).host.view(group)?.installing === true);
  expect(ask(3, { after })).toMatchObject(notNow("installing"));
});

it("R41: the memory of waiting polls is limited", () => {
  const part = { after: now(), start: Buffer.alloc(17 * 2 ** 20) };
  expect(wait(1, part)()).toBeUndefined();
  expect(wait(1, part)()).toMatchObject(notNow("too many watchers"));
});

describe("with a window of a second", () => {
  beforeEach(() => {
    for (const { service } of fixture.cluster.nodes.values())
      service.configure({ watch: { keepMs: 1_000, keepBytes: 2 ** 20 } });
  });

  it("older changes are not returned, even if they are still stored", () => {
    const after = now();
    fixture.put(group, "a", "1");
    expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
    fixture.cluster.run(1_000);
    expect(ask(1, { after })).toMatchObject({ kind: "compacted" });
  });

  it("nothing is retained without watchers, and even an idle shard deletes its history", {
    tags: ["slow"],
  }, () => {
    fixture.put(group, "a", "1");
    expect(historyRows(1)).toBe(0);
    now();
    for (let i = 0; i < 5; i++) fixture.put(group, "a", "x".repeat(600));
    expect(historyRows(1)).toBe(3);
    fixture.cluster.run(400_000);
    expect([1, 2, 3].map(historyRows)).toEqual([0, 0, 0]);
  });

  it("a replica that was cut off while the others deleted their history deletes its own", {
    tags: ["slow"],
  }, () => {
    const { cluster } = fixture;
    now();
    for (let i = 0; i < 5; i++) fixture.put(group, "a", "x".repeat(1_024));
    cluster.run(1_000);
    cluster.network.partition(["n3"], ["n1", "n2"]);
    cluster.run(400_000);
    expect([1, 2, 3].map(historyRows)).toEqual([0, 0, 5]);
    cluster.network.heal();
    cluster.run(130_000);
    expect(historyRows(3)).toBe(0);
  });

  it("an occasional poll keeps the history alive indefinitely", { tags: ["slow"] }, () => {
    const after = now();
    for (let i = 0; i < 8; i++) {
      fixture.cluster.run(50_000);
      expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [] });
    }
    fixture.put(group, "a", "1");
    expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
  });
});
