import { describe, expect, it } from "vitest";
import { noBytes } from "#proto";
import { checkFeeds, type Feed, type FeedEvent } from "./feeds.ts";
import { type Access, Ledger, type Row } from "./ledger.ts";
import { checkListing, checkPastRead, type Listing } from "./past-reads.ts";
import { checkUndo, type Undo } from "./undos.ts";
import { Windows } from "./windows.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const row = (value: string, revision: number, expiresMs?: number): Row => ({
  value,
  revision,
  expiresMs,
  lease: undefined,
});

/** A ledger of the keyspace "k", in which each put has its commit time as its revision. */
class Fixture extends Ledger {
  constructor() {
    super();
    this.nameKeyspace(1, "k", "range");
  }

  /** @param values - null deletes a key */
  commit(
    micros: number,
    values: Readonly<Record<string, string | Row | null>>,
    { by = "", action = "", ...access }: Partial<Access & { by: string; action: string }> = {},
  ): this {
    const transaction = { id: `t${this.changeCount}/${micros}`, micros, by, action, changes: [] };
    const writes = Object.entries(values).map(([key, value]) => ({
      key: bytes(key),
      after: typeof value === "string" ? row(value, micros) : (value ?? undefined),
      isExpiry: false,
      transaction,
    }));
    this.record({ ...transaction, keyspace: 1, reads: [], ranges: [], writes, ...access });
    return this;
  }
}

describe("R75: the ledger rejects a commit time that is not above that of", () => {
  const [reads, ranges] = [[bytes("a")], [{ start: bytes("a"), end: bytes("c") }]];

  it.each<[string, Partial<Access>, Partial<Access>, string]>([
    ["a replaced write", {}, {}, "replaces"],
    ["a write that it reads", {}, { reads, writes: [] }, "reads"],
    ["a write that it counts", {}, { ranges, writes: [] }, "counts"],
    ["an overwritten read", { reads, writes: [] }, {}, "overwrites the read"],
    ["a count that it changes", { ranges, writes: [] }, {}, "changes the count"],
  ])("%s", (_, first, second, why) => {
    const after = (micros: number) => () =>
      new Fixture().commit(10, { a: "1" }, { ...first, id: "first" }).commit(micros, { a: "2" }, second);
    expect(after(10)).toThrow(why);
    expect(after(11)).not.toThrow();
  });
});

it("R75: the ledger accepts unrelated times in any order, and no revision below its commit time", () => {
  const ledger = new Fixture().commit(10, { a: "1" }).commit(5, { b: "1" });
  expect(() => ledger.commit(20, { a: row("2", 19) })).toThrow("below its commit time");
});

it("R76: a read has the last change up to its time, unless the TTL has ended", () => {
  const [old, ending] = [row("1", 1_000), row("2", 2_000, 3)];
  const ledger = new Fixture().commit(1_000, { a: old }).commit(2_000, { a: ending });
  const read = (micros: number, found?: Row) => () =>
    checkPastRead(ledger, { what: "get", micros, rows: new Map([["k:a", found]]) });
  for (const valid of [read(999), read(1_999, old), read(2_000, ending), read(3_000)])
    expect(valid).not.toThrow();
  for (const invalid of [read(999, old), read(2_000, old), read(2_999), read(3_000, ending)])
    expect(invalid).toThrow("returns the state at that time");
});

it("R77: a listing has each version after the window's start once, in order", () => {
  const ledger = new Fixture().commit(10, { a: "1" }).commit(20, { a: null });
  const versions = ledger.changesOf("k:a").map((change) => ({ ...change.transaction, ...change }));
  const all = { what: "list", covers: () => true, untilMicros: 20, changesBefore: 0, earliestMicros: 0 };
  const list = (changes: Partial<Listing>) => () =>
    checkListing(ledger, { ...all, order: "key", versions, ...changes });
  expect(list({})).not.toThrow();
  expect(list({ versions: versions.slice(1), earliestMicros: 10 })).not.toThrow();
  expect(list({ versions: versions.slice(1), earliestMicros: 9 })).toThrow("it lacks");
  expect(list({ versions: [...versions, ...versions] })).toThrow("comes twice");
  expect(list({ untilMicros: 19 })).toThrow("no selected change");
  expect(list({ order: "time" })).toThrow("follows");
});

it("R77: a window starts by the time at which the last shard first applied the setting", () => {
  const windows = new Windows(new Fixture());
  const limits = { serial: 1, keepMs: 1, keepBytes: 2 ** 20, partition: "range" } as const;
  const [left, right] = [
    { start: noBytes, end: bytes("m") },
    { start: bytes("m"), end: noBytes },
  ];
  windows.applied(1, left, limits, 10);
  expect(windows.latestStart("k", 0)).toBe(Number.POSITIVE_INFINITY);
  windows.applied(1, right, limits, 20);
  windows.applied(1, left, limits, 30);
  expect([windows.latestStart("k", 0), windows.latestStart("k", 1_050)]).toEqual([20, 50]);
  windows.applied(1, undefined, { ...limits, serial: 2, keepMs: 0 }, 40);
  expect(windows.latestStart("k", 0)).toBe(Number.POSITIVE_INFINITY);
});

describe("R78: an undo", () => {
  const undo: Undo = { action: "undo-1", prefix: "k:a", by: "bad", sinceMicros: 20, untilMicros: 30 };
  const own = { action: undo.action };
  const mistaken = (values: Record<string, string> = { a: "wrong" }): Fixture =>
    new Fixture().commit(10, { a: "right" }).commit(20, values, { by: "bad" });
  const ending = (...results: (readonly [string, string])[]): Undo => ({
    ...undo,
    end: { results, changes: 9 },
  });

  it("may restore what preceded the selected changes, and skip a key that was changed again", () => {
    expect(checkUndo(mistaken().commit(40, { a: "right" }, own), ending(["k:a", "restored"]))).toBe(1);
    expect(checkUndo(mistaken().commit(25, { a: "later" }), ending(["k:a", "changed"]))).toBe(0);
  });

  it.each<[string, Fixture, Undo]>([
    ["is not selected", mistaken().commit(25, { a: "later" }).commit(40, { a: "right" }, own), undo],
    ["it has set k:a to absent", mistaken().commit(40, { a: null }, own), undo],
    ["without k:b", mistaken({ a: "wrong", b: "wrong" }).commit(40, { a: "right" }, own), undo],
    ["it has left k:a", mistaken(), ending(["k:a", "changed"])],
    ["has not written it", mistaken(), ending(["k:a", "restored"])],
    ["but selects k:a", mistaken(), ending()],
  ])("fails with: %s", (why, ledger, ended) => {
    expect(() => checkUndo(ledger, ended)).toThrow(why);
  });
});

describe("R79: a feed", () => {
  const ledger = new Fixture().commit(5, { c: "0" }).commit(10, { a: "1", b: "1" }).commit(20, { c: "2" });
  const progress = (micros: number): FeedEvent => ({ kind: "progress", micros });
  const transaction = (micros: number, value: string, ...keys: string[]): FeedEvent => ({
    kind: "transaction",
    micros,
    id: keys.join(""),
    changes: keys.map((key) => ({ name: `k:${key}`, kind: "put", after: row(value, micros) })),
  });
  const [first, second] = [transaction(10, "1", "a", "b"), transaction(20, "2", "c")];
  const feed = (events: readonly FeedEvent[], base?: Feed["base"]): Feed => ({
    name: "f",
    keyspace: "k",
    events: [progress(5), ...events],
    base,
  });
  const fuzzy = new Map([["k:c", row("2", 20)]]);

  it("may have a base that is ahead of it until the base's time", () => {
    const events = [first, progress(15), second, progress(20)];
    expect(() => checkFeeds(ledger, [feed(events, { rows: fuzzy, micros: 20 })])).not.toThrow();
    expect(() => checkFeeds(ledger, [feed(events, { rows: fuzzy, micros: 15 })])).toThrow("at 15, its k:c");
  });

  it.each<[string, Feed[]]>([
    ["has k:a, not k:a k:b", [feed([transaction(10, "1", "a")])]],
    ["follows", [feed([second, first])]],
    ["follows", [feed([first, first])]],
    ["comes without", [feed([first, progress(20)])]],
    ["next was", [feed([transaction(20, "other", "c")])]],
    ["elsewhere", [feed([first]), feed([transaction(10, "1", "b", "a")])]],
  ])("fails with: %s", (why, feeds) => {
    expect(() => checkFeeds(ledger, feeds)).toThrow(why);
  });
});
