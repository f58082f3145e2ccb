import { expect, it } from "vitest";
import { noBytes, slotBoundary } from "#proto";
import { Fixture, respondToScan, scanOf, shard } from "../../testing/fixture.ts";
import type { CountIntent, CountOutcome } from "./count.ts";

const two = [
  { shard: shard(7, 0, 128), leader: 1 },
  { shard: shard(8, 128, 256), leader: 2 },
];
const bytes = (...parts: (Uint8Array | string)[]): Uint8Array =>
  new Uint8Array(Buffer.concat(parts.map((part) => Buffer.from(part))));

function count(fixture: Fixture, more: Partial<CountIntent> = {}): CountOutcome[] {
  const outcomes: CountOutcome[] = [];
  const range = { start: noBytes, end: noBytes };
  const spec = { keyspace: "default", consistency: "linearizable", timeoutMs: 1_000 } as const;
  fixture.router.count({ ...spec, range, parts: undefined, limit: 10, ...more }, (one) => outcomes.push(one));
  return outcomes;
}

const restOf = ([outcome]: CountOutcome[]) => (outcome?.kind === "counted" ? outcome.rest : []);

it("adds the counts of the shards, and continues where one has stopped", () => {
  const fixture = new Fixture(two);
  const outcomes = count(fixture);
  expect(fixture.scans.map(scanOf)).toMatchObject(
    Array(2).fill({ countOnly: true, keysOnly: true, limit: 5 }),
  );
  respondToScan(fixture.scans[0], { count: 2, upTo: slotBoundary(64) });
  respondToScan(fixture.scans[1], { count: 1 });
  expect(outcomes).toMatchObject([{ count: 3, shards: [7, 8] }]);
  expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  count(fixture, { parts: restOf(outcomes) });
  expect(fixture.scans.slice(2).map(scanOf)).toMatchObject([
    { start: bytes(slotBoundary(64)), end: bytes(slotBoundary(128)), keys: { start: noBytes } },
  ]);
});

it("continues inside a slot with a part of its own", () => {
  const fixture = new Fixture();
  const outcomes = count(fixture);
  respondToScan(fixture.scans[0], { count: 0, upTo: bytes(slotBoundary(3), "k") });
  count(fixture, { parts: restOf(outcomes) });
  expect(fixture.scans.slice(1).map(scanOf)).toMatchObject([
    { start: bytes(slotBoundary(3)), end: bytes(slotBoundary(4)), keys: { start: bytes("k") } },
    { start: bytes(slotBoundary(4)), end: noBytes, keys: { start: noBytes } },
  ]);
});

it("counts a slice later if its position would make the cursor too long", () => {
  const fixture = new Fixture(two);
  const outcomes = count(fixture);
  for (const [i, call] of fixture.scans.entries())
    respondToScan(call, { count: 1, upTo: bytes(slotBoundary(128 * i), "k".repeat(4_000)) });
  expect(outcomes).toMatchObject([{ count: 1 }]);
  expect(restOf(outcomes).map(({ from }) => from.length)).toEqual([4_000, 0, 0]);
});

it("R86: reads one shard at a time for a principal that is limited to its share", () => {
  const fixture = new Fixture(two);
  count(fixture, { shardsAtOnce: 1 });
  expect(fixture.scans).toHaveLength(1);
});

it.each(["timeout", "close"])("fails once, without a count, after a %s", (cause) => {
  const fixture = new Fixture(two);
  const outcomes = count(fixture);
  respondToScan(fixture.scans[0], { count: 1 });
  if (cause === "close") fixture.router.close();
  else fixture.clock.advance(1_100);
  expect(outcomes).toMatchObject([{ kind: "failed" }]);
  expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
});

it("R90: waits for its turn among large reads", () => {
  const fixture = new Fixture();
  for (let i = 0; i < 10; i++) count(fixture);
  expect(fixture.scans).toHaveLength(3);
});
