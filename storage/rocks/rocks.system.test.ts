import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Logger, silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { openRocks } from "./rocks.ts";
import { RocksDatabase } from "./rocks-database.ts";
import { SizeSamples } from "./size-samples.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "kvorum-rocks-"));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(root, { recursive: true });
});

async function writeSynced(engine: Engine, from: number, to: number): Promise<void> {
  const errors: (Error | undefined)[] = [];
  for (let i = from; i < to; i++) {
    const batch = engine.batch();
    batch.put("raft", Buffer.from(`k${i}`), Buffer.alloc(100, i));
    engine.write(batch, { sync: true }, (error) => errors.push(error));
  }
  await expect.poll(() => errors).toEqual(Array.from({ length: to - from }));
}

/** A logger that records its warnings. */
function warnings(): { logger: Logger; seen: string[] } {
  const seen: string[] = [];
  const logger: Logger = { ...silentLogger, warn: (_fields, message) => seen.push(message) };
  return { logger, seen };
}

describe("a truncated recovery (R7)", () => {
  const truncated = expect.objectContaining({
    code: "truncated_recovery",
    message: expect.stringContaining("replace the node"),
  });

  /** A directory after 100 synced writes and a crash, whose WAL has then lost its second half. */
  async function damaged(): Promise<string> {
    const [live, copy] = [join(root, "live"), join(root, "copy")];
    const engine = openRocks(live, { logger: silentLogger, clock: new VirtualClock() });
    await writeSynced(engine, 0, 100);
    cpSync(live, copy, { recursive: true });
    await engine.close();
    for (const name of readdirSync(join(copy, "rocksdb")).filter((file) => file.endsWith(".log"))) {
      const wal = join(copy, "rocksdb", name);
      truncateSync(wal, Math.floor(statSync(wal).size / 2));
    }
    return copy;
  }

  it("is rejected on every open, although no time has passed since the synced write", async () => {
    const dir = await damaged();
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(() => openRocks(dir, { logger: silentLogger, clock: new VirtualClock() })).toThrow(truncated);
    }
  });

  it("is rejected by the sequence file of a release up to 0.8.0 too", async () => {
    const dir = await damaged();
    const whole = new RocksDatabase(join(root, "live", "rocksdb"), 2 ** 25);
    const synced = whole.latestSequence();
    whole.close();
    writeFileSync(join(dir, "sequence"), `${synced} ${synced}\n`);
    expect(() => openRocks(dir, { logger: silentLogger, clock: new VirtualClock() })).toThrow(truncated);
  });

  it.each([
    { name: "missing", spoil: (path: string) => rmSync(path) },
    { name: "torn", spoil: (path: string) => truncateSync(path, statSync(path).size - 1) },
    { name: "half overwritten", spoil: (path: string) => writeFileSync(path, "100 10\n") },
  ])("only warns about a $name sequence file", async ({ spoil }) => {
    const dir = await damaged();
    spoil(join(dir, "sequence"));
    const { logger, seen } = warnings();
    const engine = openRocks(dir, { logger, clock: new VirtualClock() });
    expect(seen.length).toBe(1);
    await engine.close();
  });

  it("is not reported for a complete recovery or a new directory", async () => {
    const { logger, seen } = warnings();
    const clock = new VirtualClock();
    let engine = openRocks(root, { logger, clock });
    await writeSynced(engine, 0, 10);
    await engine.close();
    expect(readFileSync(join(root, "sequence"), "latin1")).toMatch(/^(\d+) \1\n$/);
    engine = openRocks(root, { logger, clock });
    expect(engine.get("raft", Buffer.from("k9"))).toBeDefined();
    await engine.close();
    expect([seen, clock.pending]).toEqual([[], 0]);
  });

  it("is also reported if the database vanished but its sequence file remains (R1)", async () => {
    const engine = openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
    await writeSynced(engine, 0, 3);
    await engine.close();
    rmSync(join(root, "rocksdb"), { recursive: true });
    expect(() => openRocks(root, { logger: silentLogger, clock: new VirtualClock() })).toThrow(truncated);
  });
});

it("throws open_failed if the path cannot be a directory", () => {
  writeFileSync(join(root, "file"), "");
  expect(() => openRocks(join(root, "file"), { logger: silentLogger, clock: new VirtualClock() })).toThrow(
    expect.objectContaining({ code: "open_failed" }),
  );
});

describe("syncs in the thread pool", () => {
  let engine: Engine;
  let outcomes: (string | undefined)[];
  beforeEach(() => {
    engine = openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
    outcomes = [];
  });
  afterEach(() => engine.close());

  function write(sync = true): void {
    const batch = engine.batch();
    batch.put("data", Buffer.from("k"), Buffer.from(`${outcomes.length}`));
    engine.write(batch, { sync }, (error) => outcomes.push(StorageError.is(error) ? error.code : "durable"));
  }

  it("one sync covers all earlier writes, and writes during it wait for the next", async () => {
    for (let i = 0; i < 10; i++) write();
    expect(outcomes).toEqual([]);
    await expect.poll(() => outcomes.length).toBe(10);
    expect(engine.syncs).toBe(2);
  });

  it("closing waits for the sync in flight", async () => {
    for (let i = 0; i < 10; i++) write(i % 2 === 0);
    await engine.close();
    expect(outcomes).toEqual(Array.from({ length: 10 }, () => "durable"));
  });

  it("a failed write stops the engine permanently (R8)", async () => {
    write();
    await expect.poll(() => outcomes.length).toBe(1);
    const spy = vi.spyOn(RocksDatabase.prototype, "write").mockImplementationOnce(() => {
      throw new Error("IO error: No space left on device");
    });
    write();
    write();
    expect(spy).toHaveBeenCalledTimes(1);
    spy.mockRestore();
    expect(outcomes).toEqual(["durable", "write_failed", "stopped"]);
    expect(engine.get("data", Buffer.from("k"))?.toString()).toBe("0");
    expect(engine.syncs).toBe(1);
  });

  it("a failed flush stops the engine, and also fails the write that awaits a sync (R8)", async () => {
    vi.spyOn(RocksDatabase.prototype, "flush").mockRejectedValue(new Error("EIO"));
    const flush = (): Promise<unknown> => new Promise((resolve) => engine.maintenance.flush(resolve));
    const flushed = flush();
    vi.spyOn(RocksDatabase.prototype, "sync").mockImplementation(async () => {
      await flushed;
      throw new Error("EIO");
    });
    write();
    expect([await flushed, await flush()]).toMatchObject([{ code: "write_failed" }, { code: "stopped" }]);
    expect(outcomes).toEqual(["stopped"]);
  });

  it("a failed sync stops the engine permanently and is never retried (R8)", async () => {
    const spy = vi.spyOn(RocksDatabase.prototype, "sync").mockRejectedValue(new Error("EIO"));
    write();
    write(false);
    write();
    await expect.poll(() => outcomes.length).toBe(3);
    write();
    expect(outcomes).toEqual(["write_failed", "stopped", "stopped", "stopped"]);
    expect(spy).toHaveBeenCalledTimes(1);
    spy.mockRestore();
    expect(engine.syncs).toBe(0);
  });
});

it.each([false, true])("reports a failed close, unless a write has failed before: %s", async (hasFailed) => {
  const engine = openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
  const { close } = RocksDatabase.prototype;
  vi.spyOn(RocksDatabase.prototype, "close").mockImplementation(function (this: RocksDatabase) {
    close.call(this);
    throw new Error("EIO");
  });
  if (hasFailed) {
    // This happens while the transaction is being filled.
    vi.spyOn(SizeSamples.prototype, "change").mockImplementation(() => {
      throw new Error("out of memory");
    });
    const batch = engine.batch();
    batch.put("data", Buffer.from("k"), Buffer.from("v"));
    expect(await new Promise((done) => engine.write(batch, { sync: true }, done))).toMatchObject({
      code: "write_failed",
    });
    expect(engine.get("data", Buffer.from("k"))).toBeUndefined();
  }
  const code = await engine.close().catch((error: StorageError) => error.code);
  expect(code).toBe(hasFailed ? undefined : "write_failed");
});

it("warns about a very slow write or sync, and about a sequence file that cannot be written", async () => {
  const { logger, seen } = warnings();
  const clock = new VirtualClock();
  const engine = openRocks(root, { logger, clock });
  mkdirSync(join(root, "sequence"));
  let nowMs = 0;
  vi.spyOn(clock, "nowMs").mockImplementation(() => {
    nowMs += 1000;
    return nowMs;
  });
  await writeSynced(engine, 0, 1);
  await engine.close();
  expect(seen).toEqual(["a write was very slow", "a sync was very slow", "a watermark cannot be written"]);
});

describe("stored size samples", () => {
  const options = { logger: silentLogger, clock: new VirtualClock() };

  /** Adds samples of ten bytes each to the closed database. @returns the number of samples that it had */
  function addSamples(keys: readonly Buffer[]): number {
    mkdirSync(join(root, "rocksdb"), { recursive: true });
    const db = new RocksDatabase(join(root, "rocksdb"), 2 ** 25);
    const { samples } = db.columns;
    const iterator = samples.iterate({ start: Buffer.of() }, { reverse: false, fillCache: false })!;
    const count = samples.read(iterator, 10_000, 2 ** 30).rows.length / 2;
    iterator.return();
    db.write((transaction) => {
      for (const key of keys) samples.native.putSync(key, Buffer.of(0, 0, 0, 10), transaction);
    });
    db.close();
    return count;
  }

  it("that only an earlier release would have chosen are deleted by the opening", async () => {
    addSamples(Array.from({ length: 1500 }, (_, i) => Buffer.from(`\x01key ${i}`)));
    const engine = openRocks(root, options);
    const kept = engine.maintenance.sampledBytes({ family: "data", start: Buffer.of() }) / (10 * 32);
    await engine.close();
    expect(kept).toBeGreaterThan(0);
    expect(kept).toBeLessThan(150);
    expect(addSamples([])).toBe(kept);
  });

  it("that name no column family prevent the opening", () => {
    addSamples([Buffer.of(9)]);
    expect(() => openRocks(root, options)).toThrow(expect.objectContaining({ code: "open_failed" }));
  });
});
