import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { CachedEngine, readsPerFit } from "./cached-engine.ts";

it("returns the last written value, whether or not the row was cached (R18)", () => {
  const base = openMemory(new MemoryDisk());
  const engine = new CachedEngine(base, { bytes: 8192, rows: 64 });
  const random = seededRandom("cached engine");
  const rows = new Map<number, string>();
  let baseReads = 0;
  const read = base.get.bind(base);
  base.get = (...wanted) => {
    baseReads += 1;
    return read(...wanted);
  };
  const reads = 20_000;
  for (let i = 0; i < reads; i++) {
    const number = random.below(50);
    const key = Buffer.from(`key-${number}`);
    if (random.below(4) === 0) {
      const batch = engine.batch();
      rows.delete(number);
      if (random.below(3) === 0) batch.delete("data", key);
      else {
        rows.set(number, random.hex(8));
        batch.put("data", key, Buffer.from(rows.get(number) ?? ""));
      }
      engine.write(batch, { sync: false }, () => {});
    }
    const other = random.below(50);
    expect(engine.get("data", Buffer.from(`key-${other}`))?.toString()).toBe(rows.get(other));
  }
  expect(baseReads).toBeLessThan(reads * 0.8);
});

it("counts hits and misses, and divides what the indexes leave between both caches", () => {
  const block = { hits: 0, misses: 0, usedBytes: 8192, capacityBytes: 8192 };
  let leftBytes = 2 * 8192;
  const blocks = {
    usage: () => block,
    resize: (bytes: number) => Object.assign(block, { capacityBytes: bytes }),
    indexMemory: () => ({ usedBytes: 0, limitBytes: 0 }),
    drop: (done: () => void) => done(),
    fitBudget: () => leftBytes,
  };
  const engine = new CachedEngine(openMemory(new MemoryDisk()), { bytes: 8192, rows: 64 }, blocks);
  const batch = engine.batch();
  for (let i = 0; i < 256; i++) batch.put("data", Buffer.of(i), Buffer.alloc(100));
  engine.write(batch, { sync: false }, () => {});
  leftBytes = 2 * 6000;
  for (let i = 0; i < readsPerFit; i++) engine.get("data", Buffer.of((i >> 1) & 255));
  const half = readsPerFit / 2;
  expect(engine.caches.usage().row).toMatchObject({ hits: half, misses: half, capacityBytes: 6000 });
  expect(block.capacityBytes).toBe(6000);
  engine.scan({ family: "data", start: Buffer.of() }, { limit: 1 });
  engine.get("raft", Buffer.of(1));
  expect(engine.caches.readMisses).toBe(half + 1);
});
