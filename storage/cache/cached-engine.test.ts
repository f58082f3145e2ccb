import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { CachedEngine } from "./cached-engine.ts";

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
