import { describe, expect, it, vi } from "vitest";
import { compareBytes, dataKey, inRange, latin1Of, type ShardDescriptor, slotBoundary } from "#proto";
import { VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { testDescriptor } from "../testing/replica-fixture.ts";
import type { KeySpan } from "./load-sample.ts";
import { SplitBySize, type SplitSpec, type SplitSuggestion, splitByLoad } from "./split-keys.ts";

const none = new Uint8Array(0);
const whole: ShardDescriptor = { ...testDescriptor, start: none, end: none };
const range = (ways: number) => ({ ways, partition: "range", slots: 0 }) as const;
const hash = (ways: number, slots = 256) => ({ ways, partition: "hash", slots }) as const;
const text = (suggested: SplitSuggestion): string[] =>
  suggested.kind === "at"
    ? suggested.boundaries.map((key) => Buffer.from(key).toString())
    : [suggested.reason];

function splitBySize(engine: Engine, shard: ShardDescriptor, spec: SplitSpec): SplitSuggestion {
  const split = new SplitBySize(engine, shard, spec);
  for (;;) {
    const suggested = split.step();
    if (suggested !== undefined) return suggested;
  }
}

function filled(keys: readonly Uint8Array[], valueBytes = 10): Engine {
  const engine = openMemory(new MemoryDisk(2 ** 40), { clock: new VirtualClock() });
  const batch = engine.batch();
  for (const key of keys) batch.put("data", dataKey(whole.keyspace, key), Buffer.alloc(valueBytes));
  engine.write(batch, { sync: false }, () => {});
  return engine;
}

const slotKey = (slot: number, rest: string): Uint8Array =>
  Uint8Array.from(Buffer.concat([slotBoundary(slot), Buffer.from(rest)]));
const letters = Array.from("abcdefghijkl", (letter) => Buffer.from(letter));

/** A sample of requests that cycle through `keys`. */
function repeated(keys: readonly Uint8Array[]): KeySpan[] {
  const spans = keys.map(latin1Of).map((key) => ({ first: key, last: key }));
  return Array.from({ length: 24 }, () => spans).flat();
}

describe("splits by size", () => {
  it("halve or quarter the bytes", () => {
    const engine = filled(letters);
    expect(text(splitBySize(engine, whole, range(2)))).toEqual(["g"]);
    expect(text(splitBySize(engine, whole, range(4)))).toEqual(["d", "g", "j"]);
  });

  it("stay inside the shard, and yield fewer parts if keys are few", () => {
    const shard = { ...whole, start: Buffer.from("a"), end: Buffer.from("d") };
    const suggested = splitBySize(filled(letters), shard, range(8));
    expect(text(suggested)).toEqual(["b", "c"]);
    expect(text(splitBySize(filled([Buffer.from("a")]), shard, range(2)))).toEqual([
      "the shard has too few keys to split",
    ]);
  });

  it("of many keys use the engine's estimate, within a few percent", () => {
    const keys = Array.from({ length: 20_000 }, (_, i) =>
      Buffer.from(`user/${i.toString().padStart(6, "0")}`),
    );
    const [middle] = text(splitBySize(filled(keys), whole, range(2)));
    const at = Number(middle?.slice(5));
    expect(at).toBeGreaterThan(8_500);
    expect(at).toBeLessThan(11_500);
  });

  it("R13: into many shards cost no more in one step than into two, and share their estimates", () => {
    const engine = filled(
      Array.from({ length: 3_000 }, (_, i) => Buffer.from(`t${i % 7}/orders/2027-01-${i}`)),
    );
    const estimates = vi.spyOn(engine, "approximateSize");
    const costsOf = (ways: number): number[] => {
      const split = new SplitBySize(engine, whole, range(ways));
      const costs = [];
      for (let isDone = false; !isDone; estimates.mockClear()) {
        isDone = split.step() !== undefined;
        costs.push(estimates.mock.calls.length);
      }
      return costs;
    };
    const [halving = 0] = costsOf(2);
    const costs = costsOf(64);
    expect(Math.max(...costs)).toBeLessThanOrEqual(2 * halving);
    expect(costs.reduce((sum, cost) => sum + cost)).toBeLessThan(8 * costs.length);
    expect(text(splitBySize(engine, whole, range(64))).length).toBeGreaterThan(55);
  });

  it("find the middle behind a long prefix that not all keys have", () => {
    const keys = Array.from({ length: 5_000 }, (_, i) => `applications/orders/${10_000 + i}`);
    const engine = filled(["a", "applications/b", ...keys, "z"].map((key) => Buffer.from(key)));
    expect(text(splitBySize(engine, whole, range(2)))).toEqual([
      expect.stringMatching(/orders\/12[45]\d\d$/),
    ]);
  });

  it("of a hash keyspace fall between slots; an empty shard is halved by slots", () => {
    expect(splitBySize(filled([]), whole, hash(4))).toEqual({
      kind: "at",
      boundaries: [64, 128, 192].map((slot) => slotBoundary(slot)),
    });
    const keys = Array.from({ length: 40 }, (_, i) => slotKey(10 + Math.floor(i / 10), `k${i}`));
    expect(splitBySize(filled(keys), whole, hash(2))).toEqual({ kind: "at", boundaries: [slotBoundary(12)] });
  });

  it("are blocked if the shard has one slot", () => {
    const shard = { ...whole, start: slotBoundary(7), end: slotBoundary(8) };
    expect(splitBySize(filled([]), shard, hash(2))).toEqual({
      kind: "blocked",
      reason: "the shard has only one slot",
    });
    const last = { ...whole, start: slotBoundary(255) };
    expect(splitBySize(filled([]), last, hash(2)).kind).toBe("blocked");
  });
});

describe("splits by size keep groups of keys together", () => {
  const keysOf = (counts: Record<string, number>): Uint8Array[] =>
    Object.entries(counts).flatMap(([prefix, count]) =>
      Array.from({ length: count }, (_, i) => Buffer.from(`${prefix}${String(i).padStart(5, "0")}`)),
    );

  it.each([
    { name: "the start of the middle group", counts: { "a/": 42, "b/": 25, "c/": 33 }, want: "b/" },
    { name: "the end of the middle group", counts: { "a/": 33, "b/": 25, "c/": 42 }, want: "c/" },
    {
      name: "a collection with its indexes",
      counts: { "orders!index/": 30, "orders!lists/": 20, "orders!records/": 15, "users!records/": 35 },
      want: "users!",
    },
    {
      name: "a queue's partition",
      counts: { "queues/{q/0}/failed/": 38, "queues/{q/1}/delayed/": 12, "queues/{q/1}/waiting/": 50 },
      want: "queues/{q/1}/",
    },
  ])("$name", ({ counts, want }) => {
    // The larger shard is measured by estimates.
    for (const times of [1, 50]) {
      const scaled = Object.entries(counts).map(([prefix, count]) => [prefix, count * times]);
      expect(text(splitBySize(filled(keysOf(Object.fromEntries(scaled))), whole, range(2)))).toEqual([want]);
    }
  });

  it("unless one group has most of the bytes", () => {
    const keys = keysOf({ "a/": 10, "b/": 80, "c/": 10 });
    expect(text(splitBySize(filled(keys), whole, range(2)))).toEqual(["b/00040"]);
  });
});

describe("splits by load", () => {
  it("halve the requests, not the keys", () => {
    const asked = [...Array<Uint8Array>(6).fill(Buffer.from("b")), ...letters.slice(6)];
    expect(text(splitByLoad(repeated(asked), whole, range(2)))).toEqual(["g"]);
  });

  it("are blocked if there is no load, or all of it is on one key", () => {
    const shard = { ...whole, start: Buffer.from("b") };
    expect(text(splitByLoad(repeated([Buffer.from("b")]), shard, range(2)))).toEqual([
      "nearly all of the load is on one key",
    ]);
    expect(splitByLoad([], shard, range(2)).kind).toBe("blocked");
    expect(splitByLoad([], whole, hash(2)).kind).toBe("blocked");
  });

  it("separate the hot slots of a hash keyspace", () => {
    const asked = [3, 3, 3, 9, 9, 9, 9].map((slot, i) => slotKey(slot, `k${i}`));
    expect(splitByLoad(repeated(asked), whole, hash(2))).toEqual({
      kind: "at",
      boundaries: [slotBoundary(9)],
    });
  });

  it("move a boundary out of the keys that requests use together", () => {
    const together = Array<KeySpan>(12).fill({ first: "d", last: "h" });
    const [boundary] = text(splitByLoad([...together, ...repeated(letters), ...together], whole, range(2)));
    expect(["d", "i"]).toContain(boundary);
  });

  it("move a boundary to the edge of a group", () => {
    const asked = ["a/1", "a/2", "a/3", "a/4", "b/1", "b/2", "b/3", "b/4", "b/5", "b/6"];
    expect(text(splitByLoad(repeated(asked.map((key) => Buffer.from(key))), whole, range(2)))).toEqual([
      "b/",
    ]);
  });
});

it("every suggestion is valid: ascending, inside the shard, between slots", () => {
  for (let first = 0; first < 12; first++) {
    const shard = { ...whole, start: slotBoundary(first), end: slotBoundary(first + 5) };
    const keys = Array.from({ length: 30 }, (_, i) => slotKey(first + ((i * i) % 5), `k${i}`));
    for (const suggested of [
      splitBySize(filled(keys), shard, hash(4)),
      splitByLoad(repeated(keys), shard, hash(4)),
    ]) {
      if (suggested.kind === "blocked") throw new Error(suggested.reason);
      let before = shard.start;
      for (const boundary of suggested.boundaries) {
        expect(boundary).toHaveLength(2);
        expect(compareBytes(boundary, before)).toBeGreaterThan(0);
        expect(inRange(boundary, shard.start, shard.end)).toBe(true);
        before = boundary;
      }
    }
  }
});

it("a shard of one slot cannot be split by load", () => {
  const suggested = splitByLoad(repeated([slotKey(0, "a")]), { ...whole, end: slotBoundary(1) }, hash(2));
  expect(text(suggested)).toEqual(["the shard has only one slot"]);
});
