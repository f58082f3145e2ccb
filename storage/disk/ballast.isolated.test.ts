import { spawnSync } from "node:child_process";
import {
  existsSync,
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
import { type Logger, silentLogger } from "#runtime";
import { memtableBudgetBytes } from "../limits/free-space.ts";
import { Ballast, createBallast, releaseBallast } from "./ballast.ts";
import { spaceOf } from "./file-system.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "kvorum-ballast-"));
});
afterEach(() => rmSync(root, { recursive: true }));

function warnings(): { logger: Logger; seen: string[] } {
  const seen: string[] = [];
  return { logger: { ...silentLogger, warn: (_fields, message) => seen.push(message) }, seen };
}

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
    truncateSync(join(root, "ballast"), spaceOf(root).freeBytes + 2 ** 33);
    expect(await releaseBallast(root, { logger: silentLogger, bytes: 4096 })).toBe(true);
  });

  it("grows in steps with the unflushed bytes, up to RocksDB's memtable budget", async ({ skip }) => {
    skip(spaceOf(root).freeBytes < 2 ** 34, "too little is free on this disk");
    const ballast = new Ballast(root, silentLogger);
    const sizeAfter = async (mebibytes: number): Promise<number> => {
      ballast.grow(mebibytes * 2 ** 20);
      await ballast.close();
      return statSync(join(root, "ballast")).size;
    };
    await createBallast(root, { logger: silentLogger, bytes: 4096 });
    expect(await sizeAfter(1)).toBe(4096);
    expect(await sizeAfter(33)).toBe(128 * 2 ** 20);
    expect(await sizeAfter(1000)).toBe(memtableBudgetBytes.large);
  });

  it("R36: grows further for the write buffers of a large memory budget", { tags: ["slow"] }, async ({
    skip,
  }) => {
    skip(spaceOf(root).freeBytes < 2 ** 35, "too little is free on this disk");
    const ballast = new Ballast(root, silentLogger, 2 * 2 ** 30);
    ballast.grow(2 ** 40);
    await ballast.close();
    expect(statSync(join(root, "ballast")).size).toBe(2 ** 30);
  });

  it("only warns if it cannot be resized", async () => {
    const { logger, seen } = warnings();
    const ballast = new Ballast(join(root, "missing"), logger);
    ballast.grow(2 ** 30);
    await ballast.close();
    expect(seen).toEqual(["the ballast file could not be resized"]);
  });

  it("is skipped with a warning if little space is free", async () => {
    const { logger, seen } = warnings();
    expect(await createBallast(root, { logger, bytes: 2 ** 50 })).toBe("skipped");
    expect(seen.length).toBe(1);
    expect(readdirSync(root)).toEqual([]);
  });
});
