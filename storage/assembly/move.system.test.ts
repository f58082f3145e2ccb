import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { realClock, silentLogger } from "#runtime";
import type { CursorPage, Engine, Erased, Range } from "../contract/engine.ts";
import { PackedRows } from "../rows/packed-rows.ts";
import { copyAsCrashed } from "../testing/crash-copy.ts";
import { nextPage } from "../testing/next-page.ts";
import { openDataDirectory } from "./data-directory.ts";

const keyOf = (at: number) => Buffer.from(`key${100_000 + at}`);
const all: Range = { family: "data", start: Buffer.of() };
const rangeOf = (from: number, to: number): Range => ({ ...all, start: keyOf(from), end: keyOf(to) });
const textsOf = (rows: readonly Uint8Array[]) => rows.map((field) => Buffer.from(field).toString());
const rowsIn = (engine: Engine, range: Range) => textsOf(engine.scan(range, { limit: 100_000 }).rows);
const count = (engine: Engine, range: Range) => rowsIn(engine, range).length / 2;

/** A real data directory. Opening it fails if the write chain has a hole (R116). */
async function fixture(fill?: (dir: string) => void) {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-move-"));
  const live = join(folder, "live");
  fill?.(live);
  const engine = await openDataDirectory(live, { logger: silentLogger, clock: realClock() });
  onTestFinished(async () => {
    await engine.close();
    rmSync(folder, { recursive: true });
  });
  const ingest = promisify(engine.ingest.bind(engine));
  /** Puts the keys [from, to), or deletes them without a value. It is synced. */
  const write = (from: number, to: number, value?: string): Promise<void> => {
    const batch = engine.batch();
    for (let at = from; at < to; at++) {
      if (value === undefined) batch.delete("data", keyOf(at));
      else batch.put("data", keyOf(at), Buffer.from(value));
    }
    return promisify(engine.write.bind(engine))(batch, { sync: true });
  };
  const erase = (range: Range, limit = 600): Promise<Erased> =>
    new Promise((resolve, reject) =>
      engine.erase(range, limit, (erased) => (erased instanceof Error ? reject(erased) : resolve(erased))),
    );
  return {
    engine,
    write,
    erase,
    ingest,
    prepare: async () => expect(await new Promise((done) => engine.prepareIngest(done))).toBe(true),
    eraseAll: async (range: Range | undefined) => {
      for (let rest = range; rest !== undefined;) rest = (await erase(rest)).rest;
    },
    /** Syncs the thread's writes, and then makes a write that relies on them. */
    commit: async () => {
      await ingest(PackedRows.of({ family: "data", rows: [] }), { sync: true });
      await write(90_000, 90_001, "committed");
    },
    /** Opens the store as `kill -9` would leave it now. */
    crash: () => fixture((dir) => copyAsCrashed(live, dir)),
  };
}

describe("an erase in RocksDB", () => {
  const removed = rangeOf(100, 2_900);

  it("R126: survives a crash after any step, and no replay restores a row", async () => {
    const store = await fixture();
    await store.write(0, 3_000, "old");
    await store.prepare();
    for (let rest: Range | undefined = removed, steps = 0; rest !== undefined; steps++) {
      rest = (await store.erase(rest)).rest;
      if (steps > 5) continue;
      const restarted = await store.crash();
      await restarted.prepare();
      await restarted.eraseAll(removed);
      await restarted.commit();
      const { engine } = await restarted.crash();
      expect([count(engine, removed), count(engine, rangeOf(0, 3_000))]).toEqual([0, 200]);
      expect(engine.maintenance.sampledBytes(removed)).toBe(0);
    }
    await store.commit();
    expect(count((await store.crash()).engine, rangeOf(0, 3_000))).toBe(200);
  });

  it("R126: is seen by the row cache, the samples, the counts and the garbage map", async () => {
    const { engine, write, prepare, eraseAll, commit, crash } = await fixture();
    await write(0, 3_000, "v".repeat(200));
    await prepare();
    const small = rangeOf(90, 110);
    const sampledBytes = engine.maintenance.sampledBytes(removed);
    expect(engine.get("data", keyOf(105))).toBeDefined();
    expect(engine.approximateSize(small).keys).toBe(20);
    await eraseAll(removed);
    expect(engine.get("data", keyOf(105))).toBeUndefined();
    expect(engine.approximateSize(small).keys).toBe(10);
    expect(engine.maintenance.sampledBytes(removed)).toBe(0);
    expect(engine.maintenance.reclamation().garbageBytes).toBeGreaterThan(sampledBytes);
    await commit();
    expect((await crash()).engine.maintenance.reclamation().garbageBytes).toBeGreaterThan(sampledBytes / 2);
  });

  it("returns keys of any length without values, and keeps to an empty or unbounded range", async () => {
    const { engine, write, prepare, erase, eraseAll } = await fixture();
    const long = Buffer.alloc(70_000, "z");
    const batch = engine.batch();
    batch.put("data", long, Buffer.alloc(100_000));
    engine.write(batch, { sync: false }, () => {});
    await write(0, 3, "value");
    await prepare();
    for (const empty of [rangeOf(2, 1), { ...all, end: Buffer.of() }])
      expect(await erase(empty)).toMatchObject({ keys: { size: 0 }, rest: undefined });
    expect(textsOf((await erase(all, 1)).keys.rows)).toEqual([`${keyOf(0)}`, ""]);
    await eraseAll({ ...all, start: keyOf(2) });
    expect(rowsIn(engine, all)).toEqual([`${keyOf(1)}`, "value"]);
    await eraseAll({ ...all, start: long });
  });
});

describe("a copy in pages between two stores", () => {
  async function pagesOf(engine: Engine): Promise<CursorPage[]> {
    const cursor = engine.cursor([all]);
    const pages: CursorPage[] = [];
    for (let page = await nextPage(cursor, 500, 2 ** 20); page; page = await nextPage(cursor, 500, 2 ** 20))
      pages.push(page);
    cursor.close();
    return pages;
  }

  it("R4: merges the pages that the journal has changed, and leaves the others packed", async () => {
    const { engine, write, prepare } = await fixture();
    await write(10, 3_000, "old");
    await prepare();
    const changes = [
      write(0, 1, "first"),
      write(700, 701, "new"),
      write(701, 702),
      write(5_000, 5_001, "last"),
    ];
    const wanted = rowsIn(engine, all);
    const reading = pagesOf(engine);
    await Promise.all([...changes, write(2_000, 2_100, "later")]);
    const pages = await reading;
    expect(pages.flatMap(({ rows }) => textsOf(rows))).toEqual(wanted);
    const packedRows = pages.reduce((sum, page) => sum + (page instanceof PackedRows ? page.size : 0), 0);
    expect(packedRows).toBeGreaterThanOrEqual(1_990);
  });

  it("R4: can start again after a crash at any page, and is whole after its sync", async () => {
    const source = await fixture();
    await source.write(0, 2_000, "new");
    await source.prepare();
    const pages = (await pagesOf(source.engine)).map((page) => PackedRows.of(page));
    const target = await fixture();
    await target.write(0, 300, "old");
    await target.write(0, 300);
    await target.prepare();
    const [claimed, small] = [rangeOf(0, 2_000), rangeOf(0, 20)];
    expect([count(target.engine, claimed), target.engine.approximateSize(small).keys]).toEqual([0, 0]);
    for (const [at, page] of pages.entries()) {
      await target.ingest(page, { sync: false });
      if (at > 3) continue;
      const restarted = await target.crash();
      await restarted.prepare();
      await restarted.eraseAll(claimed);
      expect(count(restarted.engine, claimed)).toBe(0);
      for (const again of pages) await restarted.ingest(again, { sync: false });
      await restarted.commit();
      expect(rowsIn((await restarted.crash()).engine, claimed)).toEqual(rowsIn(source.engine, claimed));
    }
    expect([count(target.engine, claimed), target.engine.approximateSize(small).keys]).toEqual([2_000, 20]);
    await target.commit();
    const { engine } = await target.crash();
    expect(rowsIn(engine, claimed)).toEqual(rowsIn(source.engine, claimed));
    expect(engine.maintenance.sampledBytes(claimed)).toBe(source.engine.maintenance.sampledBytes(claimed));
  });
});
