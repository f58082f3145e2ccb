import { beforeEach, describe, expect, it } from "vitest";
import {
  type ChangesRequest,
  type ChangesResult,
  encodeProgram,
  type GroupId,
  type NodeId,
  type Position,
  type Program,
  type SplitCommand,
  type Step,
} from "#proto";
import { historyRange } from "../store/change-log.ts";
import { Scene } from "../testing/cluster-fixture.ts";
import { rigCommand } from "../testing/replica-fixture.ts";

const none = new Uint8Array(0);
const group: GroupId = 1;

let scene: Scene;

function question(part: Partial<ChangesRequest> = {}): ChangesRequest {
  const { epoch, start, end } = scene.shard(part.shard ?? group);
  return {
    ...{ shard: group, version: epoch.version, keyspace: 1, start, end },
    ...{ values: true, floor: false, waitMs: 1_000, maxBytes: 10_000 },
    ...part,
  };
}

function ask(node: NodeId, part: Partial<ChangesRequest> = {}): ChangesResult {
  let result: ChangesResult | undefined;
  scene.cluster.node(node).doors.changes(question(part), (said) => {
    result = said;
  });
  scene.cluster.until("an answer", () => result !== undefined);
  return result!;
}

/** Starts a long poll. The returned function gives its response, or undefined while it waits. */
function wait(node: NodeId, part: Partial<ChangesRequest>): () => ChangesResult | undefined {
  let result: ChangesResult | undefined;
  scene.cluster.node(node).doors.changes(question(part), (said) => {
    result = said;
  });
  scene.cluster.run(10);
  return () => result;
}

/** The position after all writes so far. */
function now(node: NodeId = 1): Position {
  const result = ask(node);
  if (result.kind !== "changes") throw new Error(result.kind);
  scene.cluster.run(100);
  return { revision: result.upTo, of: group };
}

function split(at: string, child: GroupId): void {
  const { epoch, replicas } = scene.shard(group);
  const made = replicas.map((r) => ({ parent: r.replicaId, child: scene.cluster.newReplica() }));
  const order: SplitCommand = {
    ...{ expected: epoch, partition: "range", boundaries: [Buffer.from(at)] },
    children: [{ id: child, replicas: made }],
  };
  let isDone = false;
  scene.cluster.node(1).service.split(group, order, ({ kind }) => {
    isDone = kind === "split";
  });
  scene.cluster.until("the split", () => isDone);
}

const historyRows = (node: NodeId): number =>
  scene.cluster.node(node).engine.scan(historyRange(group), { limit: 1_000 }).rows.length / 2;

beforeEach(() => {
  scene = new Scene(1, 10_000);
  scene.cluster.create(group, [1, 2, 3], none, none);
  scene.lead(group, 1);
});

it("returns the changes after a position, on any replica", () => {
  scene.put(group, "a", "before");
  const begin = ask(1);
  expect(begin).toMatchObject({ kind: "changes", changes: [], more: false });
  const after: Position = { revision: (begin as { upTo: number }).upTo, of: group };
  scene.put(group, "a", "1");
  scene.put(group, "b", "2");
  scene.cluster.run(100);
  for (const node of [1, 2, 3]) {
    const told = ask(node, { after });
    expect(told).toMatchObject({ kind: "changes", changes: [{ kind: "put" }, { kind: "put" }] });
  }
});

it("returns every change of independent ops, and one change per key of an atomic transaction", () => {
  const key = Buffer.from("a");
  const put = (value: string): Step => ({ kind: "put", key, value: Buffer.from(value), contentType: "" });
  const touch: Step = { kind: "touch", key, ttlMs: 60_000 };
  const count: Step = { kind: "increment", key, by: 1 };
  const get: Step = { kind: "get", key };
  const changesOf = (program: Partial<Program>): number => {
    const after: Position = { revision: (ask(1) as { upTo: number }).upTo, of: group };
    const whole = { guards: [], steps: [put("1"), touch, count, count], otherwise: [], ...program };
    const operation = { kind: "program", program: encodeProgram(whole, (own) => own) } as const;
    scene.sequence += 1;
    const { attempt, version } = scene.command("a", "", scene.sequence, scene.shard(group).epoch.version);
    let isDone = false;
    scene.cluster.write(1, group, rigCommand({ attempt, version, key, operation }), ({ result }) => {
      isDone = result.kind === "ran";
    });
    scene.cluster.until("it ran", () => isDone);
    const told = ask(1, { after });
    if (told.kind !== "changes") throw new Error(told.kind);
    expect(new Set(told.changes.map(({ revision }) => revision)).size).toBe(told.changes.length);
    return told.changes.length;
  };
  ask(1);
  expect(changesOf({ isSeries: true })).toBe(3);
  expect(changesOf({ isSeries: true, steps: [get, touch, put("2"), count] })).toBe(2);
  expect(changesOf({})).toBe(1);
});

it("a poll waits for a change on any replica, and gets a response at its deadline", () => {
  const after = now();
  scene.cluster.run(100);
  for (const node of [1, 2, 3]) {
    const told = wait(node, { after });
    expect(told()).toBeUndefined();
    scene.cluster.run(900);
    expect(told()).toBeUndefined();
    scene.cluster.run(100);
    expect(told()).toEqual({ kind: "changes", changes: [], upTo: after.revision, more: false });
  }
  const all = [1, 2, 3].map((node) => wait(node, { after, values: false }));
  scene.put(group, "a", "1");
  scene.cluster.run(50);
  for (const told of all) {
    const [change] = (told() as Extract<ChangesResult, { kind: "changes" }>).changes;
    expect(change).toEqual({
      kind: "put",
      key: new Uint8Array(Buffer.from("a")),
      revision: expect.any(Number),
    });
  }
});

it("a change outside the watched range wakes no poll", () => {
  const after = now();
  const told = wait(2, { after, start: Buffer.from("b"), end: none });
  scene.put(group, "a", "1");
  scene.cluster.run(100);
  expect(told()).toBeUndefined();
  scene.put(group, "b", "2");
  scene.cluster.run(100);
  expect(told()).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
});

it("only the leader starts retention; other replicas redirect to it", () => {
  expect(ask(2)).toMatchObject({ kind: "not_now", leader: 1 });
  expect(ask(1, { after: { revision: 1 } })).toMatchObject({ kind: "compacted" });
  scene.cluster.run(100);
  expect(ask(2)).toMatchObject({ kind: "changes", changes: [] });
});

it("R27: an idle shard's revision advances only when its leader is asked for a no-op", () => {
  const after = now();
  scene.cluster.run(5_000);
  expect(now()).toEqual(after);
  expect(ask(2, { after, floor: true })).toMatchObject({ kind: "not_now", leader: 1 });
  const moved = ask(1, { after, floor: true }) as Extract<ChangesResult, { kind: "changes" }>;
  expect(moved.upTo - after.revision).toBeGreaterThan(4_900_000);
});

it("a waiting poll learns of a split at once, and continues on the child", () => {
  const after = now();
  const told = wait(2, { after });
  split("m", 2);
  scene.cluster.run(100);
  const given = told() as Extract<ChangesResult, { kind: "changes" }>;
  expect(given.shard?.end).toEqual(new Uint8Array(Buffer.from("m")));
  const position = { revision: given.upTo, of: group };
  const { version } = scene.shard(group).epoch;
  expect(ask(1, { after: position, start: none, end: none })).toMatchObject({
    kind: "epoch_mismatch",
    current: [{ id: group }, { id: 2 }],
  });
  scene.put(2, "n", "1");
  const child = { shard: 2, version, start: Buffer.from("m"), end: none };
  const leader = scene.cluster.leaderOf(2)!;
  expect(ask(leader, { ...child, after: position })).toMatchObject({ changes: [{ kind: "put" }] });
  expect(ask(leader, { ...child, after })).toEqual({ kind: "before", group, at: given.upTo });
});

it("a replica that applies a split late does not serve the keys that moved (R27)", () => {
  const after = now();
  const { version } = scene.shard(group).epoch;
  const whole = { version, start: none, end: none };
  const { network } = scene.cluster;
  network.partition(["n3"], ["n1", "n2", "n4"]);
  split("m", 2);
  const { upTo } = ask(1, { ...whole, after }) as Extract<ChangesResult, { kind: "changes" }>;
  const told = wait(3, { ...whole, after: { revision: upTo, of: group }, waitMs: 60_000 });
  network.heal();
  scene.put(2, "n", "given away");
  scene.put(group, "a", "kept");
  scene.cluster.until("an answer", () => told() !== undefined);
  expect(told()).toMatchObject({ kind: "epoch_mismatch", current: [{ id: group }, { id: 2 }] });
});

it("a partitioned replica does not claim that nothing has changed", () => {
  const after = now();
  scene.cluster.network.partition(["n3"], ["n1", "n2", "n4"]);
  scene.put(group, "a", "1");
  scene.cluster.run(5_000);
  expect(ask(3, { after })).toMatchObject({ kind: "not_now" });
  expect(ask(2, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
});

it("removing a replica ends its waiting polls", () => {
  const told = wait(3, { after: now() });
  scene.cluster.node(3).host.destroy(group, () => {});
  scene.cluster.run(100);
  expect(told()).toEqual({ kind: "no_replica" });
});

describe("with a window of a second", () => {
  beforeEach(() => {
    for (const { service } of scene.cluster.nodes.values())
      service.configure({ watch: { keepMs: 1_000, keepBytes: 2 ** 20 } });
  });

  it("older changes are not returned, even if they are still stored", () => {
    const after = now();
    scene.put(group, "a", "1");
    expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
    scene.cluster.run(1_000);
    expect(ask(1, { after })).toMatchObject({ kind: "compacted" });
  });

  it("nothing is retained without watchers, and even an idle shard deletes its history", () => {
    scene.put(group, "a", "1");
    expect(historyRows(1)).toBe(0);
    now();
    for (let i = 0; i < 5; i++) scene.put(group, "a", "x".repeat(600));
    expect(historyRows(1)).toBe(3);
    scene.cluster.run(400_000);
    expect([1, 2, 3].map(historyRows)).toEqual([0, 0, 0]);
  });

  it("an occasional poll keeps the history alive indefinitely", () => {
    const after = now();
    for (let i = 0; i < 8; i++) {
      scene.cluster.run(50_000);
      expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [] });
    }
    scene.put(group, "a", "1");
    expect(ask(1, { after })).toMatchObject({ kind: "changes", changes: [{ kind: "put" }] });
  });
});
