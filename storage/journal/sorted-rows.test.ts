import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { metaTags } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Batch } from "../contract/engine.ts";
import { keyText } from "../rows/key-text.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";
import { RowTable } from "./row-table.ts";

/** Some rows reach the base, and others are only in the journal. */
const limits = {
  fileBytes: 2048,
  journalBytes: 6144,
  chunkBytes: 1024,
  lagBytes: 256,
  stateLagBytes: 1536,
  hotLagBytes: 1536,
};

/** State rows, and other rows on both sides of them. */
const tag = fc.constantFrom(
  ...[metaTags.hostApplied, metaTags.shardState].flatMap((tag) => [tag - 1, tag, tag + 1]),
);
const key = fc
  .tuple(tag, fc.array(fc.nat({ max: 2 }), { maxLength: 2 }))
  .map(([tag, rest]) => Buffer.of(tag, ...rest));
const change = fc.record({ key, deletes: fc.boolean() });
const range = fc.record({ start: key, end: fc.option(key, { nil: undefined }), reverse: fc.boolean() });
const turn = fc.record({
  changes: fc.array(change, { maxLength: 20 }),
  scans: fc.array(range, { minLength: 6, maxLength: 12 }),
});

it("scans between writes return the same rows, whether or not they use the sorted index", async () => {
  await fc.assert(
    fc.property(fc.array(turn, { maxLength: 12 }), (turns) => {
      const disk = new MemoryDisk();
      const options = {
        files: new MemoryFiles(disk),
        clock: new VirtualClock(),
        random: seededRandom(1),
        limits,
      };
      const engine = new JournaledEngine(openMemory(disk), options);
      const model = openMemory(new MemoryDisk());
      for (const { changes, scans } of turns) {
        const batches: readonly [Batch, Batch] = [engine.batch(), model.batch()];
        for (const batch of batches)
          for (const { key, deletes } of changes)
            if (deletes) batch.delete("meta", key);
            else batch.put("meta", key, Buffer.from(`value of ${key} ${batch.size}`));
        engine.write(batches[0], { sync: true }, () => {});
        model.write(batches[1], { sync: true }, () => {});
        for (const { start, end, reverse } of scans) {
          const where = { family: "meta", start, ...(end === undefined ? {} : { end }) } as const;
          const [found, wanted] = [engine, model].map((each) =>
            each.scan(where, { limit: 5, reverse }).rows.map(keyText),
          );
          expect(found).toEqual(wanted);
        }
      }
    }),
  );
});

it("does not search the whole table for each scan while thousands of groups are created and opened", () => {
  const disk = new MemoryDisk();
  const options = { files: new MemoryFiles(disk), clock: new VirtualClock(), random: seededRandom(1) };
  const engine = new JournaledEngine(openMemory(disk), options);
  const searches = vi.spyOn(RowTable.prototype, "positions");
  onTestFinished(() => searches.mockRestore());
  for (let group = 0; group < 2_000; group++) {
    const start = Buffer.from(`group ${group}/`);
    const batch = engine.batch();
    batch.put("history", start, start);
    engine.write(batch, { sync: false }, () => {});
    const end = Buffer.from(`group ${group}0`);
    expect(engine.scan({ family: "history", start, end }, { limit: 5 }).rows).toEqual([start, start]);
    expect(engine.scan({ family: "data", start, end }, { limit: 5 }).rows).toEqual([]);
  }
  expect(searches.mock.calls.length).toBeLessThan(20);
});
