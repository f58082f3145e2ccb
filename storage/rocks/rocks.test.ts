import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Logger, silentLogger, VirtualClock } from "#runtime";
import { BallastedEngine, createBallast, releaseBallast } from "../disk/ballast.ts";
import { memtableBudgetBytes } from "../disk/free-space.ts";
import type { Engine } from "../engine.ts";
import { StorageError } from "../errors.ts";
import { MemoryDisk, openMemory } from "../testing/mod.ts";
import { openRocks } from "./rocks.ts";
import { RocksDatabase } from "./rocks-database.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "kvorum-rocks-"));
});
afterEach(() => rmSync(root, { recursive: true }));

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
  /** Returns a directory after 100 synced writes, a wait of `waitMs` and a power loss that truncated the WAL. */
  async function damaged(waitMs: number): Promise<string> {
    const clock = new VirtualClock();
    const [live, copy] = [join(root, "live"), join(root, "copy")];
    const engine = await openRocks(live, { logger: silentLogger, clock });
    await writeSynced(engine, 0, 100);
    clock.advance(waitMs);
    if (waitMs >= 1000) await vi.waitFor(() => statSync(join(live, "sequence")));
    cpSync(live, copy, { recursive: true });
    await engine.close();
    for (const name of readdirSync(join(copy, "rocksdb")).filter((file) => file.endsWith(".log"))) {
      const wal = join(copy, "rocksdb", name);
      truncateSync(wal, Math.floor(statSync(wal).size / 2));
    }
    return copy;
  }

  it("is rejected on every open once a second has passed since the synced write", async () => {
    const dir = await damaged(1000);
    for (let attempt = 0; attempt < 2; attempt++) {
      const error = await openRocks(dir, { logger: silentLogger, clock: new VirtualClock() }).catch(
        (e: unknown) => e,
      );
      expect(StorageError.is(error, "truncated_recovery")).toBe(true);
      expect(String(error)).toContain("replace the node");
    }
  });

  it("goes unnoticed within the last second, the gap that ADR 1 documents", async () => {
    const { logger, seen } = warnings();
    const engine = await openRocks(await damaged(999), { logger, clock: new VirtualClock() });
    expect(engine.get("raft", Buffer.from("k0"))).toBeDefined();
    expect(engine.get("raft", Buffer.from("k99"))).toBeUndefined();
    expect(seen).toEqual(["no readable sequence file: a truncated recovery would go unnoticed"]);
    await engine.close();
  });

  it.each([
    { name: "missing", spoil: (path: string) => rmSync(path) },
    { name: "torn", spoil: (path: string) => truncateSync(path, statSync(path).size - 1) },
    { name: "half overwritten", spoil: (path: string) => writeFileSync(path, "100 10\n") },
  ])("only warns about a $name sequence file", async ({ spoil }) => {
    const dir = await damaged(1000);
    spoil(join(dir, "sequence"));
    const { logger, seen } = warnings();
    const engine = await openRocks(dir, { logger, clock: new VirtualClock() });
    expect(seen.length).toBe(1);
    await engine.close();
  });

  it("is also detected after a power loss: the file is synced before it replaces the previous one", async () => {
    const [path, next] = [join(root, "sequence"), join(root, "sequence.new")];
    const engine = await openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
    await writeSynced(engine, 0, 10);
    const handle = await open(root, "r");
    const sync = vi.spyOn(Object.getPrototypeOf(handle), "sync");
    const order: string[] = [];
    sync.mockImplementation(function (this: FileHandle) {
      order.push(existsSync(next) ? "before" : existsSync(path) ? "after" : "other");
      return this.datasync();
    });
    await engine.close();
    sync.mockRestore();
    await handle.close();
    expect(order).toEqual(["before", "after"]);
  });

  it("is not reported for a complete recovery or a new directory", async () => {
    const { logger, seen } = warnings();
    const clock = new VirtualClock();
    let engine = await openRocks(root, { logger, clock });
    await writeSynced(engine, 0, 10);
    await engine.close();
    expect(readFileSync(join(root, "sequence"), "latin1")).toMatch(/^(\d+) \1\n$/);
    engine = await openRocks(root, { logger, clock });
    expect(engine.get("raft", Buffer.from("k9"))).toBeDefined();
    await engine.close();
    expect([seen, clock.pending]).toEqual([[], 0]);
  });

  it("is also reported if the database vanished but its sequence file remains (R1)", async () => {
    const engine = await openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
    await writeSynced(engine, 0, 3);
    await engine.close();
    rmSync(join(root, "rocksdb"), { recursive: true });
    const error = await openRocks(root, { logger: silentLogger, clock: new VirtualClock() }).catch(
      (e: unknown) => e,
    );
    expect(StorageError.is(error, "truncated_recovery")).toBe(true);
  });
});

it("throws open_failed if the path cannot be a directory", async () => {
  writeFileSync(join(root, "file"), "");
  const error = await openRocks(join(root, "file"), {
    logger: silentLogger,
    clock: new VirtualClock(),
  }).catch((e: unknown) => e);
  expect(StorageError.is(error, "open_failed")).toBe(true);
});

describe("syncs in the thread pool", () => {
  let engine: Engine;
  let outcomes: (string | undefined)[];
  beforeEach(async () => {
    engine = await openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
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

describe("the ballast (R36)", () => {
  afterEach(() => vi.unstubAllEnvs());

  it.each([
    { where: "on this machine", script: undefined },
    { where: "where fallocate fails", script: "exit 1" },
    { where: "where fallocate makes a hole", script: 'dd of="$3" bs=1 seek="$2" count=0' },
  ])("allocates real blocks and is created once, $where", async ({ script }) => {
    if (script !== undefined) {
      writeFileSync(join(root, "fallocate"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
      vi.stubEnv("PATH", `${root}:${process.env["PATH"]}`);
    }
    for (const bytes of [2 ** 20, 3 * 2 ** 20 + 5]) {
      const options = { logger: silentLogger, bytes };
      expect(await createBallast(root, options)).toBe("created");
      const { size, blocks } = statSync(join(root, "ballast"));
      expect(size).toBe(bytes);
      expect(blocks * 512).toBeGreaterThanOrEqual(bytes);
      expect(await createBallast(root, options)).toBe("present");
    }
  });

  it("is not written if the file system can preallocate blocks", async ({ skip }) => {
    const tried = join(root, "tried");
    const { status } = spawnSync("fallocate", ["-l", "4096", tried]);
    skip(status !== 0 || statSync(tried).blocks < 8, "this machine cannot");
    await createBallast(root, { logger: silentLogger, bytes: 4096 });
    expect(readFileSync(join(root, "ballast"))).toEqual(Buffer.alloc(4096));
  });

  it("is deleted only if less than its size is free", async () => {
    const { logger, seen } = warnings();
    await createBallast(root, { logger, bytes: 4096 });
    expect(await releaseBallast(root, { logger, bytes: 4096 })).toBe(false);
    expect(existsSync(join(root, "ballast"))).toBe(true);
    expect(await releaseBallast(root, { logger, bytes: 2 ** 50 })).toBe(true);
    expect(existsSync(join(root, "ballast"))).toBe(false);
    expect(seen.length).toBe(1);
    expect(await releaseBallast(root, { logger, bytes: 2 ** 50 })).toBe(false);
  });

  it("is also deleted if less than its grown size is free", async () => {
    writeFileSync(join(root, "ballast"), "");
    const { bavail, bsize } = statfsSync(root);
    truncateSync(join(root, "ballast"), bavail * bsize + 2 ** 33);
    expect(await releaseBallast(root, { logger: silentLogger, bytes: 4096 })).toBe(true);
  });

  it("grows to RocksDB's memtable budget after enough writes", async ({ skip }) => {
    const sizeAfter = async (mebibytes: number): Promise<number> => {
      const rocks = await openRocks(root, { logger: silentLogger, clock: new VirtualClock() });
      const isRoomy = rocks.diskSpace().freeBytes >= 2 ** 34;
      const engine = new BallastedEngine(rocks, root, silentLogger);
      const batch = engine.batch();
      batch.put("data", Buffer.from("k"), Buffer.alloc(mebibytes * 2 ** 20));
      engine.write(batch, { sync: false }, () => {});
      await engine.close();
      skip(!isRoomy, "too little is free on this disk");
      return statSync(join(root, "ballast")).size;
    };
    await createBallast(root, { logger: silentLogger, bytes: 4096 });
    expect(await sizeAfter(1)).toBe(4096);
    expect(await sizeAfter(33)).toBe(128 * 2 ** 20);
    expect(await sizeAfter(257)).toBe(memtableBudgetBytes.large);
  });

  it("shrinks with a flush to what the writes since its start require, and grows again", async () => {
    const engine = new BallastedEngine(openMemory(new MemoryDisk()), root, silentLogger);
    const write = (mebibytes: number): void => {
      const batch = engine.batch();
      batch.put("data", Buffer.from("k"), Buffer.alloc(mebibytes * 2 ** 20));
      engine.write(batch, { sync: false }, () => {});
    };
    const sizeAfterFlush = async (): Promise<number> => {
      await new Promise((resolve) => engine.flush(resolve));
      return statSync(join(root, "ballast")).size / 2 ** 20;
    };
    writeFileSync(join(root, "ballast"), "");
    truncateSync(join(root, "ballast"), memtableBudgetBytes.large);
    write(33);
    expect(await sizeAfterFlush()).toBe(64);
    const flushed = sizeAfterFlush();
    write(33);
    await flushed;
    await engine.close();
    expect(statSync(join(root, "ballast")).size).toBe(128 * 2 ** 20);
  });

  it("is skipped with a warning if little space is free", async () => {
    const { logger, seen } = warnings();
    expect(await createBallast(root, { logger, bytes: 2 ** 50 })).toBe("skipped");
    expect(seen.length).toBe(1);
    expect(readdirSync(root)).toEqual([]);
  });
});
