import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  compareBytes,
  dataKey,
  decodeValueRow,
  encodeKey,
  encodeValueRow,
  keyAfter,
  type ListedVersion,
  latin1Of,
  noBytes,
  type ScanRequest,
  type SliceStart,
  type VersionsRequest,
} from "#proto";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { stateAtTime } from "../apply/read-state.ts";
import { dataRange } from "../store/owned-rows.ts";
import type { RowSource } from "../store/ranges.ts";
import { readPage } from "../store/scan.ts";
import { readKey } from "../store/user-rows.ts";
import { VersionLog } from "../store/version-log.ts";
import { saveVersion } from "../store/versions.ts";
import { testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { VersionListing } from "./listing.ts";

const shard = { ...testDescriptor, start: noBytes, end: noBytes };
const slots = 8;
const read = {
  shard: 7,
  version: 3,
  keyspace: 1,
  consistency: "linearizable",
  minRevision: 0,
  timeoutMs: 1,
} as const;
const firstMicros = 10_000;

/** A key and its new value; an empty one deletes it. A change's time is `firstMicros` plus its index. */
type Change = readonly [key: string, value: string];

/** Counts what is read from an engine with the given changes. */
class Fixture implements RowSource {
  rows = 0;
  seeks = 0;
  readonly #engine: Engine = openMemory(new MemoryDisk());
  readonly #isHashed: boolean;
  readonly source = { rows: this, keyspace: 1, log: new VersionLog() };

  constructor(changes: readonly Change[], isHashed = false, isLogged = false) {
    this.#isHashed = isHashed;
    writeRows(this.#engine, (tx) => {
      for (const [i, [name, text]] of changes.entries()) {
        const [key, revision] = [this.encoded(name), firstMicros + i];
        const kind = text === "" ? "delete" : "put";
        const previous = tx.get("data", dataKey(1, key));
        const version = { kind, extent: 1, revision, by: "", action: "", previous } as const;
        if (!isLogged || this.source.log.append(tx, shard, { key, micros: revision, version }, 0) === 0)
          saveVersion(tx, 1, key, revision, version);
        const row = encodeValueRow({ revision, contentType: "", value: Buffer.from(text) });
        if (text === "") tx.delete("data", dataKey(1, key));
        else tx.put("data", dataKey(1, key), row);
      }
    });
  }

  encoded(name: string): Uint8Array {
    return encodeKey(Buffer.from(name), this.#isHashed ? "hash" : "range", slots);
  }

  get: Engine["get"] = (family, key) => this.#engine.get(family, key);

  scan: Engine["scan"] = (range, options) => {
    const found = this.#engine.scan(range, options);
    this.seeks += 1;
    this.rows += found.rows.length / 2;
    return found;
  };

  slice(more: Partial<VersionsRequest>): ReturnType<VersionListing["read"]> {
    const keys = this.#isHashed ? { start: noBytes, end: noBytes } : undefined;
    const all = { from: { key: noBytes }, end: noBytes, keys, afterKey: undefined };
    const request = { ...read, ...all, order: "time", rows: "after", limit: 10, ...more } as const;
    const window = { earliestMicros: 0, clockMicros: 1e9, isNearLimit: false };
    return new VersionListing(this.source, request, shard, window).read();
  }

  /** All slices. */
  list(more: Partial<VersionsRequest>): ListedVersion<Uint8Array>[] {
    const versions = [];
    for (let from: SliceStart | undefined = { key: noBytes }; from !== undefined;) {
      const slice = this.slice({ ...more, from });
      versions.push(...slice.versions);
      from = slice.rest;
    }
    return versions;
  }

  /** All pages of a scan at a time. */
  stateAt(micros: number, limit: number, reverse: boolean): string[] {
    const found: string[] = [];
    for (let bounds = { start: noBytes, end: noBytes }; ;) {
      const where = this.#isHashed ? { start: noBytes, end: noBytes, keys: { ...bounds, slots } } : bounds;
      const shape = { reverse, limit, maxBytes: 2 ** 20, strict: false, keysOnly: false };
      const request: ScanRequest = { ...read, ...where, ...shape };
      const state = stateAtTime(this.source, micros);
      const { rows, rest } = readPage(state.rows, request, shard, state.watermarkMs);
      for (let i = 0; i < rows.length; i += 2)
        found.push(
          `${latin1Of(rows[i] ?? noBytes).slice(this.#isHashed ? 2 : 0)}=${valueOfRow(rows[i + 1])}`,
        );
      if (rest === undefined) return found;
      bounds = reverse ? { ...bounds, end: rest } : { ...bounds, start: rest };
    }
  }
}

function valueOfRow(row: Uint8Array | undefined): string {
  return row === undefined ? "" : latin1Of(decodeValueRow(row).value);
}

/** Runs of changes of one key, some of which exceed a chunk. */
const histories = fc
  .array(
    fc.tuple(fc.constantFrom("a", "a\0", "ab", "b", "c", "d", "e", "f"), fc.constantFrom(1, 1, 2, 40, 140)),
    {
      minLength: 1,
      maxLength: 10,
    },
  )
  .map((runs) =>
    runs
      .flatMap(([key, length]) => Array.from({ length }, () => key))
      .map((key, i): Change => [key, i % 23 === 3 || i % 46 === 4 ? "" : `v${i}`]),
  );
const limits = fc.constantFrom(1, 3, 50, 1_000);

describe.each([false, true])("against a model; with a version log: %s", (isLogged) => {
  it("R77: a scan at a time has each key's last value up to it", async () => {
    await fc.assert(
      fc.property(
        histories,
        fc.nat(),
        limits,
        fc.boolean(),
        fc.boolean(),
        (changes, at, limit, reverse, isHashed) => {
          const last = at % changes.length;
          const state = [...new Map(changes.slice(0, last + 1))].filter(([, value]) => value !== "");
          state.sort(([a], [b]) => (a < b === reverse ? 1 : -1));
          expect(
            new Fixture(changes, isHashed, isLogged).stateAt(firstMicros + last, limit, reverse),
          ).toEqual(state.map(([key, value]) => `${key}=${value}`));
        },
      ),
      { numRuns: 60 },
    );
  });

  it("a listing has the selected changes, each with the value after it", async () => {
    await fc.assert(
      fc.property(
        histories,
        fc.nat(200),
        fc.nat(400),
        limits,
        fc.boolean(),
        (changes, skip, count, limit, isHashed) => {
          const fixture = new Fixture(changes, isHashed, isLogged);
          const bounds = { start: Buffer.from("a\0"), end: Buffer.from("e") };
          const request = {
            ...(isHashed ? { keys: bounds } : {}),
            sinceMicros: firstMicros + skip,
            past: { micros: firstMicros + skip + count, isReached: false },
          };
          const expected = changes
            .map(([name, value], i) => ({ name, key: fixture.encoded(name), value, micros: firstMicros + i }))
            .slice(skip, skip + count + 1)
            .filter(({ name }) => !isHashed || (name >= "a\0" && name < "e"));
          const lines = (some: typeof expected): string[] =>
            some.map(({ micros, value }) => `${micros}=${value}`);
          const listed = (more: Partial<VersionsRequest>): string[] =>
            fixture
              .list({ ...request, ...more })
              .map(({ micros, after }) => `${micros}=${valueOfRow(after)}`);
          const newest = listed({ limit }).sort().reverse().slice(0, limit);
          expect(newest).toEqual(lines(expected).reverse().slice(0, limit));
          expect(listed({ order: "key", limit: limit + 20 })).toEqual(
            lines(expected.sort((a, b) => compareBytes(a.key, b.key))),
          );
        },
      ),
      { numRuns: 40 },
    );
  });
});

it("R13: the versions of a hot key are skipped by seeks", () => {
  const hot = Array.from({ length: 10_000 }, (_, i): Change => ["hot", `v${i}`]);
  const fixture = new Fixture([["a", "1"], ["z", "1"], ...hot]);
  const micros = firstMicros + 5_002;
  const state = stateAtTime(fixture.source, micros);
  expect(valueOfRow(readKey(state.rows, 1, Buffer.from("hot"), state.watermarkMs).row)).toBe("v5000");
  expect([fixture.seeks, fixture.rows]).toEqual([1, 1]);
  for (const reverse of [false, true])
    expect(fixture.stateAt(micros, 1_000, reverse).sort()).toEqual(["a=1", "hot=v5000", "z=1"]);
  expect(fixture.rows).toBeLessThan(100);
  const newest = fixture.slice({ past: { micros, isReached: false }, limit: 2 });
  expect(newest.versions.map(({ after }) => valueOfRow(after))).toEqual(["v5000", "v4999"]);
  expect(newest).toMatchObject({ isTruncated: true, rest: undefined });
  expect(fixture.list({ order: "key", sinceMicros: firstMicros + 10_001 })).toMatchObject([
    { micros: firstMicros + 10_001 },
  ]);
  expect(fixture.rows).toBeLessThan(600);
  // A filter that matches nothing must pass every version, in slices.
  fixture.rows = 0;
  expect(fixture.slice({ by: "ada" }).rest).toBeDefined();
  expect(fixture.rows).toBeLessThan(6_000);
});

it("R142: a read of a hot key follows one run of its logged versions", () => {
  const hot = Array.from({ length: 10_000 }, (_, i): Change => ["hot", `v${i}`]);
  const fixture = new Fixture(hot, false, true);
  for (let i = 0; i < 10_000; i += 97) {
    const { rows, watermarkMs } = stateAtTime(fixture.source, firstMicros + i);
    fixture.seeks = 0;
    expect(valueOfRow(readKey(rows, 1, Buffer.from("hot"), watermarkMs).row)).toBe(`v${i}`);
    expect(fixture.seeks).toBeLessThan(6);
  }
});

it.each([false, true])("a listing of few changes does not pass all live rows; hashed: %s", (isHashed) => {
  const loaded = Array.from({ length: 20_000 }, (_, i): Change => [`k${i}`, "old"]);
  const changed = ["k7", "k19999", "k12345", "k7"].map((key): Change => [key, "new"]);
  const fixture = new Fixture([...loaded, ...changed], isHashed, true);
  const since = { sinceMicros: firstMicros + loaded.length };
  for (const order of ["key", "time"] as const) expect(fixture.list({ ...since, order })).toHaveLength(4);
  expect(fixture.rows).toBeLessThan(500);
  expect(fixture.list({ order: "key", limit: 500 })).toHaveLength(20_004);
});

it("R13: a scan of the past ends its page after a bounded number of blocks", () => {
  const changes = Array.from(
    { length: 30_000 },
    (_, i): Change => [`k${(i * 7_919) % 1_000}`, "v".repeat(300)],
  );
  const fixture = new Fixture(changes, false, true);
  const { rows } = stateAtTime(fixture.source, firstMicros + 999);
  const page = rows.scan(dataRange(shard), { limit: 1_000 });
  expect([page.finished, page.rows.length > 0, fixture.seeks < 700]).toEqual([false, true, true]);
  expect(fixture.stateAt(firstMicros + 999, 1_000, false)).toHaveLength(1_000);
});

it("a listing by key seeks once for each chunk, not for each version", () => {
  const fixture = new Fixture(Array.from({ length: 300 }, (_, i) => [`k${i % 100}`, `v${i}`]));
  expect(fixture.list({ order: "key", limit: 500 })).toHaveLength(300);
  expect(fixture.seeks).toBeLessThan(10);
});

it("a slice ends at its size limit, and says so", () => {
  const large = "x".repeat(400 * 1024);
  const fixture = new Fixture(["a", "b", "c", "d"].map((key) => [key, large]));
  expect(fixture.slice({})).toMatchObject({ versions: { length: 2 }, isTruncated: true });
  expect(fixture.slice({ order: "key" })).toMatchObject({
    versions: { length: 2 },
    rest: { micros: firstMicros + 2 },
  });
  expect(fixture.list({ order: "key" })).toHaveLength(4);
});

it("a start within the versions of a key outside the bounds lists none of them", () => {
  const fixture = new Fixture([["secret", "1"]], true);
  const from = { key: fixture.encoded("secret"), micros: 1 };
  const listed = (key: string): number =>
    fixture.slice({ order: "key", from, keys: { start: Buffer.from(key), end: keyAfter(Buffer.from(key)) } })
      .versions.length;
  expect([listed("secret"), listed("public")]).toEqual([1, 0]);
});

it("R138: a part that ends within a slot lists no later key of that slot", () => {
  const names = Array.from({ length: 40 }, (_, i) => `k${i}`);
  const fixture = new Fixture(
    names.map((name) => [name, "1"]),
    true,
  );
  const keys = names.map((name) => fixture.encoded(name)).sort(compareBytes);
  const counts = keys.map((end) => fixture.list({ end, limit: 100 }).length);
  expect(counts).toEqual(keys.map((_, before) => before));
});
