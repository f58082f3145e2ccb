import { describe, expect, it, vi } from "vitest";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import { openStack } from "../assembly/stack.ts";
import type { Family } from "../contract/engine.ts";
import { isDamage, StorageError } from "../contract/errors.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { pressureOf } from "../limits/write-pressure.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { writeLogKey } from "./log-rows.ts";
import { rowHeaderBytes } from "./rows.ts";

const journal = {
  fileBytes: 2048,
  journalBytes: 2 ** 20,
  chunkBytes: 512,
  lagBytes: 256,
  stateLagBytes: 256,
  hotLagBytes: 256,
};
const limits = { journal, cache: { bytes: 4096, rows: 64 }, reclaim: reclaimLimits };
const entryKey = writeLogKey({ log: 258, counter: 1 });

function fixture(disk = new MemoryDisk(), files = new MemoryFiles(disk)) {
  const clock = new VirtualClock();
  const base = openMemory(disk, { clock });
  const onDamage = vi.fn();
  const engine = openStack({
    base,
    files,
    limits,
    clock,
    random: seededRandom(1),
    logger: silentLogger,
    onDamage,
  });
  const put = (family: Family, key: Uint8Array): Error | undefined => {
    const batch = engine.batch();
    const done = vi.fn();
    batch.put(family, key, Buffer.alloc(100));
    engine.write(batch, { sync: true }, done);
    return done.mock.calls[0]![0];
  };
  const fill = (): void => {
    for (let i = 0; i < 30; i++) put("data", Buffer.of(i));
  };
  return { disk, clock, base, engine, onDamage, put, fill };
}

/** @param offset - from the key of a log entry that is only in a file */
function withFlippedBit(offset: number) {
  const made = fixture();
  made.put("raft", entryKey);
  made.fill();
  for (const file of made.disk.folder.files.values()) {
    const at = Buffer.from(file.content).indexOf(entryKey);
    if (at >= 0) file.content[at + offset]! ^= 4;
  }
  return made;
}

describe.each([
  ["value", entryKey.length + 50],
  ["length", -rowHeaderBytes / 2],
  ["length's highest byte", -1],
])("R104: a log entry with a flipped bit in its %s", (_, offset) => {
  it("is not read", () => {
    const { engine, onDamage } = withFlippedBit(offset);
    expect(() => engine.get("raft", entryKey)).toThrow(StorageError);
    expect(onDamage).toHaveBeenCalledOnce();
    expect(() => engine.scan({ family: "raft", start: entryKey }, { limit: 1 })).toThrow(StorageError);
  });

  it("does not move to the base, where it would get a valid checksum", async () => {
    const { engine, base, clock } = withFlippedBit(offset);
    const flushed = vi.fn();
    engine.maintenance.flush(flushed);
    clock.advance(1_000);
    expect(base.get("raft", entryKey)).toBeUndefined();
    expect(flushed.mock.calls[0]![0]).toSatisfy(isDamage);
    await engine.close();
  });
});

it("R7: a journal that cannot be replayed closes its files", () => {
  const { disk } = withFlippedBit(0);
  disk.crash(seededRandom(1));
  disk.folder.files.delete([...disk.folder.files.keys()][0]!);
  const files = new MemoryFiles(disk);
  const close = vi.spyOn(files, "close");
  expect(() => fixture(disk, files)).toThrow(StorageError);
  expect(close).toHaveBeenCalledOnce();
});

describe("R8: a failure for which no write waits", () => {
  it("is reported with its cause by the next write", () => {
    const { disk, clock, put } = fixture();
    put("data", Buffer.of(1));
    disk.faults.failSyncs = true;
    clock.advance(1_500);
    expect(put("data", Buffer.of(2))).toMatchObject({
      code: "stopped",
      cause: { message: "input/output error" },
    });
  });

  it("ends the backpressure of a stall, which would prevent that write", () => {
    const { disk, clock, engine, fill } = fixture();
    disk.faults.slowTables = { bytesPerS: 0, debtBytesMax: 1 };
    fill();
    expect(pressureOf(engine).isFull).toBe(true);
    disk.faults.slowTables = undefined;
    disk.faults.failWrites = true;
    clock.advance(100);
    expect(pressureOf(engine)).toMatchObject({ isFull: false, bytesPerS: Number.POSITIVE_INFINITY });
  });
});
