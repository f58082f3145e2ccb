import { describe, expect, it } from "vitest";
import type { StoredValue } from "#proto";
import { Fixture, readOf, respondToRead, shard } from "../../testing/fixture.ts";
import type { ReadOutcome } from "../outcome.ts";
import type { ReadSpec } from "./replica-read-call.ts";

const key = Buffer.from("k");
const stored: StoredValue = { revision: 3, contentType: "text/plain", value: Uint8Array.of(118) };
const linearizable: ReadSpec = { consistency: "linearizable" };

function read(fixture: Fixture, spec: ReadSpec = linearizable, timeoutMs = 5_000): ReadOutcome[] {
  const outcomes: ReadOutcome[] = [];
  fixture.router.read({ keyspace: "default", key, timeoutMs, ...spec }, (o) => outcomes.push(o));
  return outcomes;
}

it("the timing of a call is visible only within its callback, even if that ends another call", () => {
  const fixture = new Fixture([{ shard: shard(7, 0, 256), leader: 2 }]);
  const { router, clock } = fixture;
  const starts: (number | undefined)[] = [];
  const note = (): void => void starts.push(router.endedCall()?.startMs);
  const intent = { keyspace: "default", key, timeoutMs: 5_000, ...linearizable };
  const firstMs = clock.nowMs();
  router.read(intent, () => {
    respondToRead(fixture.reads[1], { kind: "found", stored });
    note();
  });
  clock.advance(10);
  router.read(intent, note);
  respondToRead(fixture.reads[0], { kind: "found", stored });
  note();
  expect(starts).toEqual([firstMs + 10, firstMs, undefined]);
});

describe("replica choice", () => {
  const led = { shard: shard(7, 0, 256), leader: 2 };
  it.each<{ name: string; self?: number; spec: ReadSpec; want: number }>([
    { name: "linearizable: the local replica (R18)", self: 3, spec: linearizable, want: 3 },
    { name: "linearizable without a local replica: the leader", spec: linearizable, want: 2 },
    {
      name: "leader: the leader, despite a local replica",
      self: 3,
      spec: { consistency: "leader" },
      want: 2,
    },
    { name: "stale: the local replica", self: 3, spec: { consistency: "stale" }, want: 3 },
  ])("$name", ({ self, spec, want }) => {
    const fixture = new Fixture([led], self === undefined ? {} : { self });
    const outcomes = read(fixture, spec);
    expect(fixture.reads.map((call) => call.node)).toEqual([want]);
    respondToRead(fixture.reads[0], { kind: "found", stored });
    expect(outcomes).toMatchObject([{ kind: "found", stored, shard: 7, servedBy: want, attempts: 1 }]);
  });

  it("stale: the nearest by round trip; the others are measured again after a while", () => {
    const fixture = new Fixture();
    const latencyMs: Record<number, number> = { 1: 30, 2: 20, 3: 2 };
    fixture.rpc.onCall = (call) =>
      void fixture.clock.after(latencyMs[call.node] ?? 0, () =>
        respondToRead(call, { kind: "absent", stalenessMs: 1 }),
      );
    for (let i = 0; i < 20; i++) {
      read(fixture, { consistency: "stale" });
      fixture.clock.advance(100);
    }
    expect(fixture.reads.slice(3).map((call) => call.node)).toEqual(Array(17).fill(3));
    fixture.clock.advance(11_000);
    read(fixture, { consistency: "stale" });
    read(fixture, { consistency: "stale" });
    expect(fixture.clock.pending).toBeGreaterThan(0);
  });

  it("learners serve stale reads only", () => {
    const replicas = [{ replicaId: 9, nodeId: 9, role: "learner" as const }];
    const fixture = new Fixture([{ shard: shard(7, 0, 256, { replicas }) }]);
    read(fixture);
    expect(fixture.reads).toHaveLength(0);
    read(fixture, { consistency: "stale" });
    expect(fixture.reads.map((call) => call.node)).toEqual([9]);
  });
});

describe("stale reads", () => {
  it("carry their bounds, and report an upper bound on staleness", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture, { consistency: "stale", maxStalenessMs: 500, minRevision: 7 });
    expect(readOf(fixture.reads[0]!)).toMatchObject({
      consistency: "stale",
      maxStalenessMs: 500,
      minRevision: 7,
    });
    respondToRead(fixture.reads[0], { kind: "absent", stalenessMs: 120 });
    expect(outcomes).toMatchObject([{ kind: "absent", stalenessMs: 120 }]);
  });

  it("one that no replica can serve is served as linearizable, staleness 0", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture, { consistency: "stale", minRevision: 7 });
    respondToRead(fixture.reads[0], { kind: "too_stale" });
    const second = readOf(fixture.reads[1]!);
    expect(second).toMatchObject({ consistency: "linearizable" });
    expect(second.minRevision).toBe(0);
    respondToRead(fixture.reads[1], { kind: "found", stored });
    expect(outcomes).toMatchObject([{ kind: "found", stalenessMs: 0 }]);
  });
});

describe("replicas that do not serve", () => {
  it("an unresponsive one is hedged within half a second; the first response wins", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture);
    fixture.clock.advance(500);
    expect(fixture.reads).toHaveLength(2);
    expect(fixture.reads[1]?.node).not.toBe(fixture.reads[0]?.node);
    respondToRead(fixture.reads[1], { kind: "found", stored });
    // The unresponsive replica is avoided until it sends something.
    read(fixture);
    expect(fixture.reads[2]?.node).not.toBe(2);
    respondToRead(fixture.reads[0], { kind: "absent" });
    read(fixture);
    expect(fixture.reads[3]?.node).toBe(2);
    expect(outcomes).toMatchObject([{ kind: "found" }]);
  });

  it("hedges are bounded when all replicas are slow, so load does not double", () => {
    const fixture = new Fixture();
    // Every node keeps sending packets, so none becomes suspect.
    const chatter = (): void => {
      for (const node of [1, 2, 3]) {
        fixture.clock.after(node, () => read(fixture, { consistency: "stale" }));
      }
      fixture.clock.after(50, chatter);
    };
    fixture.rpc.onCall = (call) => {
      if (readOf(call).consistency === "stale")
        fixture.clock.soon(() => respondToRead(call, { kind: "absent", stalenessMs: 0 }));
    };
    chatter();
    for (let i = 0; i < 1_000; i++) read(fixture, linearizable, 2_000);
    fixture.clock.advance(2_100);
    expect(fixture.router.stats.hedges).toBeLessThan(1_300);
  });

  it("an unreachable one is skipped at once", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture);
    fixture.reads[0]?.fail("unreachable", true);
    expect(fixture.clock.nowMs()).toBe(0);
    respondToRead(fixture.reads[1], { kind: "absent" });
    expect(outcomes).toMatchObject([{ kind: "absent", attempts: 2 }]);
  });

  it("a new epoch corrects the route and the read continues", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture);
    const epoch = { version: 2, confVersion: 1 };
    const current = [shard(7, 0, 1, { epoch }), shard(9, 1, 256, { epoch })];
    respondToRead(fixture.reads[0], { kind: "epoch_mismatch", current });
    expect(readOf(fixture.reads[1]!)).toMatchObject({ shard: 9, version: 2 });
    respondToRead(fixture.reads[1], { kind: "absent" });
    expect(outcomes).toMatchObject([{ kind: "absent", shard: 9 }]);
  });

  it.each([
    { name: "no leader anywhere", result: { kind: "not_leader" } as const, code: "unavailable" },
    { name: "no replica", result: { kind: "no_replica" } as const, code: "unavailable" },
    { name: "too busy", result: { kind: "too_busy", detail: "full" } as const, code: "too_busy" },
    { name: "no quorum", result: { kind: "timeout" } as const, code: "timeout" },
  ])("$name: $code, in bounded attempts", ({ result, code }) => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => respondToRead(call, result));
    const outcomes = read(fixture, linearizable, 2_000);
    fixture.clock.advance(2_100);
    expect(outcomes).toMatchObject([{ kind: "failed", code }]);
    expect(fixture.reads.length).toBeLessThan(80);
    expect(fixture.router.inFlight).toBe(0);
  });

  it.each([
    ["read_throttle", { rejectedBy: "read_throttle" }],
    ["replica", {}],
  ] as const)("too_busy names the replica's mechanism, if that has named one: %s", (rejectedBy, named) => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) =>
      fixture.clock.soon(() => respondToRead(call, { kind: "too_busy", detail: "", ...named }));
    const outcomes = read(fixture, linearizable, 2_000);
    fixture.clock.advance(2_100);
    expect(outcomes).toMatchObject([{ code: "too_busy", rejectedBy }]);
  });

  it("with no response at all, the read times out at the deadline and not before", () => {
    const fixture = new Fixture();
    const outcomes = read(fixture, linearizable, 1_000);
    fixture.clock.advance(990);
    expect(outcomes).toHaveLength(0);
    fixture.clock.advance(20);
    expect(outcomes).toMatchObject([{ kind: "failed", code: "timeout" }]);
  });
});
