import { describe, expect, it } from "vitest";
import { encodeKey, encodeValueRow, noBytes } from "#proto";
import type { ScanOutcome } from "../../core/outcome.ts";
import type { ScanIntent } from "../../router.ts";
import { Fixture, keyspace, respondToScan, scanOf, shard, table } from "../../testing/fixture.ts";

const two = [
  { shard: shard(7, 0, 128), leader: 1 },
  { shard: shard(8, 128, 256), leader: 2 },
];

function scan(fixture: Fixture, part: Partial<ScanIntent> = {}): ScanOutcome[] {
  const outcomes: ScanOutcome[] = [];
  const intent: ScanIntent = {
    keyspace: "default",
    range: { start: noBytes, end: noBytes },
    reverse: false,
    keysOnly: false,
    limit: 10,
    maxBytes: 100_000,
    consistency: "linearizable",
    timeoutMs: 1_000,
    ...part,
  };
  fixture.router.scan(intent, (outcome) => outcomes.push(outcome));
  return outcomes;
}

const row = (key: string, bytes = 1): Uint8Array[] => [
  encodeKey(Buffer.from(key), "hash", 256),
  encodeValueRow({ revision: 1, contentType: "", value: Buffer.alloc(bytes) }),
];
const keysOf = (outcome: ScanOutcome | undefined): string[] =>
  outcome?.kind === "scanned" ? outcome.items.map(({ key }) => Buffer.from(key).toString()) : [];

/** Starts a scan of five range shards, of which the first two respond that they are empty. */
function scanPastEmptyShards(part: Partial<ScanIntent> = {}) {
  const routes = [0, 1, 2, 3, 4].map((i) => ({ shard: shard(1 + i, i, i === 4 ? 256 : i + 1), leader: 1 }));
  const fixture = new Fixture([]);
  const keyspaces = [{ ...keyspace, partition: "range", slots: 0 } as const];
  fixture.cache.applyTable(table(1, routes, { keyspaces }));
  const outcomes = scan(fixture, { limit: 1, ...part });
  for (const i of [0, 1]) respondToScan(fixture.scans[i], { rows: [], upTo: routes[i]!.shard.end });
  return { fixture, outcomes };
}

describe("a scan", () => {
  it("reads all shards of a hash keyspace, and is as stale as the stalest", () => {
    const fixture = new Fixture(two);
    const outcomes = scan(fixture, { consistency: "stale" });
    expect(fixture.scans.map((call) => scanOf(call).shard)).toEqual([7, 8]);
    respondToScan(fixture.scans[0], { rows: [...row("a"), ...row("c")], stalenessMs: 9 });
    expect(outcomes).toEqual([]);
    respondToScan(fixture.scans[1], { rows: row("b"), stalenessMs: 4 });
    expect(keysOf(outcomes[0])).toEqual(["a", "b", "c"]);
    expect(outcomes).toMatchObject([{ shards: [7, 8], nodes: [1], stalenessMs: 9 }]);
    expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("reads one shard after another for a principal that is limited to its share (R86)", () => {
    const fixture = new Fixture(two);
    const outcomes = scan(fixture, { shardsAtOnce: 1 });
    expect(fixture.scans).toHaveLength(1);
    respondToScan(fixture.scans[0], { rows: row("b") });
    respondToScan(fixture.scans[1], { rows: row("a") });
    expect(keysOf(outcomes[0])).toEqual(["a", "b"]);
    expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("continues when a shard splits during the scan", () => {
    const fixture = new Fixture();
    const outcomes = scan(fixture);
    const epoch = { version: 2, confVersion: 1 };
    const [left, right] = [shard(7, 0, 128, { epoch }), shard(9, 128, 256, { epoch })];
    respondToScan(fixture.scans[0], { refusal: { kind: "epoch_mismatch", current: [left, right] } });
    expect(scanOf(fixture.scans[1]!)).toMatchObject({ shard: 7, version: 2 });
    respondToScan(fixture.scans[1], { rows: row("b"), upTo: left.end });
    expect(scanOf(fixture.scans[2]!)).toMatchObject({ shard: 9, start: new Uint8Array(right.start) });
    respondToScan(fixture.scans[2], { rows: row("a") });
    expect(keysOf(outcomes[0])).toEqual(["a", "b"]);
  });

  it("fails like a read if the shard of its first keys fails, without waiting for the others", () => {
    const fixture = new Fixture(two);
    const outcomes = scan(fixture);
    respondToScan(fixture.scans[0], { rows: row("a") });
    fixture.clock.advance(1_100);
    expect(outcomes).toMatchObject([{ kind: "failed", code: "timeout" }]);
    expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("does not wait for a probed shard that its page does not need", () => {
    const { fixture, outcomes } = scanPastEmptyShards();
    expect(fixture.scans.map((call) => scanOf(call).shard)).toEqual([1, 2, 3, 4, 5]);
    respondToScan(fixture.scans[3], { rows: [], rest: Uint8Array.of(0, 3, 1) });
    respondToScan(fixture.scans[2], { rows: [] });
    expect(scanOf(fixture.scans[5]!)).toMatchObject({ shard: 4, start: Uint8Array.of(0, 3) });
    const rows = [1, 2].flatMap((last) => row("k").with(0, Uint8Array.of(0, 3, last)));
    respondToScan(fixture.scans[5], { rows });
    expect(keysOf(outcomes[0])).toEqual(["\x00\x03\x01"]);
    expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("probes the nearest shard first for a principal that is limited to its share (R86)", () => {
    const { fixture } = scanPastEmptyShards({ shardsAtOnce: 1 });
    respondToScan(fixture.scans[2], { rows: [] });
    respondToScan(fixture.scans[3], { rows: [], rest: Uint8Array.of(0, 3, 1) });
    expect(fixture.scans.map((call) => scanOf(call).shard)).toEqual([1, 2, 3, 4, 4]);
  });

  it("completes exactly once if the router closes", () => {
    const fixture = new Fixture(two);
    const outcomes = scan(fixture);
    fixture.router.close();
    expect(outcomes).toMatchObject([{ kind: "failed" }]);
    expect(fixture.router.inFlight).toBe(0);
  });

  it("ends early if a later shard does not respond, and reports where", () => {
    const fixture = new Fixture(two);
    const outcomes = scan(fixture);
    respondToScan(fixture.scans[0], { rows: [...row("a"), ...row("c")] });
    respondToScan(fixture.scans[1], { rows: row("b"), rest: Buffer.from("b1") });
    expect(fixture.scans).toHaveLength(3);
    fixture.clock.advance(1_100);
    expect(keysOf(outcomes[0])).toEqual(["a", "b"]);
    expect(outcomes).toMatchObject([{ rest: new Uint8Array(Buffer.from("b1")) }]);
  });

  it("counts rows against the byte limit as they arrive, and is rejected above it (R41)", () => {
    const fixture = new Fixture(two, { limits: { requests: 100, bytes: 4_000 } });
    fixture.router.read(
      { keyspace: "default", key: Buffer.from("k"), consistency: "leader", timeoutMs: 900 },
      () => {},
    );
    const outcomes = scan(fixture);
    respondToScan(fixture.scans[0], { rows: row("a", 5_000) });
    expect(outcomes).toMatchObject([{ kind: "failed", code: "too_busy", rejectedBy: "router_in_flight" }]);
    expect(fixture.router.inFlight).toBe(1);
  });
});
