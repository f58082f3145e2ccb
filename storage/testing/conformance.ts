import * as fc from "fast-check";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { invariant } from "#runtime";
import {
  type Engine,
  type Family,
  families,
  type Range,
  type RangeCursor,
  type ScanOptions,
} from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { OverlayBatch } from "../rows/overlay.ts";
import { nextPage } from "./next-page.ts";

/** A store that is empty at first. */
export interface Store {
  open(): Engine | Promise<Engine>;
  /** Deletes the store's files. */
  remove(): void;
}

/** The engine under test. The tests share one store, because creating one costs more than most of them. */
class Subject {
  #opened: { readonly store: Store; readonly engine: Engine } | undefined;

  get engine(): Engine {
    return this.#current.engine;
  }

  get store(): Store {
    return this.#current.store;
  }

  async open(store: Store): Promise<Engine> {
    this.#opened = { store, engine: await store.open() };
    return this.engine;
  }

  async reopen(): Promise<Engine> {
    await this.engine.close();
    return this.open(this.store);
  }

  get #current(): { readonly store: Store; readonly engine: Engine } {
    invariant(this.#opened !== undefined, "a test runs after its store has been opened");
    return this.#opened;
  }
}

/** The tests that every engine must pass. */
export function engineConformance(name: string, newStore: () => Store): void {
  describe(`${name} satisfies the engine contract`, () => {
    const subject = new Subject();
    beforeAll(async () => {
      await subject.open(newStore());
    });
    afterEach(() => deleteAllRows(subject.engine));
    afterAll(async () => {
      await subject.engine.close();
      subject.store.remove();
    });
    rowTests(subject);
    scanTest(subject);
    describe("a cursor", () => cursorTests(subject));
    maintenanceTests(subject);
    lifecycleTests(subject);
    modelTest(subject);
    sizeTests(subject);
  });
}

/** Scans of the keys a to e, whose rows have 10 bytes each. */
const scans: readonly (readonly [
  name: string,
  bounds: readonly [start: string, end?: string],
  options: ScanOptions,
  keys: string,
  finished: boolean,
])[] = [
  ["a half-open range", ["b", "d"], { limit: 9 }, "bc", true],
  ["an open end", ["c"], { limit: 9 }, "cde", true],
  ["bounds between keys", ["aa", "cc"], { limit: 9 }, "bc", true],
  ["an empty end holds nothing", ["", ""], { limit: 9 }, "", true],
  ["an inverted range", ["d", "b"], { limit: 9 }, "", true],
  ["nothing after the last key", ["f"], { limit: 9 }, "", true],
  ["a limit", ["b"], { limit: 2 }, "bc", false],
  ["a limit at the very end", ["d"], { limit: 2 }, "de", false],
  ["no rows wanted", ["a"], { limit: 0 }, "", false],
  ["bytes: up to the row that reaches them", ["a"], { limit: 9, maxBytes: 11 }, "ab", false],
  ["bytes reached exactly", ["a"], { limit: 9, maxBytes: 10 }, "a", false],
  ["bytes enough", ["a"], { limit: 9, maxBytes: 51 }, "abcde", true],
  ["backwards", ["b", "e"], { limit: 9, reverse: true }, "dcb", true],
  ["backwards from an open end", [""], { limit: 2, reverse: true }, "ed", false],
  ["backwards by bytes", ["", "d"], { limit: 9, maxBytes: 11, reverse: true }, "cb", false],
];

function scanTest(subject: Subject): void {
  it("scans within the bounds and limits, in both directions", () => {
    const { engine } = subject;
    write(engine, (batch) => {
      for (const k of "abcde") batch.put("data", key(k), key(k.repeat(9)));
    });
    for (const [name, [start, end], options, keys, finished] of scans) {
      const range: Range = { family: "data", start: key(start), ...(end !== undefined && { end: key(end) }) };
      const page = engine.scan(range, options);
      const rows = [...keys].map((k) => `${k}=${k.repeat(9)}`);
      expect({ rows: pairs(page.rows), finished: page.finished }, name).toEqual({ rows, finished });
    }
  });
}

function rowTests(subject: Subject): void {
  it("preserves the bytes of keys and values, including empty ones, from any kind of array", () => {
    const { engine } = subject;
    put(engine, "data", bytes(0, 255, 7), bytes());
    put(engine, "data", bytes(), Buffer.from("value of the empty key"));
    put(engine, "data", new Uint8Array([9, 1, 2, 9]).subarray(1, 3), new Uint8Array([5, 6]).subarray(1));
    expect(plain(engine.get("data", Buffer.from([0, 255, 7])))).toEqual([]);
    expect(text(engine.get("data", bytes()))).toBe("value of the empty key");
    expect(plain(engine.get("data", bytes(1, 2)))).toEqual([6]);
    expect(engine.get("data", bytes(1))).toBeUndefined();
  });

  it("keeps the families apart", () => {
    const { engine } = subject;
    for (const family of families) put(engine, family, key("k"), key(family));
    for (const family of families) expect(text(engine.get(family, key("k")))).toBe(family);
    write(engine, (batch) => batch.delete("history", key("k")));
    expect(families.map((family) => text(engine.get(family, key("k"))))).toEqual([
      "raft",
      "data",
      undefined,
      "meta",
    ]);
  });

  it("returns getMany results in request order, with missing and repeated keys", () => {
    const { engine } = subject;
    put(engine, "meta", key("a"), key("1"));
    put(engine, "meta", key("b"), key("2"));
    const found = engine.getMany("meta", [key("b"), key("none"), key("a"), key("b")]);
    expect(found.map(text)).toEqual(["2", undefined, "1", "2"]);
    expect(engine.getMany("meta", [])).toEqual([]);
    write(engine, (batch) => batch.delete("meta", key("a")));
    expect(engine.getMany("meta", [key("a"), key("b")]).map(text)).toEqual([undefined, "2"]);
  });

  it("applies the last change of a key in a batch", () => {
    const { engine } = subject;
    write(engine, (batch) => {
      batch.put("data", key("a"), key("1"));
      batch.delete("data", key("a"));
      batch.put("data", key("b"), key("1"));
      batch.put("data", key("b"), key("2"));
      expect(batch.size).toBe(4);
      expect(batch.bytes).toBe(7);
    });
    expect(dump(engine, all("data"))).toEqual(["b=2"]);
  });

  it("shows none of a batch before it is written and all of it afterwards, even if unsynced", () => {
    const { engine } = subject;
    const batch = engine.batch();
    for (const family of families) batch.put(family, key("k"), key("v"));
    expect(engine.get("data", key("k"))).toBeUndefined();
    engine.write(batch, { sync: false }, () => {});
    for (const family of families) expect(text(engine.get(family, key("k")))).toBe("v");
  });

  it("orders keys by unsigned bytes, shorter first", () => {
    const { engine } = subject;
    const keys = [[], [0], [0, 0], [0, 1], [1], [127], [128], [128, 0], [255], [255, 255]].map((k) =>
      bytes(...k),
    );
    write(engine, (batch) => {
      for (const k of keys.toReversed()) batch.put("data", k, k);
    });
    const { rows, finished } = engine.scan(all("data"), { limit: 100 });
    expect(finished).toBe(true);
    expect(rows.filter((_, at) => at % 2 === 0).map(plain)).toEqual(keys.map(plain));
  });

  it("rejects a batch that is written twice", () => {
    const { engine } = subject;
    const batch = engine.batch();
    engine.write(batch, { sync: false }, () => {});
    expect(() => engine.write(batch, { sync: false }, () => {})).toThrow("once");
  });
}

function cursorTests(subject: Subject): void {
  it("sees a snapshot of all families that later writes do not affect (R4)", async () => {
    const { engine } = subject;
    write(engine, (batch) => {
      for (let i = 0; i < 700; i++) batch.put("data", key(`k${String(i).padStart(4, "0")}`), key("old"));
      batch.put("meta", key("applied"), key("old"));
      batch.put("history", key("h"), key("old"));
    });
    const cursor = await openCursor(engine, [all("data"), all("raft"), all("meta"), all("history")]);
    write(engine, (batch) => {
      for (let i = 0; i < 700; i += 2) batch.delete("data", key(`k${String(i).padStart(4, "0")}`));
      for (let i = 1; i < 700; i += 2) batch.put("data", key(`k${String(i).padStart(4, "0")}`), key("new"));
      batch.put("data", key("k0000a"), key("new"));
      batch.put("meta", key("applied"), key("new"));
      batch.delete("history", key("h"));
      batch.put("raft", key("r"), key("new"));
    });
    const seen = await drain(cursor, 64, 1 << 20);
    expect(seen.length).toBe(702);
    expect(seen.every((row) => row.endsWith("=old"))).toBe(true);
    expect(seen.slice(-2)).toEqual(["meta/applied=old", "history/h=old"]);
    expect(seen[699]).toBe("data/k0699=old");
    cursor.close();
  });

  it("returns pages within its limits that are never empty and never span two ranges", async () => {
    const { engine } = subject;
    write(engine, (batch) => {
      for (const k of "abcde") batch.put("data", key(k), key("123456789"));
      batch.put("meta", key("m"), key("1"));
    });
    const ranges = [
      all("data"),
      { family: "data", start: key("x"), end: key("a") } as const,
      all("raft"),
      all("meta"),
    ];
    const cursor = await openCursor(engine, ranges);
    const page = async (limit: number, maxBytes: number) =>
      (await nextPage(cursor, limit, maxBytes))?.rows
        .filter((_, at) => at % 2 === 0)
        .map(text)
        .join("");
    expect(await page(2, 1000)).toBe("ab");
    expect(await page(9, 1)).toBe("c");
    expect(await page(9, 1000)).toBe("de");
    expect(await page(9, 1000)).toBe("m");
    expect(await page(9, 1000)).toBeUndefined();
    expect(await page(9, 1000)).toBeUndefined();
    cursor.close();
  });

  it("is unaffected by opening and closing other cursors", async () => {
    const { engine } = subject;
    put(engine, "data", key("a"), key("1"));
    const first = await openCursor(engine, [all("data")]);
    put(engine, "data", key("a"), key("2"));
    const second = await openCursor(engine, [all("data")]);
    put(engine, "data", key("a"), key("3"));
    expect(await drain(second, 9, 99)).toEqual(["data/a=2"]);
    second.close();
    expect(await drain(first, 9, 99)).toEqual(["data/a=1"]);
    first.close();
  });

  it("throws once closed, so that an interrupted read is not mistaken for a complete one", async () => {
    const { engine } = subject;
    put(engine, "data", key("a"), key("1"));
    const closed = await openCursor(engine, [all("data")]);
    closed.close();
    expect(codeOf(() => closed.next(1, 1, () => {}))).toBe("closed");
    const left = await openCursor(engine, [all("data")]);
    await subject.reopen();
    expect(codeOf(() => left.next(1, 1, () => {}))).toBe("closed");
  });
}

function maintenanceTests(subject: Subject): void {
  it("keeps live rows, concurrent writes and a cursor's snapshot through a flush and a compaction", async () => {
    let { engine } = subject;
    write(engine, (batch) => {
      for (let i = 0; i < 300; i++) batch.put("data", number(i), Buffer.alloc(i * 16, i));
    });
    await completion((done) => engine.maintenance.flush(done));
    const cursor = await openCursor(engine, [all("data")]);
    write(engine, (batch) => {
      for (let i = 0; i < 299; i++) batch.delete("data", number(i));
    });
    const compacted = completion((done) => engine.maintenance.compact(all("data"), done));
    put(engine, "data", key("later"), key("1"));
    await compacted;
    await completion((done) =>
      engine.maintenance.compact({ family: "meta", start: key("a"), end: key("b") }, done),
    );
    const inverted = { family: "data", start: key("b"), end: key("a") } as const;
    await completion((done) => engine.maintenance.compact(inverted, done));
    expect(await drain(cursor, 1000, 2 ** 24)).toHaveLength(300);
    cursor.close();
    cursor.close();
    engine = await subject.reopen();
    const { rows } = engine.scan(all("data"), { limit: 10 });
    expect(rows.map(text)).toEqual([text(number(299)), text(Buffer.alloc(299 * 16, 299)), "later", "1"]);
  });

  it("samples rows in proportion to their size, and forgets deleted ones", async () => {
    const { engine } = subject;
    const keys = Array.from({ length: 2000 }, (_, i) => number(i));
    const sampled = (): number =>
      keys.reduce((sum, at) => {
        const row = engine.maintenance.sampledRow("data", at);
        return sum + (row === undefined ? 0 : row.bytes * row.oneIn);
      }, 0);
    for (const value of [Buffer.alloc(94), undefined]) {
      write(engine, (batch) => {
        for (const at of keys) value === undefined ? batch.delete("data", at) : batch.put("data", at, value);
      });
      await completion((done) => engine.maintenance.flush(done));
      const expected = value === undefined ? 0 : 200_000;
      expect(Math.abs(sampled() - expected)).toBeLessThanOrEqual(expected / 2);
      expect(engine.maintenance.sampledBytes(all("data"))).toBe(sampled());
    }
  });

  it("closes while a compaction runs", async () => {
    let { engine } = subject;
    put(engine, "data", key("a"), key("1"));
    engine.maintenance.compact(all("data"), () => {});
    engine = await subject.reopen();
    expect(text(engine.get("data", key("a")))).toBe("1");
  });

  it("reports the disk space", () => {
    const { engine } = subject;
    const { freeBytes, totalBytes } = engine.diskSpace();
    expect(freeBytes).toBeGreaterThan(0);
    expect(totalBytes).toBeGreaterThanOrEqual(freeBytes);
  });
}

function lifecycleTests(subject: Subject): void {
  it("calls back in the order of the writes, synced and unsynced, and counts the syncs", async () => {
    const { engine } = subject;
    // One sync may serve several writes.
    const order: number[] = [];
    const syncsBefore = engine.syncs;
    for (let i = 0; i < 6; i++) {
      const batch = engine.batch();
      batch.put("raft", key(`${i}`), key("v"));
      engine.write(batch, { sync: i % 2 === 0 }, (error) => {
        expect(error).toBeUndefined();
        order.push(i);
      });
    }
    await expect.poll(() => order.length).toBe(6);
    expect(order).toEqual([0, 1, 2, 3, 4, 5]);
    expect(engine.syncs - syncsBefore).toBeGreaterThanOrEqual(1);
    expect(engine.syncs - syncsBefore).toBeLessThanOrEqual(3);
  });

  it("finds everything again after closing and opening", async () => {
    let { engine } = subject;
    put(engine, "data", key("synced"), key("1"));
    write(engine, (batch) => batch.put("meta", key("unsynced"), key("2")), false);
    write(engine, (batch) => batch.delete("data", key("synced")), false);
    engine = await subject.reopen();
    expect(dump(engine, all("data"))).toEqual([]);
    expect(dump(engine, all("meta"))).toEqual(["unsynced=2"]);
    expect(engine.syncs).toBe(0);
  });

  it("rejects a second engine on the same store", async () => {
    await expect(async () => subject.store.open()).rejects.toMatchObject({ code: "locked" });
  });

  it("rejects all calls once closed, and can be closed twice", async () => {
    const { engine } = subject;
    const batch = engine.batch();
    await engine.close();
    await engine.close();
    expect(codeOf(() => engine.get("data", key("a")))).toBe("closed");
    expect(codeOf(() => engine.scan(all("data"), { limit: 1 }))).toBe("closed");
    expect(codeOf(() => engine.cursor([all("data")]))).toBe("closed");
    expect(codeOf(() => engine.write(batch, { sync: true }, () => {}))).toBe("closed");
    await subject.reopen();
  });
}

function sizeTests(subject: Subject): void {
  it("reports the size of a small range exactly and of a large one within a third, also after reopening", async () => {
    let { engine } = subject;
    const rowBytes = 6 + 200;
    for (let from = 0; from < 6000; from += 1000) {
      write(
        engine,
        (batch) => {
          for (let i = from; i < from + 1000; i++) batch.put("data", number(i), Buffer.alloc(200));
        },
        false,
      );
    }
    write(
      engine,
      (batch) => {
        for (let i = 0; i < 6000; i += 2) batch.put("data", number(i), Buffer.alloc(200, 1)); // overwrites
        for (let i = 3000; i < 6000; i++) batch.delete("data", number(i));
      },
      false,
    );
    for (const round of ["before", "after"]) {
      const small = engine.approximateSize({ family: "data", start: number(5), end: number(15) });
      expect(small, round).toEqual({ keys: 10, bytes: 10 * rowBytes });
      const large = engine.approximateSize(all("data"));
      expect(Math.abs(large.keys - 3000) / 3000, round).toBeLessThan(1 / 3);
      expect(Math.abs(large.bytes - 3000 * rowBytes) / (3000 * rowBytes), round).toBeLessThan(1 / 3);
      expect(engine.approximateSize({ family: "data", start: number(3000) }), round).toEqual({
        keys: 0,
        bytes: 0,
      });
      engine = await subject.reopen();
    }
  });

  it("tracks the size of large rows, however few they are and however they change", async () => {
    let { engine } = subject;
    const rowBytes = 8 + 50_000;
    const number = (i: number): Uint8Array => Buffer.from(`${i}`.padStart(8, "0"));
    write(
      engine,
      (batch) => {
        for (let i = 0; i < 100; i++) batch.put("data", number(i), Buffer.alloc(50_000));
      },
      false,
    );
    write(
      engine,
      (batch) => {
        for (let i = 0; i < 20; i++) batch.put("data", number(i), Buffer.alloc(10)); // small ones now
        for (let i = 20; i < 40; i++) batch.delete("data", number(i));
        for (let i = 40; i < 60; i++) batch.put("data", number(i), Buffer.alloc(50_000, 1));
      },
      false,
    );
    for (const round of ["before", "after"]) {
      const some = engine.approximateSize({ family: "data", start: number(70), end: number(100) });
      expect(some, round).toEqual({ keys: 30, bytes: 30 * rowBytes });
      const small = engine.approximateSize({ family: "data", start: number(0), end: number(40) });
      expect(small, round).toEqual({ keys: 20, bytes: 20 * 18 });
      const { bytes } = engine.approximateSize(all("data"));
      expect(Math.abs(bytes - 60 * rowBytes) / (60 * rowBytes), round).toBeLessThan(0.01);
      engine = await subject.reopen();
    }
  });
}

function modelTest(subject: Subject): void {
  it("equals a sorted list under any changes, scans and cursors, as does the overlay before it is written", async () => {
    const { engine } = subject;
    await fc.assert(
      fc.property(
        fc.array(fc.array(change, { maxLength: 8 }), { maxLength: 12 }),
        query,
        async (batches, query) => {
          const model = new Map<string, string>();
          write(
            engine,
            (batch) => {
              for (const row of dump(engine, all("data")))
                batch.delete("data", key(row.slice(0, row.indexOf("="))));
            },
            false,
          );
          for (const [turn, changes] of batches.entries()) {
            const overlay = new OverlayBatch(engine);
            const before = await openCursor(engine, [all("data")]);
            const old = expected(model, {});
            for (const { k, v } of changes) {
              if (v === undefined) overlay.delete("data", key(k));
              else overlay.put("data", key(k), key(v));
              if (v === undefined) model.delete(k);
              else model.set(k, v);
              expect(text(overlay.get("data", key(k)))).toBe(v);
            }
            expect(dumpWith(overlay, query)).toEqual(expected(model, query));
            engine.write(overlay.batch, { sync: turn % 4 === 0 }, () => {});
            expect(dumpWith(engine, query)).toEqual(expected(model, query));
            expect(await drain(before, 2, 1 << 20)).toEqual(old.map((row) => `data/${row}`));
            before.close();
          }
        },
      ),
      { numRuns: 30 },
    );
  });
}

interface Query {
  readonly start?: string;
  readonly end?: string | undefined;
  readonly limit?: number;
  readonly reverse?: boolean;
}

const keyChars: fc.Arbitrary<string> = fc.string({ unit: fc.constantFrom("a", "b", "~"), maxLength: 4 });
const change: fc.Arbitrary<{ k: string; v: string | undefined }> = fc.record({
  k: keyChars,
  v: fc.option(fc.constantFrom("1", "22", "333"), { nil: undefined }),
});
const query: fc.Arbitrary<Required<Query>> = fc.record({
  start: keyChars,
  end: fc.option(keyChars, { nil: undefined }),
  limit: fc.integer({ min: 1, max: 20 }),
  reverse: fc.boolean(),
}) as fc.Arbitrary<Required<Query>>;

function expected(model: ReadonlyMap<string, string>, query: Query): string[] {
  const { start = "", end, limit = Number.POSITIVE_INFINITY, reverse = false } = query;
  const inside = [...model.keys()].filter((k) => k >= start && (end === undefined || k < end)).sort();
  return (reverse ? inside.reverse() : inside).slice(0, limit).map((k) => `${k}=${model.get(k)}`);
}

function dumpWith(from: Pick<Engine, "scan">, query: Required<Query>): string[] {
  const start = key(query.start);
  const range: Range =
    query.end === undefined ? { family: "data", start } : { family: "data", start, end: key(query.end) };
  return pairs(from.scan(range, { limit: query.limit, reverse: query.reverse }).rows);
}

function dump(engine: Engine, range: Range): string[] {
  return pairs(engine.scan(range, { limit: 1_000_000 }).rows);
}

async function openCursor(engine: Engine, ranges: readonly Range[]): Promise<RangeCursor> {
  let cursor: RangeCursor | undefined;
  await new Promise<void>((resolve) => {
    cursor = engine.cursor(ranges, resolve);
  });
  return cursor as RangeCursor;
}

async function drain(cursor: RangeCursor, limit: number, maxBytes: number): Promise<string[]> {
  const seen: string[] = [];
  const next = () => nextPage(cursor, limit, maxBytes);
  for (let page = await next(); page !== undefined; page = await next()) {
    for (const row of pairs(page.rows)) seen.push(`${page.family}/${row}`);
  }
  return seen;
}

function pairs(rows: readonly Uint8Array[]): string[] {
  const found: string[] = [];
  for (let at = 0; at < rows.length; at += 2) found.push(`${text(rows[at])}=${text(rows[at + 1])}`);
  return found;
}

function write(engine: Engine, fill: (batch: ReturnType<Engine["batch"]>) => void, sync = true): void {
  const batch = engine.batch();
  fill(batch);
  engine.write(batch, { sync }, (error) => expect(error).toBeUndefined());
}

async function deleteAllRows(engine: Engine): Promise<void> {
  const batch = engine.batch();
  for (const family of families) {
    const { rows } = engine.scan(all(family), { limit: 1_000_000 });
    for (let at = 0; at < rows.length; at += 2) batch.delete(family, rows[at] as Uint8Array);
  }
  await completion((done) => engine.write(batch, { sync: true }, done));
}

function completion(start: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) =>
    start((error) => (error === undefined ? resolve() : reject(error))),
  );
}

function put(engine: Engine, family: Family, at: Uint8Array, value: Uint8Array): void {
  write(engine, (batch) => batch.put(family, at, value));
}

function codeOf(run: () => unknown): string | undefined {
  try {
    run();
  } catch (error) {
    return error instanceof StorageError ? error.code : String(error);
  }
  return undefined;
}

function all(family: Family): Range {
  return { family, start: bytes() };
}

function number(i: number): Buffer {
  return key(String(i).padStart(6, "0"));
}

function key(name: string): Buffer {
  return Buffer.from(name, "latin1");
}

function bytes(...values: number[]): Uint8Array {
  return new Uint8Array(values);
}

function plain(value: Uint8Array | undefined): number[] | undefined {
  return value && [...value];
}

function text(value: Uint8Array | undefined): string | undefined {
  return value && Buffer.from(value).toString("latin1");
}
