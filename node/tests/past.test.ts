// @module-tag slow
/** Reads at a past time and listings of versions, on complete nodes. */
import { describe, expect, it } from "vitest";
import { encodeNoop, latin1Of, noBytes, prefixEnd, type SliceStart, type TxnOp } from "#proto";
import type { ReadOutcome, Router, ScanOutcome, VersionsIntent, VersionsOutcome } from "#router/routing";
import type { TestCluster } from "../testing/cluster.ts";
import { Cluster as RecoverableCluster } from "../testing/recovery.ts";
import { add, bytes, of, TxnCluster } from "../testing/txn-cluster.ts";

const hourMs = 3_600_000;
const common = { keyspace: "default", consistency: "linearizable", timeoutMs: 5_000 } as const;
const everything = { start: noBytes, end: noBytes };

function readAt(c: TestCluster, router: Router, key: string, at: number, timeoutMs = 5_000): ReadOutcome {
  return c.wait("a read", (done) => router.read({ ...common, key: bytes(key), at, timeoutMs }, done));
}

function textOf(outcome: ReadOutcome): string {
  if (outcome.kind === "found") return latin1Of(outcome.stored.value);
  return outcome.kind === "absent" ? "absent" : outcome.code;
}

class Cluster extends TxnCluster {
  constructor(partition: "hash" | "range" = "range", shards?: number) {
    super(partition, shards);
    this.until("the version", () => this.front.clusterVersion() >= 6);
    this.setHistory(hourMs);
    this.run(100);
  }

  /** @returns the commit time of a write of one key */
  change(op: TxnOp): number {
    const outcome = this.execute(of(op));
    const [result] = outcome.kind === "applied" ? outcome.results : [];
    if (result === undefined || !("revision" in result)) throw new Error(JSON.stringify(outcome));
    return result.revision;
  }

  set(key: string, value: string, more: object = {}): number {
    return this.change({ kind: "put", key: bytes(key), value: bytes(value), contentType: "", ...more });
  }

  valueAt(key: string, at: number, timeoutMs?: number): string {
    return textOf(readAt(this, this.front.router, key, at, timeoutMs));
  }

  page(at: number, range = everything, reverse = false): ScanOutcome {
    const shape = { limit: 4, maxBytes: 2 ** 20, keysOnly: false, reverse };
    return this.wait("a page", (done) => this.any.router.scan({ ...common, ...shape, range, at }, done));
  }

  stateAt(at: number, reverse = false): string[] {
    const found: string[] = [];
    for (let range = everything; ;) {
      const page = this.page(at, range, reverse);
      if (page.kind === "failed") throw new Error(page.detail);
      found.push(...page.items.map(({ key, stored }) => `${latin1Of(key)}=${latin1Of(stored.value)}`));
      if (page.rest === undefined) return found;
      range = reverse ? { ...range, end: page.rest } : { ...range, start: page.rest };
    }
  }

  versions(intent: Partial<VersionsIntent>): VersionsOutcome {
    const defaults = { ...common, range: everything, order: "time", rows: "after", limit: 7 } as const;
    return this.wait("versions", (done) => this.front.router.versions({ ...defaults, ...intent }, done));
  }

  /** Every page, as `time key=value`. */
  changes(intent: Partial<VersionsIntent> = {}): string[] {
    const found: string[] = [];
    let position: SliceStart | undefined;
    do {
      const page = this.versions({ ...intent, position });
      if (page.kind === "failed") throw new Error(page.detail);
      for (const { micros, key, after } of page.versions)
        found.push(`${micros} ${latin1Of(key)}=${after === undefined ? "" : latin1Of(after.value)}`);
      position = page.rest;
    } while (position !== undefined);
    return found;
  }

  leaderOf(shard: number): ReturnType<TestCluster["node"]> {
    const leader = [...this.nodes.values()].find(({ shards }) => shards.ledShards().includes(shard));
    if (leader === undefined) throw new Error(`shard ${shard} has no leader`);
    return leader;
  }
}

describe.each(["hash", "range"] as const)("in a %s keyspace", (partition) => {
  it("R76, R77: reads and listings show every past state, also after a split and a merge", () => {
    const c = new Cluster(partition);
    const keys = ["a", "a\0", "b/1", "b/2", "b/3", "l", "m", "n/1", "n/2", "z"];
    const state = new Map<string, string>();
    const states = new Map<number, string[]>();
    const log: string[] = [];
    for (let i = 0; i < 60; i++) {
      const key = keys[c.random.below(keys.length)] ?? "";
      const isDelete = state.has(key) && i % 3 === 0;
      const micros = isDelete ? c.change({ kind: "delete", key: bytes(key) }) : c.set(key, `v${i}`);
      if (isDelete) state.delete(key);
      else state.set(key, `v${i}`);
      log.push(`${micros} ${key}=${state.get(key) ?? ""}`);
      if (i % 6 === 0)
        states.set(
          micros,
          keys.flatMap((k) => (state.has(k) ? [`${k}=${state.get(k)}`] : [])),
        );
    }
    const check = (): void => {
      for (const [at, expected] of states) {
        expect(c.stateAt(at)).toEqual(expected);
        expect(c.stateAt(at, true)).toEqual([...expected].reverse());
        expect(
          keys.map((key) => `${key}=${c.valueAt(key, at)}`).filter((x) => !x.endsWith("absent")),
        ).toEqual(expected);
      }
      expect(c.changes()).toEqual([...log].reverse());
      expect(c.changes({ order: "key" }).sort()).toEqual(log);
    };
    check();
    const shards = c.shards().length;
    c.reshape("shards.split", { id: 1, ...(partition === "range" ? { at: "b/2" } : {}) }, shards + 1);
    check();
    const [, left, right] = c.shards();
    c.reshape("shards.merge", { id: left?.id, with: right?.id }, shards);
    check();

    const [sinceMicros = 0, untilMicros = 0] = [log[10], log[50]].map((line) =>
      Number.parseInt(line ?? "", 10),
    );
    const prefix = { start: bytes("b/"), end: prefixEnd(bytes("b/")) ?? noBytes };
    const selected = log.slice(10, 51).filter((line) => line.includes(" b/"));
    expect(c.changes({ range: prefix, sinceMicros, untilMicros, limit: 2 })).toEqual([...selected].reverse());
    expect(c.changes({ range: prefix, sinceMicros, untilMicros, order: "key" }).sort()).toEqual(selected);
    expect(c.changes({ kinds: ["delete"] }).reverse()).toEqual(log.filter((line) => line.endsWith("=")));
    const one = { start: bytes("a"), end: bytes("a\0") };
    expect(c.changes({ range: one, order: "key", limit: 2 })).toEqual(
      log.filter((line) => line.includes(" a=")),
    );

    // The changes of one transaction share a time, across shards and pages.
    c.execute(of(...keys.map((key) => add(`${key}#`))), { attribution: { by: "ada", action: "x" } });
    const tied = c.changes({ by: "ada", action: "x", limit: 3 }).map((line) => line.split(" "));
    expect(tied.map(([, change]) => change)).toEqual(keys.map((key) => `${key}#=1`).sort());
    expect(new Set(tied.map(([time]) => time)).size).toBe(1);
    expect(c.front.router.inFlight).toBe(0);
    expect(c.front.router.inFlightBytes).toBe(0);
  });
});

it("R76: a read or listing waits for a part that was prepared before its time, and for no other", () => {
  const c = new Cluster();
  c.set("a", "0");
  const before = c.set("z", "0");
  const held: (() => void)[] = [];
  c.onStep("finish", (send) => held.push(send));
  c.begin(of(add("a"), add("z")), {}, () => {});
  c.until("the decision", () => held.length > 0);
  const after = c.clock.wallMicros();
  expect([c.valueAt("a", before, 50), c.valueAt("z", before, 50)]).toEqual(["0", "0"]);
  expect([c.valueAt("a", after, 50), c.valueAt("z", after, 50)]).toEqual(["1", "timeout"]);
  expect(c.versions({ untilMicros: after, timeoutMs: 50 })).toMatchObject({ code: "timeout" });
  c.clock.after(50, () => held[0]?.());
  expect(c.valueAt("z", after)).toBe("1");
});

it("R76: a replica whose clock has reached the time needs no quorum", () => {
  const c = new Cluster();
  const at = c.set("a", "old");
  c.set("a", "new");
  c.run(100);
  c.crash("n1");
  c.crash("n2");
  expect(textOf(readAt(c, c.node("n3").router, "a", at))).toBe("old");
  expect(textOf(readAt(c, c.node("n3").router, "a", c.clock.wallMicros(), 500))).toMatch(
    /timeout|unavailable/,
  );
});

it("R76: concurrent reads of an idle shard share their no-ops, and later writes come after their time", () => {
  const c = new Cluster();
  c.set("a", "1");
  c.run(5_000);
  const applied = (): number => c.leaderOf(1).host.view(1)?.applied ?? 0;
  const [entries, at] = [applied(), c.clock.wallMicros()];
  const values: string[] = [];
  for (let i = 0; i < 200; i++)
    c.front.router.read({ ...common, key: bytes("a"), at: at - i }, (outcome) =>
      values.push(textOf(outcome)),
    );
  c.until("all reads", () => values.length === 200);
  expect(new Set(values)).toEqual(new Set(["1"]));
  expect(applied() - entries).toBe(1);
  expect(c.set("a", "2")).toBeGreaterThan(at);
});

it("R25, R76: a future time waits or is rejected, unless some shard's clock has reached it", () => {
  const c = new Cluster();
  c.set("z", "1");
  const clockOfZ = (): number => c.leaderOf(2).shards.machineOf(2)?.clockMicros ?? 0;
  const soon = c.clock.wallMicros() + 800_000;
  c.clock.after(400, () => c.begin(of(add("z")), {}, () => {}));
  expect(c.valueAt("z", soon)).toBe("2");
  const ahead = c.clock.wallMicros() + hourMs * 500;
  expect(readAt(c, c.front.router, "z", ahead)).toMatchObject({
    code: "bad_parameter",
    detail: expect.stringContaining("in the future"),
  });
  expect(clockOfZ()).toBeLessThanOrEqual(c.clock.wallMicros());
  c.wait("the floor", (done) => c.leaderOf(1).host.propose(1, encodeNoop(ahead), done));
  // This router has not seen the clock of shard 1.
  expect(c.valueAt("z", ahead)).toBe("2");
  expect(clockOfZ()).toBe(ahead);
  expect(c.valueAt("z", ahead + 1)).toBe("bad_parameter");
});

it("R26: a key is absent from the end of its TTL, whenever it was deleted", () => {
  const c = new Cluster();
  const written = c.set("a", "1", { lifetime: { kind: "for", ms: 1_000 } });
  const found = readAt(c, c.front.router, "a", written);
  const endMicros = 1_000 * (found.kind === "found" ? (found.stored.expiresMs ?? 0) : 0);
  c.run(5_000);
  expect([c.valueAt("a", endMicros - 1), c.valueAt("a", endMicros)]).toEqual(["1", "absent"]);
  expect([c.stateAt(endMicros - 1), c.stateAt(endMicros)]).toEqual([["a=1"], []]);
  expect(c.versions({})).toMatchObject({ versions: [{ kind: "expire" }, { kind: "put" }] });
});

it("R77: a time before the window is compacted, with a start that every shard can read", () => {
  const c = new Cluster("hash");
  const at = c.set("a", "1");
  const rejected = c.page(at - 60e6);
  const earliest = rejected.kind === "failed" ? (rejected.earliestMicros ?? 0) : 0;
  expect(rejected).toMatchObject({ code: "compacted", detail: expect.stringContaining(String(earliest)) });
  expect([c.page(earliest - 1).kind, c.page(earliest).kind]).toEqual(["failed", "scanned"]);
  c.setHistory(60_000);
  expect(c.valueAt("a", at)).toBe("1");
  c.run(61_000);
  expect([c.valueAt("a", at), c.changes()]).toEqual(["compacted", []]);
  c.setHistory(0);
  c.run(100);
  expect(c.versions({})).toMatchObject({
    code: "compacted",
    detail: expect.stringContaining("kvorum keyspaces set default --history"),
  });
});

it("a listing that cannot pass its keys in time names the other order, which makes progress", () => {
  const c = new Cluster();
  // A slice passes three of these versions, and its request takes virtual time.
  for (let i = 0; i < 24; i++) c.set("a", "x".repeat(700_000));
  const intent = { range: { start: bytes("a"), end: bytes("b") }, by: "ada", timeoutMs: 2 };
  expect(c.versions(intent)).toMatchObject({
    code: "request_too_large",
    detail: expect.stringContaining("order=key"),
  });
  expect(c.versions({ ...intent, order: "key" })).toMatchObject({ versions: [], rest: expect.anything() });
});

it("a listing of few versions that runs out of time is not too large, so the caller retries", () => {
  // The shards are read in three rounds, and some timeouts end in the last.
  const c = new Cluster("hash", 24);
  c.set("a", "1");
  const timeoutsMs = Array.from({ length: 48 }, (_, at) => (at + 1) / 4);
  const outcomes = [...timeoutsMs, 100].map((timeoutMs) => {
    const outcome = c.versions({ timeoutMs });
    return outcome.kind === "failed" ? outcome.code : outcome.kind;
  });
  expect(new Set(outcomes)).toEqual(new Set(["unavailable", "timeout", "versions"]));
});

it("R43: a time before a recovery is compacted, and history continues after it", () => {
  const c = new RecoverableCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "hash" });
  c.until("the version", () => c.any.clusterVersion() >= 6);
  c.setHistory(hourMs);
  c.put("a", "1");
  c.run(1_000);
  const at = c.clock.wallMicros();
  expect(textOf(readAt(c, c.any.router, "a", at))).toBe("1");
  for (const name of ["n1", "n2", "n3"]) c.stop(name);
  c.recover(c.plan("n1"), "n1");
  c.start("n1");
  c.until("a write", () => c.put("a", "2", c.node("n1")).kind === "put");
  const rejected = readAt(c, c.any.router, "a", at);
  expect(textOf(rejected)).toBe("compacted");
  c.run(1_000);
  const written = c.put("a", "3");
  const after = written.kind === "put" ? written.revision : 0;
  const earliest = rejected.kind === "failed" ? (rejected.earliestMicros ?? 0) : 0;
  const values = [earliest, after - 1, after].map((micros) => textOf(readAt(c, c.any.router, "a", micros)));
  expect(values).toEqual(["1", "2", "3"]);
});
