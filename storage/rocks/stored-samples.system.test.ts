// @module-tag slow
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { noBytes } from "#proto";
import { RocksDatabase } from "./rocks-database.ts";
import { StoredSamples } from "./stored-samples.ts";

const limits = { bytesMin: 64 * 1024, bytesMax: 64 * 1024 };
const rows = 6000;
let root: string;
let db: RocksDatabase;

/** Starts with the samples that data format 3 has for rows of 64 KiB: one for each. */
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "kvorum-samples-"));
  db = new RocksDatabase(root, 2 ** 25);
  db.write((transaction) => {
    for (let i = 0; i < rows; i++)
      db.columns.samples.native.putSync(Buffer.from(`\x01key/${i}`), Buffer.of(0, 1, 0, 0), transaction);
  });
});
afterEach(() => {
  db.close();
  rmSync(root, { recursive: true });
});

const estimateOf = ({ samples }: StoredSamples) => samples.estimate("data", noBytes, undefined);

function expectThinned(stored: StoredSamples, keys: number): void {
  expect(stored.samples.heapBytes).toBeLessThanOrEqual(limits.bytesMax);
  expect(Math.abs(estimateOf(stored).keys / keys - 1)).toBeLessThan(0.12);
  const reopened = new StoredSamples(db, limits);
  expect([reopened.wasThinned, estimateOf(reopened)]).toEqual([false, estimateOf(stored)]);
}

it("R11: the first opening thins a release's samples, and stores their rates", () => {
  const stored = new StoredSamples(db, limits);
  expect(stored.wasThinned).toBe(true);
  expectThinned(stored, rows);
  const { samples } = db.columns;
  const iterator = samples.iterate({ start: noBytes }, { reverse: false, fillCache: false })!;
  const found = samples.read(iterator, rows, 2 ** 30).rows;
  iterator.return();
  expect(found.length / 2).toBe(estimateOf(stored).samples);
  expect(found[1]).toEqual(Buffer.of(0, 1, 0, 0, 3));
});

it("R11: an interrupted thinning continues at the next opening", () => {
  const write = db.write.bind(db);
  vi.spyOn(db, "write")
    .mockImplementationOnce(write)
    .mockImplementationOnce(() => {
      throw new Error("EIO");
    });
  expect(() => new StoredSamples(db, limits)).toThrow(expect.objectContaining({ code: "open_failed" }));
  expectThinned(new StoredSamples(db, limits), rows);
});

it("R102: writes thin the stored samples too", () => {
  const stored = new StoredSamples(db, limits);
  for (let from = rows; from < 4 * rows; from += 100) {
    for (let i = from; i < from + 100; i++) stored.samples.change("data", Buffer.from(`key/${i}`), 2 ** 16);
    stored.thinAfter(100);
    stored.writeWith(() => {});
  }
  expectThinned(stored, 4 * rows);
});
