import { describe, expect, it } from "vitest";
import { compareBytes, dataKey, inRange, type ShardDescriptor, slotBoundary } from "#proto";
import { VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { LoadSample } from "./load.ts";
import { type SplitSuggestion, splitByLoad, splitBySize } from "./split-keys.ts";

const none = new Uint8Array(0);
const whole: ShardDescriptor = { ...testDescriptor, start: none, end: none };
const range = (ways: number) => ({ ways, partition: "range", slots: 0 }) as const;
const hash = (ways: number, slots = 256) => ({ ways, partition: "hash", slots }) as const;
const text = (suggested: SplitSuggestion): string[] =>
  suggested.kind === "at"
    ? suggested.boundaries.map((key) => Buffer.from(key).toString())
    : [suggested.reason];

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

describe("splits by load", () => {
  it("halve the requests, not the keys", () => {
    const asked = [...Array<Uint8Array>(5).fill(Buffer.from("b")), ...letters.slice(6)];
    expect(text(splitByLoad(asked, whole, range(2)))).toEqual(["g"]);
  });

  it("are blocked if there is no load, or all of it is on one key", () => {
    const shard = { ...whole, start: Buffer.from("b") };
    const hot = Array<Uint8Array>(9).fill(Buffer.from("b"));
    expect(text(splitByLoad(hot, shard, range(2)))).toEqual([
      "the shard has no load, or all of it is on one key",
    ]);
    expect(splitByLoad([], shard, range(2)).kind).toBe("blocked");
    expect(splitByLoad([], whole, hash(2)).kind).toBe("blocked");
  });

  it("separate the hot slots of a hash keyspace", () => {
    const asked = [3, 3, 3, 9, 9, 9, 9].map((slot, i) => slotKey(slot, `k${i}`));
    expect(splitByLoad(asked, whole, hash(2))).toEqual({ kind: "at", boundaries: [slotBoundary(9)] });
  });
});

it("every suggestion is valid: ascending, inside the shard, between slots", () => {
  for (let first = 0; first < 12; first++) {
    const shard = { ...whole, start: slotBoundary(first), end: slotBoundary(first + 5) };
    const keys = Array.from({ length: 30 }, (_, i) => slotKey(first + ((i * i) % 5), `k${i}`));
    for (const suggested of [splitBySize(filled(keys), shard, hash(4)), splitByLoad(keys, shard, hash(4))]) {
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

it("a sample holds the latest keys, and no more than a fixed number", () => {
  const sample = new LoadSample();
  for (let i = 0; i < 10_000; i++) sample.add(Buffer.from(`k${i}`));
  expect(sample.keys).toHaveLength(256);
  expect(sample.keys.every((key) => Number(Buffer.from(key).toString().slice(1)) > 7_900)).toBe(true);
});

it("a shard of one slot cannot be split by load", () => {
  const suggested = splitByLoad([slotKey(0, "a")], { ...whole, end: slotBoundary(1) }, hash(2));
  expect(text(suggested)).toEqual(["the shard has only one slot"]);
});
