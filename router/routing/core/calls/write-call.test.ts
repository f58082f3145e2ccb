import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Outcome, PlainOperation, WriteResult } from "#proto";
import { seededRandom } from "#runtime";
import { executeOps, type OpOutcome } from "../../ops.ts";
import {
  commandOf,
  Fixture,
  respondToWrite,
  type SentCall,
  shard,
  shardOf,
  table,
} from "../../testing/fixture.ts";

const put: PlainOperation = { kind: "put", value: Buffer.from("v"), contentType: "text/plain" };
const key = Buffer.from("k");

function write(fixture: Fixture, timeoutMs = 5_000, operation: PlainOperation = put): OpOutcome[] {
  const outcomes: OpOutcome[] = [];
  executeOps(fixture.router, { keyspace: "default", ops: [{ ...operation, key }], timeoutMs }, (o) =>
    outcomes.push(o),
  );
  return outcomes;
}

function failure(outcomes: OpOutcome[]): { code: string; outcome: Outcome | undefined } | undefined {
  expect(outcomes.length).toBeLessThan(2);
  const outcome = outcomes[0];
  return outcome?.kind === "failed" ? { code: outcome.code, outcome: outcome.outcome } : undefined;
}

function nodes(calls: readonly SentCall[]): number[] {
  return calls.map((call) => call.node);
}

describe("a write", () => {
  it("goes to the leader with session, sequence and deadline, and its response is the outcome", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    expect(nodes(fixture.writes)).toEqual([2]);
    const { attempt, version, keyspace: id } = commandOf(fixture.writes[0]!);
    expect(attempt).toMatchObject({ sequence: 1, lowestUnanswered: 1 });
    expect(attempt.session).toMatch(/^[0-9a-f]{16}$/);
    expect(attempt.deadlineMicros).toBe(fixture.clock.wallMicros() + 5_000_000);
    expect({ version, id }).toEqual({ version: 1, id: 1 });
    respondToWrite(fixture.writes[0], { kind: "put", revision: 42 });
    expect(outcomes).toEqual([
      { kind: "put", revision: 42, shard: 7, servedBy: 2, attempts: 1, replayed: false },
    ]);
    fixture.clock.advance(10_000);
    expect(fixture.writes).toHaveLength(1);
    expect(fixture.router.inFlight).toBe(0);
    expect(fixture.clock.pending).toBe(0);
  });

  it("R23: the lowest unanswered number covers all writes in flight", () => {
    const fixture = new Fixture();
    for (let i = 0; i < 3; i++) write(fixture);
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    write(fixture);
    respondToWrite(fixture.writes[0], { kind: "put", revision: 1 });
    write(fixture);
    const seen = fixture.writes.map((call) => commandOf(call).attempt);
    expect(seen.map((a) => [a.sequence, a.lowestUnanswered])).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
      [4, 1],
      [5, 3],
    ]);
  });

  it("R23: each shard has its own session; a rerouted write keeps its original one", () => {
    const halves = [shard(7, 0, 128), shard(8, 128, 256)];
    const fixture = new Fixture(halves.map((half) => ({ shard: half, leader: 2 })));
    const keys = Array.from({ length: 40 }, (_, i) => Buffer.from(`k${i}`));
    for (const each of keys)
      executeOps(
        fixture.router,
        { keyspace: "default", ops: [{ ...put, key: each }], timeoutMs: 5_000 },
        () => {},
      );
    const attempts = () =>
      fixture.writes.map((call) => ({ shard: shardOf(call), ...commandOf(call).attempt }));
    const [first, ...others] = [7, 8].map((id) => attempts().filter((attempt) => attempt.shard === id));
    expect(new Set(first?.map(({ session }) => session)).size).toBe(1);
    expect(new Set(attempts().map(({ session }) => session)).size).toBe(2);
    for (const of of [first, ...others])
      expect(of?.map(({ sequence }) => sequence)).toEqual(of?.map((_, i) => i + 1));
    // One shard's writes are all answered. Its low watermark advances although the other's are stuck.
    for (const call of [...fixture.writes])
      if (shardOf(call) === 8) respondToWrite(call, { kind: "put", revision: 1 });
    const epoch = { version: 2, confVersion: 1 };
    const merged = [shard(8, 0, 256, { epoch })];
    respondToWrite(
      fixture.writes.find((call) => shardOf(call) === 7),
      { kind: "epoch_mismatch", current: merged },
    );
    expect(attempts().at(-1)).toMatchObject({ ...first?.[0], shard: 8 });
    write(fixture);
    const count = others[0]?.length ?? 0;
    expect(attempts().at(-1)).toMatchObject({ sequence: count + 1, lowestUnanswered: count + 1 });
  });

  it("R23: the deadline is based on the shard's clock if that is known to be ahead", () => {
    const fixture = new Fixture();
    const aheadMicros = fixture.clock.wallMicros() + 60_000_000;
    write(fixture);
    respondToWrite(fixture.writes[0], { kind: "put", revision: 1 }, aheadMicros);
    write(fixture, 1_000);
    expect(commandOf(fixture.writes[1]!).attempt.deadlineMicros).toBe(aheadMicros + 1_000_000);
  });

  it("a failed condition is a result, not a failure", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 5_000, { ...put, condition: { noneMatch: "any" } });
    respondToWrite(fixture.writes[0], { kind: "rejected", reason: "precondition_failed", revision: 9 });
    expect(outcomes).toMatchObject([{ kind: "rejected", reason: "precondition_failed", revision: 9 }]);
  });
});

describe("leader changes", () => {
  it("a hint is followed at once", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    respondToWrite(fixture.writes[0], { kind: "not_leader", leader: 3 });
    expect(nodes(fixture.writes)).toEqual([2, 3]);
    expect(fixture.clock.nowMs()).toBe(0);
    expect(commandOf(fixture.writes[1]!)).toEqual(commandOf(fixture.writes[0]!));
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    expect(outcomes).toMatchObject([{ kind: "put", attempts: 2, servedBy: 3 }]);
    write(fixture);
    expect(fixture.writes.at(-1)?.node).toBe(3);
  });

  it("two replicas that name each other cause no busy loop", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 2_000);
    fixture.rpc.onCall = (call) =>
      fixture.clock.soon(() => respondToWrite(call, { kind: "not_leader", leader: call.node === 2 ? 3 : 2 }));
    respondToWrite(fixture.writes[0], { kind: "not_leader", leader: 3 });
    fixture.clock.advance(3_000);
    expect(fixture.writes.length).toBeLessThan(30);
    expect(failure(outcomes)).toEqual({ code: "unavailable", outcome: "not_applied" });
  });

  it("an unreachable leader: the others are probed within milliseconds, by one write for all", () => {
    const fixture = new Fixture();
    const all = Array.from({ length: 50 }, () => write(fixture));
    expect(fixture.writes).toHaveLength(50);
    for (const call of [...fixture.writes]) call.fail("unreachable", true);
    fixture.clock.advance(100);
    // One probe at a time, not fifty at once.
    expect(fixture.writes.length).toBeLessThan(56);
    const scout = fixture.writes[50];
    expect(scout?.node).not.toBe(2);
    respondToWrite(scout, { kind: "not_leader", leader: 3 });
    // The probe's result wakes the other writes.
    const toNew = fixture.writes.slice(50).filter((call) => call.node === 3 && !call.answered);
    expect(toNew.length).toBeGreaterThanOrEqual(49);
    for (const call of toNew) respondToWrite(call, { kind: "put", revision: 5 });
    expect(all.flat().filter((outcome) => outcome.kind === "put")).toHaveLength(50);
  });

  it("learning of a new leader resends the writes that wait for the old one", () => {
    const fixture = new Fixture();
    write(fixture);
    fixture.clock.advance(30);
    fixture.cache.setLeader(7, 1);
    expect(nodes(fixture.writes)).toEqual([2, 1]);
    fixture.cache.setLeader(7, 1);
    expect(fixture.writes).toHaveLength(2);
  });

  it("an unresponsive leader: another replica is probed within half a second; the first response wins", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    fixture.clock.advance(500);
    expect(fixture.writes.length).toBeGreaterThan(1);
    expect(fixture.writes[1]?.node).not.toBe(2);
    respondToWrite(fixture.writes[0], { kind: "put", revision: 8 });
    expect(outcomes).toMatchObject([{ kind: "put", revision: 8, servedBy: 2 }]);
  });

  it("R42: a leader that still sends packets is slow, not down: no probes, and few resends", () => {
    const fixture = new Fixture();
    for (let i = 0; i < 400; i++) write(fixture, 10_000);
    for (let ms = 0; ms < 9_000; ms += 100) {
      fixture.rpc.lastSeenAtMs.set(2, fixture.clock.nowMs());
      fixture.clock.advance(100);
    }
    expect(new Set(nodes(fixture.writes))).toEqual(new Set([2]));
    expect(fixture.writes.length).toBeLessThan(501);
    expect(fixture.writes.length).toBeGreaterThan(400);
  });

  it("a lost request is resent, with backoff, to a leader that all replicas name", () => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => {
      if (call.node !== 2) fixture.clock.soon(() => respondToWrite(call, { kind: "not_leader", leader: 2 }));
    };
    const outcomes = write(fixture, 10_000);
    fixture.clock.advance(6_000);
    const toLeader = fixture.writes.filter((call) => call.node === 2);
    expect(toLeader.length).toBeGreaterThan(1);
    expect(toLeader.length).toBeLessThan(6);
    expect(fixture.writes.length).toBeLessThan(60);
    respondToWrite(toLeader.at(-1), { kind: "put", revision: 3 });
    expect(outcomes).toMatchObject([{ kind: "put" }]);
  });

  it("the local replica is probed first if no leader is known", () => {
    const fixture = new Fixture([{ shard: shard(7, 0, 256) }], { self: 3 });
    write(fixture);
    expect(nodes(fixture.writes)).toEqual([3]);
  });
});

describe("shard changes", () => {
  it("updates the route from a rejection and proposes to the child immediately", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    const epoch = { version: 2, confVersion: 1 };
    const current = [shard(7, 0, 1, { epoch }), shard(9, 1, 256, { epoch })];
    respondToWrite(fixture.writes[0], { kind: "epoch_mismatch", current });
    const second = commandOf(fixture.writes[1]!);
    expect(second.version).toBe(2);
    expect(second.attempt.sequence).toBe(1);
    expect(second.attempt.deadlineMicros).toBe(commandOf(fixture.writes[0]!).attempt.deadlineMicros);
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    expect(outcomes).toMatchObject([{ kind: "put", shard: 9 }]);
  });

  it("a write whose response was lost goes to the successor shard, even on the same leader node", () => {
    const fixture = new Fixture();
    write(fixture);
    const epoch = { version: 2, confVersion: 1 };
    fixture.cache.heal([shard(9, 0, 256, { epoch })]);
    fixture.cache.setLeader(9, 2);
    fixture.rpc.lastSeenAtMs.set(2, 10);
    fixture.clock.advance(500);
    expect(fixture.writes.map(shardOf)).toEqual([7, 9]);
    expect(commandOf(fixture.writes[1]!).attempt).toEqual(commandOf(fixture.writes[0]!).attempt);
  });

  it("a replica with an older epoch is retried after a pause", () => {
    const fixture = new Fixture();
    write(fixture);
    respondToWrite(fixture.writes[0], { kind: "epoch_mismatch", current: [shard(7, 0, 256)] });
    expect(fixture.writes).toHaveLength(1);
    fixture.clock.advance(100);
    expect(fixture.writes).toHaveLength(2);
  });

  it("a missing replica triggers a route fetch", () => {
    const fixture = new Fixture();
    write(fixture);
    respondToWrite(fixture.writes[0], { kind: "no_replica" });
    expect(fixture.cache.stats.fetches).toBe(1);
    const replicas = [4, 5, 6].map((node) => ({ replicaId: node, nodeId: node, role: "voter" as const }));
    const moved = shard(7, 0, 256, { epoch: { version: 1, confVersion: 9 }, replicas });
    fixture.cache.applyTable(table(2, [{ shard: moved, leader: 5 }]));
    fixture.clock.advance(100);
    expect(fixture.writes[1]?.node).toBe(5);
  });

  it("without any route to the key it waits for one, then fails as not applied", () => {
    const fixture = new Fixture([]);
    fixture.cache.applyTable(table(1, []));
    const outcomes = write(fixture, 1_000);
    fixture.clock.advance(1_100);
    expect(failure(outcomes)).toEqual({ code: "unavailable", outcome: "not_applied" });
    expect(fixture.writes).toHaveLength(0);
  });
});

describe("the shard's clock (R23)", () => {
  it("a write with a rejected deadline is retried with a new one on the shard's clock, same sequence", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    const clockMicros = fixture.clock.wallMicros() + 9_000_000;
    fixture.clock.advance(100);
    respondToWrite(fixture.writes[0], { kind: "deadline" }, clockMicros);
    const [first, second] = fixture.writes.map((call) => commandOf(call).attempt);
    expect(second?.deadlineMicros).toBe(clockMicros + 4_900_000);
    expect(second?.sequence).toBe(first?.sequence);
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    expect(outcomes).toMatchObject([{ kind: "put" }]);
  });

  it("R23: attempts that can still be applied never differ in their deadline", () => {
    const fixture = new Fixture();
    write(fixture);
    fixture.clock.advance(450);
    respondToWrite(fixture.writes[1], { kind: "not_leader", leader: 3 });
    fixture.clock.advance(2_000);
    const epoch = { version: 2, confVersion: 1 };
    respondToWrite(fixture.writes.at(-1), { kind: "epoch_mismatch", current: [shard(7, 0, 256, { epoch })] });
    fixture.clock.advance(2_000);
    expect(fixture.writes.length).toBeGreaterThan(3);
    expect(new Set(fixture.writes.map((call) => commandOf(call).attempt.deadlineMicros)).size).toBe(1);
  });

  it("R24: a rejected deadline makes the lost attempts that carried it not_applied", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 1_000);
    const { deadlineMicros } = commandOf(fixture.writes[0]!).attempt;
    fixture.writes[0]?.fail("unreachable", true);
    fixture.clock.advance(100);
    respondToWrite(fixture.writes[1], { kind: "deadline" }, deadlineMicros + 1_000_000);
    fixture.rpc.onCall = (call) => call.fail("unreachable", false);
    fixture.writes.at(-1)?.fail("unreachable", false);
    fixture.clock.advance(1_000);
    expect(failure(outcomes)).toEqual({ code: "unavailable", outcome: "not_applied" });
  });

  it("R23, R24: a clock 10 min past the deadline fails an ambiguous write, whose record may be gone", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    const { deadlineMicros } = commandOf(fixture.writes[0]!).attempt;
    fixture.writes[0]?.fail("unreachable", true);
    fixture.clock.advance(100);
    const sent = fixture.writes.length;
    respondToWrite(fixture.writes[1], { kind: "deadline" }, deadlineMicros + 600_000_000);
    fixture.clock.advance(10_000);
    expect(fixture.writes).toHaveLength(sent);
    expect(failure(outcomes)).toEqual({ code: "timeout", outcome: "unknown" });
  });

  it("R23: with no other attempt, a write whose deadline is 10 min past is proposed again", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture);
    const { deadlineMicros } = commandOf(fixture.writes[0]!).attempt;
    respondToWrite(fixture.writes[0], { kind: "deadline" }, deadlineMicros + 600_000_000);
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    expect(outcomes).toMatchObject([{ kind: "put", revision: 1 }]);
  });
});

describe("an overloaded leader", () => {
  it("is retried slowly for as long as the caller waits (R42)", () => {
    const fixture = new Fixture();
    let refusals = 20;
    fixture.rpc.onCall = (call) =>
      fixture.clock.soon(() => {
        const isBusy = refusals-- > 0;
        respondToWrite(call, isBusy ? { kind: "too_busy", detail: "" } : { kind: "put", revision: 1 });
      });
    const outcomes = write(fixture, 30_000);
    fixture.clock.advance(2_000);
    expect(fixture.writes.length).toBeLessThan(17);
    fixture.clock.advance(10_000);
    expect(outcomes).toMatchObject([{ kind: "put", attempts: 21 }]);
  });

  it("is named in the failure, by the mechanism of its last rejection", () => {
    const fixture = new Fixture();
    const rejection = { kind: "too_busy", detail: "", rejectedBy: "proposed_writes" } as const;
    fixture.rpc.onCall = (call) =>
      fixture.clock.soon(() =>
        fixture.writes.length === 1 ? call.fail("too_busy", false) : respondToWrite(call, rejection),
      );
    const outcomes = write(fixture, 2_000);
    fixture.clock.advance(2_100);
    expect(outcomes).toMatchObject([{ code: "too_busy", rejectedBy: "proposed_writes" }]);
  });

  it("a full send queue is retried most often by the call with the least time left", () => {
    const looks = (timeoutMs: number): number => {
      const fixture = new Fixture();
      fixture.rpc.onCall = (call) => fixture.clock.soon(() => call.fail("too_busy", false));
      write(fixture, timeoutMs);
      fixture.clock.advance(500);
      return fixture.writes.length;
    };
    expect(looks(60_000)).toBeLessThan(3);
    expect(looks(1_000)).toBeGreaterThan(15);
  });
});

describe("outcomes (R24)", () => {
  it("R24: a lost attempt keeps the outcome unknown, whatever is rejected later", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 2_000);
    fixture.writes[0]?.fail("unreachable", true);
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => respondToWrite(call, { kind: "not_leader" }));
    fixture.clock.advance(2_100);
    expect(fixture.writes.length).toBeGreaterThan(3);
    expect(failure(outcomes)).toEqual({ code: "timeout", outcome: "unknown" });
  });

  it.each<{ name: string; result: WriteResult; code: string; outcome: Outcome }>([
    {
      name: "no leader anywhere",
      result: { kind: "not_leader" },
      code: "unavailable",
      outcome: "not_applied",
    },
    { name: "no replica", result: { kind: "no_replica" }, code: "unavailable", outcome: "not_applied" },
    {
      name: "no node may propose",
      result: { kind: "not_now", detail: "draining" },
      code: "unavailable",
      outcome: "not_applied",
    },
    { name: "dropped each time", result: { kind: "dropped" }, code: "unavailable", outcome: "not_applied" },
    {
      name: "too busy each time",
      result: { kind: "too_busy", detail: "full" },
      code: "too_busy",
      outcome: "not_applied",
    },
    { name: "disk full", result: { kind: "storage_full" }, code: "storage_full", outcome: "not_applied" },
    {
      name: "a bad command",
      result: { kind: "bad_command", detail: "no" },
      code: "bad_request",
      outcome: "not_applied",
    },
    { name: "leadership lost", result: { kind: "unknown" }, code: "timeout", outcome: "unknown" },
  ])("$name: $code, $outcome", ({ result, code, outcome }) => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => respondToWrite(call, result));
    const outcomes = write(fixture, 2_000);
    fixture.clock.advance(2_100);
    expect(failure(outcomes)).toEqual({ code, outcome });
    expect(fixture.writes.length).toBeLessThan(40);
    expect(fixture.router.inFlight).toBe(0);
  });

  it.each([
    { reason: "disconnected", sent: false, code: "unavailable", outcome: "not_applied" },
    { reason: "disconnected", sent: true, code: "timeout", outcome: "unknown" },
    { reason: "too_busy", sent: false, code: "too_busy", outcome: "not_applied" },
    { reason: "unreachable", sent: true, code: "timeout", outcome: "unknown" },
  ] as const)("$reason, sent: $sent: $code, $outcome", ({ reason, sent, code, outcome }) => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => call.fail(reason, sent));
    const outcomes = write(fixture, 2_000);
    fixture.clock.advance(2_100);
    expect(failure(outcomes)).toEqual({ code, outcome });
  });

  it("no last-moment retry turns not_applied into unknown", () => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) =>
      void fixture.clock.after(45, () => respondToWrite(call, { kind: "not_leader" }));
    const outcomes = write(fixture, 2_000);
    fixture.clock.advance(2_100);
    expect(failure(outcomes)).toEqual({ code: "unavailable", outcome: "not_applied" });
  });

  it("no response by the deadline is a timeout, and a late response is ignored", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 1_000);
    fixture.clock.advance(1_100);
    expect(failure(outcomes)).toEqual({ code: "timeout", outcome: "unknown" });
    const late = fixture.writes.find((call) => !call.answered);
    if (late !== undefined) respondToWrite(late, { kind: "put", revision: 1 });
    expect(outcomes).toHaveLength(1);
  });

  it("a malformed response counts as a lost attempt", () => {
    const fixture = new Fixture();
    const outcomes = write(fixture, 500);
    fixture.writes[0]?.reply(Uint8Array.of(0xc1));
    fixture.clock.advance(600);
    expect(fixture.router.stats.malformed).toBe(1);
    expect(failure(outcomes)).toEqual({ code: "timeout", outcome: "unknown" });
  });

  it("closing fails writes in flight with the outcome known so far", () => {
    const fixture = new Fixture();
    const sent = write(fixture);
    const scouting = new Fixture([{ shard: shard(7, 0, 256) }]);
    scouting.rpc.onCall = (call) => call.fail("disconnected", false);
    const unsent = write(scouting);
    for (const each of [fixture, scouting]) each.router.close();
    expect(failure(sent)).toEqual({ code: "timeout", outcome: "unknown" });
    expect(failure(unsent)).toEqual({ code: "unavailable", outcome: "not_applied" });
    expect(failure(write(fixture))).toEqual({ code: "unavailable", outcome: "not_applied" });
  });

  it("R24: under any mix of rejections, losses and false leader hints, not_applied is always true", async () => {
    const kinds = fc.constantFrom(
      "not_leader",
      "hint",
      "silent",
      "lost",
      "dropped",
      "unknown",
      "busy",
      "unsent",
      "apply_late",
      "put",
    );
    await fc.assert(
      fc.property(fc.array(kinds, { minLength: 1, maxLength: 30 }), fc.nat(), (script, seed) => {
        const fixture = new Fixture();
        const random = seededRandom(seed);
        // Whether some attempt was, or may be, applied.
        let doubtful = false;
        let at = 0;
        fixture.rpc.onCall = (call) => {
          if (call.method !== 1) return;
          const kind = script[at++ % script.length];
          const later = (run: () => void) => void fixture.clock.after(random.below(400), run);
          switch (kind) {
            case "not_leader":
              return later(() => respondToWrite(call, { kind: "not_leader" }));
            case "hint":
              return later(() => respondToWrite(call, { kind: "not_leader", leader: 1 + random.below(3) }));
            case "dropped":
              return later(() => respondToWrite(call, { kind: "dropped" }));
            case "busy":
              return later(() => respondToWrite(call, { kind: "too_busy", detail: "" }));
            case "unsent":
              return void fixture.clock.soon(() => call.fail("disconnected", false));
            case "put":
              doubtful = true;
              return later(() => respondToWrite(call, { kind: "put", revision: 1 }));
            case "unknown":
              doubtful = true;
              return later(() => respondToWrite(call, { kind: "unknown" }));
            case "lost":
              doubtful = true;
              return later(() => call.fail("unreachable", true));
            default:
              doubtful = true;
          }
        };
        const outcomes = write(fixture, 2_000);
        fixture.clock.advance(2_500);
        expect(outcomes).toHaveLength(1);
        const [outcome] = outcomes;
        if (outcome?.kind === "failed") {
          const open = fixture.writes.some((call) => call.atMs > 1_500);
          if (doubtful) expect(outcome.outcome).toBe("unknown");
          else if (!open) expect(outcome.outcome).toBe("not_applied");
          expect(outcome.code === "timeout").toBe(outcome.outcome === "unknown");
        } else expect(doubtful).toBe(true);
        fixture.clock.advance(10_000);
        expect(fixture.router.inFlight).toBe(0);
      }),
      { numRuns: 300 },
    );
  });
});

describe("limits", () => {
  it("too many requests, or too many bytes, are rejected as not_applied until capacity frees up", () => {
    const fixture = new Fixture(undefined, { limits: { requests: 2, bytes: 10_000 } });
    const first = write(fixture);
    write(fixture);
    expect(failure(write(fixture))).toEqual({ code: "too_busy", outcome: "not_applied" });
    respondToWrite(fixture.writes[0], { kind: "put", revision: 1 });
    expect(first).toHaveLength(1);
    const large: PlainOperation = { ...put, value: Buffer.alloc(9_500) };
    expect(failure(write(fixture, 5_000, large))).toEqual({ code: "too_busy", outcome: "not_applied" });
    respondToWrite(fixture.writes[1], { kind: "put", revision: 1 });
    // With nothing else in flight, a request may exceed the byte limit.
    expect(write(fixture, 5_000, large)).toHaveLength(0);
    expect(fixture.router.inFlightBytes).toBeGreaterThan(9_500);
  });
});

describe("keyspaces", () => {
  it("until the default one exists: unavailable, not applied", () => {
    const fixture = new Fixture([]);
    expect(failure(write(fixture))).toEqual({ code: "unavailable", outcome: "not_applied" });
    fixture.cache.applyTable(table(1, [], { keyspaces: [] }));
    expect(failure(write(fixture))).toEqual({ code: "unavailable", outcome: "not_applied" });
  });
});
