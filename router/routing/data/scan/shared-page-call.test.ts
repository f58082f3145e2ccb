import { expect, it } from "vitest";
import {
  appendReadRejection,
  appendScanPage,
  appendScanResponses,
  ByteWriter,
  encodeKey,
  encodeValueRow,
  noBytes,
  type ReadRejection,
  slotBoundary,
} from "#proto";
import type { ScanOutcome } from "../../core/outcome.ts";
import { Fixture, respondToScan, scanOf, shard, table } from "../../testing/fixture.ts";

const rowOf = (key: string): Uint8Array[] => [
  encodeKey(Buffer.from(key), "hash", 256),
  encodeValueRow({ revision: 1, contentType: "", value: noBytes }),
];

/** Starts a scan of the shards 7 and 8, which node 1 leads, and of shard 9, which node 2 leads. */
function start(timeoutMs = 3_000) {
  const routes = [
    { shard: shard(7, 0, 64), leader: 1 },
    { shard: shard(8, 64, 128), leader: 1 },
    { shard: shard(9, 128, 256), leader: 2 },
  ];
  const fixture = new Fixture(routes, { clusterVersion: () => 7 });
  const outcomes: ScanOutcome[] = [];
  const range = { start: noBytes, end: noBytes };
  const page = { range, reverse: false, keysOnly: false, limit: 10, maxBytes: 100_000 };
  const intent = { ...page, keyspace: "default", consistency: "linearizable", timeoutMs } as const;
  fixture.router.scan(intent, (outcome) => outcomes.push(outcome));
  const requested = (): number[][] =>
    fixture.scans
      .map(scanOf)
      .map(({ shard: id, others = [] }) => [id, ...others.map((other) => other.shard)]);
  /** Responds to the first call with a key or a rejection for each shard. */
  const respond = (...results: (string | ReadRejection)[]): void => {
    const page = { clockMicros: 0, stalenessMs: undefined, rest: undefined, upTo: undefined };
    const responses = results.map(
      (result) => (to: ByteWriter) =>
        typeof result === "string"
          ? appendScanPage(to, { ...page, rows: rowOf(result) })
          : appendReadRejection(to, { clockMicros: 0, result }),
    );
    const writer = new ByteWriter();
    appendScanResponses(writer, responses);
    fixture.scans[0]?.reply(new Uint8Array(writer.take()));
  };
  const keys = (): string[] =>
    outcomes.flatMap((one) =>
      one.kind === "scanned" ? one.items.map(({ key }) => `${Buffer.from(key)}`) : [],
    );
  respondToScan(fixture.scans[1], { rows: rowOf("c") });
  return { fixture, outcomes, requested, respond, keys };
}

it("the shards of one node share a call", () => {
  const { fixture, outcomes, requested, respond, keys } = start();
  respond("b", "a");
  expect(requested()).toEqual([[7, 8], [9]]);
  expect(keys()).toEqual(["a", "b", "c"]);
  expect(outcomes).toMatchObject([{ shards: [9, 8, 7], nodes: [2, 1] }]);
  expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
});

it.each([
  { results: [{ kind: "not_leader" }, "a"], alone: 7 },
  { results: ["a", { kind: "not_leader" }], alone: 8 },
] as const)(
  "only shard $alone, which has rejected a shared call, is requested again",
  ({ results, alone }) => {
    const { fixture, requested, respond, keys } = start();
    respond(...results);
    expect(requested()).toEqual([[7, 8], [9], [alone]]);
    respondToScan(fixture.scans[2], { rows: rowOf("b") });
    expect(keys()).toEqual(["a", "b", "c"]);
  },
);

it("a shared call without a response is divided, and its late response repeats no key", () => {
  const { fixture, requested, respond, keys } = start();
  fixture.clock.advance(500);
  expect(requested()).toEqual([[7, 8], [9], [7], [8]]);
  respond("a", "b");
  expect(keys()).toEqual([]);
  respondToScan(fixture.scans[3], { rows: rowOf("b") });
  expect(keys()).toEqual(["a", "b", "c"]);
  expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
});

it("R40: a response that lacks a shard is malformed, and ends no page", () => {
  const { fixture, requested, respond, keys } = start();
  respond("a");
  expect([fixture.router.stats.malformed, keys()]).toEqual([1, []]);
  expect(requested()).toEqual([[7, 8], [9], [7], [8]]);
});

it("a short timeout names the shard that has not responded", () => {
  const { fixture, outcomes } = start(150);
  fixture.clock.advance(80);
  respondToScan(fixture.scans[2], { rows: rowOf("a") });
  fixture.clock.advance(100);
  expect(outcomes).toMatchObject([{ kind: "failed", code: "timeout", shard: 8 }]);
  expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
});

it("R42: a slow scan of 2,048 shards repeats pages only within the retry budget", () => {
  const slots = 2_048;
  const routes = Array.from({ length: slots }, (_, slot) => ({
    shard: shard(slot + 1, slot, slot + 1, { end: slot + 1 < slots ? slotBoundary(slot + 1) : noBytes }),
    leader: 1,
  }));
  const fixture = new Fixture([], { clusterVersion: () => 7 });
  const whole = table(1, routes);
  fixture.cache.applyTable({ ...whole, keyspaces: whole.keyspaces.map((one) => ({ ...one, slots })) });
  const page = { range: { start: noBytes, end: noBytes }, reverse: false, keysOnly: false };
  const size = { limit: 10, maxBytes: 100_000 };
  const intent = { ...page, ...size, keyspace: "default", consistency: "linearizable" } as const;
  fixture.router.scan({ ...intent, timeoutMs: 5_000 }, () => {});
  // The node is slow, but not silent.
  fixture.rpc.lastSeenAtMs.set(1, fixture.clock.nowMs() + 1);
  fixture.clock.advance(500);
  const pages = fixture.scans.map(scanOf).reduce((sum, { others = [] }) => sum + 1 + others.length, 0);
  expect(pages).toBeGreaterThanOrEqual(slots);
  expect(pages).toBeLessThanOrEqual(slots + 100);
});
