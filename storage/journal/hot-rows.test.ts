import { expect, it } from "vitest";
import { groupRow, metaTags, noBytes } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Batch, Done, Engine, WriteOptions } from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { keyText } from "../rows/key-text.ts";
import { changesOf } from "../rows/op-batch.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";

const kibibyte = 1024;
/** The short lag holds about 140 rows of this test, and the long one 4,400. */
const limits = {
  fileBytes: 512 * kibibyte,
  journalBytes: 8192 * kibibyte,
  chunkBytes: 64 * kibibyte,
  lagBytes: 16 * kibibyte,
  stateLagBytes: 16 * kibibyte,
  hotLagBytes: 512 * kibibyte,
};
const userRows = { family: "data", start: noBytes } as const;

class CountingBase extends EngineWrapper {
  userRows = 0;

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    this.userRows += changesOf(batch).families.filter((family) => family === "data").length;
    this.inner.write(batch, options, done);
  }
}

class Fixture {
  readonly clock = new VirtualClock();
  readonly base: CountingBase;
  readonly engine: Engine;
  readonly #random = seededRandom(1);

  constructor(disk = new MemoryDisk()) {
    const { clock } = this;
    const random = seededRandom(disk.crashes);
    this.base = new CountingBase(openMemory(disk));
    this.engine = new JournaledEngine(this.base, { files: new MemoryFiles(disk), clock, random, limits });
  }

  /** Puts random ones of `keys` keys, 20 in each batch, to which `extend` may add changes. */
  put(count: number, keys: number, extend?: (batch: Batch) => void): void {
    for (let written = 0; written < count; written += 20) {
      const batch = this.engine.batch();
      for (let row = 0; row < 20; row++)
        batch.put("data", groupRow(0, this.#random.below(keys)), Buffer.alloc(100, this.#random.below(256)));
      extend?.(batch);
      this.engine.write(batch, { sync: true }, (error) => expect(error).toBeUndefined());
      this.clock.advance(10);
    }
  }

  /** The rows that the base receives when the node has been idle. */
  drain(): number {
    const before = this.base.userRows;
    this.clock.advance(4100);
    return this.base.userRows - before;
  }
}

function rowsOf(engine: Engine): string[] {
  return engine.scan(userRows, { limit: 10_000 }).rows.map((row) => keyText(row));
}

it("few writes of often overwritten keys reach the base, and all their rows once the node is idle", () => {
  const fixture = new Fixture();
  fixture.put(20_000, 1000);
  expect(fixture.base.userRows).toBeLessThan(1000);
  expect(fixture.drain()).toBeGreaterThan(900);
  expect(rowsOf(fixture.base)).toEqual(rowsOf(fixture.engine));
});

it("rows that are rarely overwritten keep the short lag", () => {
  const fixture = new Fixture();
  fixture.put(20_000, 1_000_000);
  expect(fixture.drain()).toBeLessThan(250);
});

it("the long lag ends when the overwrites end", () => {
  const fixture = new Fixture();
  fixture.put(10_000, 1000);
  fixture.put(20_000, 1_000_000);
  expect(fixture.drain()).toBeLessThan(250);
});

it.each<[string, (engine: Engine) => void]>([
  ["scans", (engine) => engine.scan(userRows, { limit: 1 })],
  ["cursors", (engine) => engine.cursor([userRows]).close()],
])("rows keep the short lag while %s read them", (_, read) => {
  const fixture = new Fixture();
  fixture.put(10_000, 1000);
  fixture.put(4000, 1000, () => read(fixture.engine));
  expect(fixture.drain()).toBeLessThan(250);
});

it("deletes and scans in other families do not end the long lag", () => {
  const fixture = new Fixture();
  let deleted = 0;
  fixture.put(20_000, 1000, (batch) => {
    for (let row = 0; row < 5; row++) batch.delete("meta", groupRow(metaTags.shardVersionBlocks, deleted++));
    fixture.engine.scan({ family: "meta", start: noBytes }, { limit: 1 });
  });
  expect(fixture.base.userRows).toBeLessThan(1000);
});

it("R36: rows are held for a quarter of a file on a disk where the journal cannot grow", () => {
  const disk = new MemoryDisk();
  disk.faults.occupiedBytes = disk.totalBytes - 4 * limits.fileBytes;
  const fixture = new Fixture(disk);
  fixture.put(20_000, 3000);
  expect(fixture.drain()).toBeLessThan(1100);
});

it("R14: a replay restores the held rows, and writes each key once per file", () => {
  const disk = new MemoryDisk();
  const before = new Fixture(disk);
  before.put(20_000, 1000);
  const rows = rowsOf(before.engine);
  disk.crash(seededRandom(2), { keep: "none" });
  const after = new Fixture(disk);
  expect(after.base.userRows).toBeLessThanOrEqual(2000);
  expect(rowsOf(after.engine)).toEqual(rows);
});
