// @module-tag slow
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type DiskUsage, noBytes } from "#proto";
import { silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { measureDataDirectory } from "../disk/disk-usage.ts";
import { openDataDirectory } from "./data-directory.ts";

const mebibyte = 2 ** 20;
let dir: string;
let clock: VirtualClock;
let engine: Engine;

async function open(): Promise<void> {
  clock = new VirtualClock();
  engine = await openDataDirectory(dir, { logger: silentLogger, clock });
}

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "kvorum-reclaim-"));
  return open();
});
afterEach(async () => {
  await engine.close();
  rmSync(dir, { recursive: true });
});

/** Advances the engine's clock while its real I/O proceeds. */
async function until(holds: (usage: DiskUsage) => boolean): Promise<DiskUsage> {
  for (; ; await delay(2)) {
    const usage = await measureDataDirectory(dir);
    if (holds(usage)) return usage;
    clock.advance(250);
  }
}

async function completion(start: (done: (error?: Error) => void) => void): Promise<DiskUsage> {
  const results: (Error | undefined)[] = [];
  start((error) => results.push(error));
  await until(() => results.length > 0);
  expect(results).toEqual([undefined]);
  return measureDataDirectory(dir);
}

function change(from: number, to: number, valueBytes?: number): Promise<DiskUsage> {
  const batch = engine.batch();
  for (let i = from; i < to; i++) {
    const key = Buffer.from(String(i).padStart(6, "0"));
    if (valueBytes === undefined) batch.delete("data", key);
    else batch.put("data", key, randomBytes(valueBytes));
  }
  return completion((done) => engine.write(batch, { sync: true }, done));
}

it.each([
  { kind: "tables", rows: 4000, valueBytes: 1000, restarts: false },
  { kind: "blobs", rows: 100, valueBytes: 40_000, restarts: true },
] as const)(
  "RocksDB's files shrink by themselves after deletes: %j",
  async ({ kind, rows, valueBytes, restarts }) => {
    expect((await change(0, rows, valueBytes)).journal).toBeGreaterThan(3 * mebibyte);
    const full = await completion((done) => engine.maintenance.flush(done));
    expect(full[kind]).toBeGreaterThan(rows * valueBytes);
    expect(full.journal).toBe(mebibyte);
    expect(full.wal).toBeLessThan(4096);

    await change(0, rows * 0.9);
    if (restarts) {
      await until(() => engine.maintenance.reclamation().garbageBytes >= rows * 0.9 * valueBytes);
      await engine.close();
      await open();
    }
    await until(({ tables, blobs }) => tables + blobs < full[kind] / 4);
    expect(engine.scan({ family: "data", start: noBytes }, { limit: rows }).rows).toHaveLength(
      2 * (rows / 10),
    );
  },
);
