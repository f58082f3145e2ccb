import { describe, expect, it } from "vitest";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { MemoryFile } from "../testing/memory-folder.ts";
import { JournaledEngine } from "./journaled-engine.ts";
import { pageOf, readFileName, readRecordHeader, writeRecordHeader } from "./records.ts";

const mebibyte = 2 ** 20;
/** Limits that produce several files, and keep all rows out of the base. */
const limits = {
  fileBytes: 1024,
  journalBytes: mebibyte,
  chunkBytes: 4096,
  lagBytes: mebibyte,
  stateLagBytes: mebibyte,
  hotLagBytes: mebibyte,
};

function open(disk: MemoryDisk, clock: VirtualClock = new VirtualClock()): Engine {
  return new JournaledEngine(openMemory(disk), {
    files: new MemoryFiles(disk),
    clock,
    random: seededRandom(disk.crashes),
    limits,
  });
}

function put(engine: Engine, key: string, sync = true): void {
  const batch = engine.batch();
  batch.put("data", Buffer.from(key), Buffer.from(`value of ${key}`));
  engine.write(batch, { sync }, () => {});
}

/** Counts the recovered keys. They were written in order, so a prefix has no gaps. */
function count(engine: Engine): number {
  const { rows } = engine.scan({ family: "data", start: Buffer.of() }, { limit: 1000 });
  const keys = rows.filter((_, at) => at % 2 === 0).map(String);
  expect(keys).toEqual(keys.map((_, at) => name(at)));
  return keys.length;
}

const name = (at: number): string => `key ${String(at).padStart(3, "0")}`;

type Files = readonly (readonly [string, Buffer])[];

/** Returns the files, oldest first, of a journal whose process wrote `puts` rows and died after `idleMs`. */
function journalOf(puts: number, idleMs = 0): Files {
  const disk = new MemoryDisk();
  const clock = new VirtualClock();
  const engine = open(disk, clock);
  for (let i = 0; i < puts; i++) put(engine, name(i));
  clock.advance(idleMs);
  return [...disk.folder.files]
    .map(([file, { content }]) => [file, Buffer.from(content)] as const)
    .sort(([a], [b]) => (readFileName(a)?.number ?? 0) - (readFileName(b)?.number ?? 0));
}

/** Opens a journal with these files. Returns the number of rows, or the error code. */
function outcome(files: Files): number | string {
  const disk = new MemoryDisk();
  for (const [file, content] of files) {
    const stored = new MemoryFile(content.length);
    stored.write(0, content);
    disk.folder.files.set(file, stored);
  }
  try {
    return count(open(disk));
  } catch (error) {
    if (!StorageError.is(error)) throw error;
    return error.code;
  }
}
const puts = 66;

/** The same files with one of them changed. */
function withFile(files: Files, at: number, change: (content: Buffer) => Buffer | undefined): Files {
  return files.flatMap(([file, content], i) => {
    if (i !== at) return [[file, content] as const];
    const changed = change(Buffer.from(content));
    return changed === undefined ? [] : [[file, changed] as const];
  });
}

function flipped(content: Buffer, at: number): Buffer {
  content[at] = (content[at] ?? 0) ^ (1 << (at % 8));
  return content;
}

/** Index of the last file with records. An empty spare file follows it. */
function newestOf(files: Files): number {
  return files.findLastIndex(([, content]) => content.readUInt32LE() !== 0);
}

describe("a journal of several files", () => {
  const files = journalOf(puts);
  const newest = newestOf(files);

  it("is recovered completely after a process crash", () => {
    expect(newest).toBeGreaterThan(3);
    expect(outcome(files)).toBe(puts);
  });

  it("is recovered beside a file of another program", () => {
    expect(outcome([...files, [".DS_Store", Buffer.from("other")]])).toBe(puts);
  });

  it("is rejected if a valid record claims that the previous file is empty (R7)", () => {
    const id = readFileName(files[newest]![0])!;
    const changed = withFile(files, newest, (content) => {
      const page = pageOf(content);
      writeRecordHeader(page, 0, id, { ...readRecordHeader(page, 0, id)!, syncedOffset: 0 });
      return content;
    });
    expect(outcome(changed)).toBe("truncated_recovery");
  });

  /** The offset after the last record. */
  const end = (files[newest]?.[1].lastIndexOf(name(puts - 1)) ?? 0) + 40;

  it("ends before an incomplete record, when truncated at any byte", () => {
    const found: (number | string)[] = [];
    for (let bytes = 0; bytes <= end; bytes++) {
      // A disk may leave zeros, or a shorter file.
      const cut = (content: Buffer): Buffer =>
        bytes % 2 === 0 ? content.fill(0, bytes) : content.subarray(0, bytes);
      found.push(outcome(withFile(files, newest, cut)));
    }
    expect(found).toEqual([...found].sort((a, b) => Number(a) - Number(b)));
    expect(new Set(found).size).toBeGreaterThan(5);
    expect(found.at(-1)).toBe(puts);
  });

  it("is rejected if a later record shows that the damaged one was synced, for a bit flip in any byte (R7)", () => {
    const outcomes = new Map<number | string, number>();
    for (let at = 0; at < end; at++) {
      const found = outcome(withFile(files, newest, (content) => flipped(content, at)));
      outcomes.set(found, (outcomes.get(found) ?? 0) + 1);
    }
    // No synced offset covers the last record, and the padding between records holds no data.
    expect([...outcomes.keys()].sort()).toEqual([puts - 1, puts, "truncated_recovery"]);
    expect(outcomes.get(puts - 1)).toBeLessThan(100);
  });

  it("is rejected if an earlier file is damaged or missing", () => {
    for (let file = 0; file < newest; file++) {
      expect(outcome(withFile(files, file, () => undefined)), `file ${file} missing`).toBe(
        "truncated_recovery",
      );
      for (let at = 0; at < 50; at += 7) {
        const found = outcome(withFile(files, file, (content) => flipped(content, at)));
        expect(found, `byte ${at} of file ${file}`).toBe("truncated_recovery");
      }
    }
  });
});

it("also guards the last record after one idle second (R7)", () => {
  const files = journalOf(puts, 1000);
  const newest = newestOf(files);
  const whole = files[newest]?.[1] ?? Buffer.of();
  const last = whole.lastIndexOf(name(puts - 1));
  expect(outcome(files)).toBe(puts);
  expect(outcome(withFile(files, newest, (content) => flipped(content, last)))).toBe("truncated_recovery");
});
