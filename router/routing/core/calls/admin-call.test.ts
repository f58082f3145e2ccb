import { describe, expect, it } from "vitest";
import {
  type AdminRequest,
  type AdminResponse,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
} from "#proto";
import { Fixture, type SentCall } from "../../testing/fixture.ts";
import type { AdminOutcome } from "./admin-call.ts";

const request = { operation: "nodes.list", parameters: { limit: 5 } };

function send(fixture: Fixture, timeoutMs = 5_000, requested: AdminRequest = request): AdminOutcome[] {
  const outcomes: AdminOutcome[] = [];
  fixture.router.admin(requested, timeoutMs, (outcome) => outcomes.push(outcome));
  return outcomes;
}

function answer(call: SentCall | undefined, response: AdminResponse): void {
  call?.reply(adminResponseCodec.encode(response));
}

describe("requests to placement", () => {
  it("go to its leader", () => {
    const fixture = new Fixture();
    const outcomes = send(fixture);
    const [call] = fixture.rpc.of(adminMethod);
    expect(call?.node).toBe(1);
    expect(adminRequestCodec.decode(call!.body)).toEqual(request);
    answer(call, { kind: "ok", status: 200, body: { items: [] } });
    expect(outcomes).toEqual([{ kind: "ok", status: 200, body: { items: [] }, servedBy: 1 }]);
  });

  it("follow a hint at once, and remember it", () => {
    const fixture = new Fixture();
    send(fixture);
    answer(fixture.rpc.of(adminMethod)[0], { kind: "not_leader", leader: 3 });
    expect(fixture.rpc.of(adminMethod)[1]?.node).toBe(3);
    answer(fixture.rpc.of(adminMethod)[1], { kind: "ok", status: 200, body: 1 });
    send(fixture);
    expect(fixture.rpc.of(adminMethod)[2]?.node).toBe(3);
  });

  it("skip unresponsive members until the deadline, then report why they failed", () => {
    const fixture = new Fixture();
    const outcomes = send(fixture);
    fixture.clock.advance(5_100);
    expect(new Set(fixture.rpc.of(adminMethod).map((call) => call.node)).size).toBeGreaterThan(1);
    expect(outcomes).toMatchObject([{ kind: "error", code: "timeout" }]);
  });

  it("fail as unavailable when there is no leader", () => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => answer(call, { kind: "not_leader" }));
    const outcomes = send(fixture, 2_000);
    fixture.clock.advance(2_600);
    expect(outcomes).toMatchObject([{ kind: "error", code: "unavailable" }]);
    expect(fixture.rpc.of(adminMethod).length).toBeLessThan(20);
    fixture.clock.advance(5_000);
    expect(fixture.clock.pending).toBe(0);
  });

  it("fail when the router closes", () => {
    const fixture = new Fixture();
    const outcomes = send(fixture);
    fixture.router.close();
    expect(outcomes).toMatchObject([{ kind: "error", code: "unavailable" }]);
  });
});

describe("mutations (R24)", () => {
  const change: AdminRequest = { operation: "shards.split", parameters: { id: 7 } };
  const keyOf = (call: SentCall | undefined) =>
    adminRequestCodec.decode(call!.body).parameters["idempotency_key"];

  it("are retried with the same idempotency key, which differs between requests", () => {
    const fixture = new Fixture();
    const outcomes = send(fixture, 5_000, change);
    fixture.clock.advance(3_000);
    const calls = fixture.rpc.of(adminMethod);
    expect(calls.length).toBeGreaterThan(1);
    expect(keyOf(calls[0])).toMatch(/^router-[0-9a-f]{32}$/);
    expect(new Set(calls.map(keyOf)).size).toBe(1);
    answer(calls.at(-1), { kind: "ok", status: 202, body: { operation: "3" } });
    expect(outcomes).toMatchObject([{ kind: "ok", status: 202 }]);
    send(fixture, 5_000, change);
    expect(keyOf(fixture.rpc.of(adminMethod).at(-1))).not.toBe(keyOf(calls[0]));
  });

  it("keep the caller's key; read-only requests get none", () => {
    const fixture = new Fixture();
    send(fixture, 5_000, { operation: "rebalance", parameters: { idempotency_key: "mine" } });
    send(fixture, 5_000, { operation: "rebalance", parameters: { dry_run: true } });
    send(fixture, 5_000, { operation: "shards.why", parameters: { key: "k" } });
    send(fixture, 5_000, { operation: "nodes.canStop", parameters: { name: "n1" } });
    expect(fixture.rpc.of(adminMethod).map(keyOf)).toEqual(["mine", undefined, undefined, undefined]);
  });

  it("one that is in flight when the router closes has an unknown outcome, unlike one between attempts", () => {
    const fixture = new Fixture();
    const waiting = send(fixture, 5_000, change);
    answer(fixture.rpc.of(adminMethod).at(-1), { kind: "not_leader" });
    const inFlight = send(fixture, 5_000, change);
    fixture.router.close();
    expect(waiting).toMatchObject([{ code: "unavailable", outcome: "not_applied" }]);
    expect(inFlight).toMatchObject([{ code: "timeout", outcome: "unknown" }]);
  });

  it("a response that does not decode leaves the outcome unknown", () => {
    const fixture = new Fixture();
    const outcomes = send(fixture, 5_000, change);
    fixture.rpc.of(adminMethod).at(-1)?.reply(Uint8Array.of(0xc1));
    fixture.clock.advance(100);
    answer(fixture.rpc.of(adminMethod).at(-1), { kind: "error", code: "blocked", detail: "no" });
    expect(outcomes).toMatchObject([{ code: "blocked", outcome: "unknown" }]);
  });

  it("a rejection is not_applied; after a lost attempt the outcome is unknown", () => {
    const refusal: AdminResponse = { kind: "error", code: "blocked", detail: "no" };
    const fixture = new Fixture();
    const refused = send(fixture, 5_000, change);
    answer(fixture.rpc.of(adminMethod).at(-1), refusal);
    expect(refused).toMatchObject([{ code: "blocked", outcome: "not_applied" }]);
    const doubtful = send(fixture, 5_000, change);
    fixture.clock.advance(2_200);
    answer(fixture.rpc.of(adminMethod).at(-1), refusal);
    expect(doubtful).toMatchObject([{ code: "blocked", outcome: "unknown" }]);
  });

  it("an unavailable leader is retried, and its reason is reported at the deadline", () => {
    const fixture = new Fixture();
    const undecided: AdminResponse = { kind: "error", code: "unavailable", detail: "waiting for n3" };
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => answer(call, undecided));
    const outcomes = send(fixture, 2_000, change);
    fixture.clock.advance(2_600);
    expect(fixture.rpc.of(adminMethod).length).toBeGreaterThan(2);
    expect(outcomes).toMatchObject([{ code: "unavailable", detail: "waiting for n3", outcome: "unknown" }]);
  });

  it("a pending mutation is polled, and times out at the deadline", () => {
    const fixture = new Fixture();
    const pending: AdminResponse = { kind: "pending", detail: "2 of 8 shards are being created" };
    const outcomes = send(fixture, 5_000, change);
    answer(fixture.rpc.of(adminMethod).at(-1), pending);
    fixture.clock.advance(100);
    answer(fixture.rpc.of(adminMethod).at(-1), { kind: "ok", status: 201, body: 1 });
    expect(new Set(fixture.rpc.of(adminMethod).map(keyOf)).size).toBe(1);
    expect(outcomes).toMatchObject([{ kind: "ok", status: 201 }]);
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => answer(call, pending));
    const late = send(fixture, 2_000, change);
    fixture.clock.advance(2_600);
    expect(late).toMatchObject([{ code: "timeout", detail: pending.detail, outcome: "unknown" }]);
  });

  it("a request that was never sent is not_applied", () => {
    const fixture = new Fixture();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => call.fail("unreachable", false));
    const outcomes = send(fixture, 1_000, change);
    fixture.clock.advance(1_600);
    expect(outcomes).toMatchObject([{ code: "unavailable", outcome: "not_applied" }]);
  });
});
