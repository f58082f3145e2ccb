import { existsSync, mkdtempSync, rmSync, statfsSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { claimDataDirectory } from "#storage";
import { startNode } from "./start.ts";

let dataDir: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "kvorum-start-"));
});
afterEach(() => rmSync(dataDir, { recursive: true }));

/** A disk counts as full if less than the ballast's size is free, so a large sparse file simulates one. */
function ballastOfFullDisk(): string {
  const path = join(dataDir, "ballast");
  const { bavail, bsize } = statfsSync(dataDir);
  writeFileSync(path, "");
  truncateSync(path, bavail * bsize + 2 ** 33);
  return path;
}

it("R36: a second start on a full disk leaves the ballast of the node that holds the directory", async () => {
  const unlock = await claimDataDirectory(dataDir, silentLogger);
  const ballast = ballastOfFullDisk();
  const second = startNode({
    cluster: "test",
    name: "n1",
    dataDir,
    natsUrls: [],
    natsAccess: {},
    natsMaxPendingBytes: 2 ** 26,
    http: { host: "127.0.0.1", port: 0 },
    corsOrigins: [],
    hosts: [],
    labels: {},
    hasStrictForms: false,
    insecure: false,
    memoryBytes: 2 ** 29,
    slowRequestMs: 1_000,
    logger: silentLogger,
  });
  await expect(second.finally(unlock)).rejects.toThrow("already open");
  expect(existsSync(ballast)).toBe(true);
  (await claimDataDirectory(dataDir, silentLogger))();
  expect(existsSync(ballast)).toBe(false);
});

it("R36: the ballast is deleted before a missing lock file is created, which needs space", async () => {
  const ballast = ballastOfFullDisk();
  const hadLockFile: boolean[] = [];
  const logger = { ...silentLogger, warn: () => hadLockFile.push(existsSync(join(dataDir, "lock"))) };
  (await claimDataDirectory(dataDir, logger))();
  expect([existsSync(ballast), hadLockFile]).toEqual([false, [false]]);
});
