import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { claimDataDirectory } from "#storage";
import { makePrivateDirectory } from "./private-directory.ts";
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

const modeOf = (...names: string[]): number => statSync(join(dataDir, ...names)).mode & 0o777;

it("only its owner can enter a new data directory", async () => {
  await makePrivateDirectory(join(dataDir, "host", "node-1"), silentLogger);
  expect([modeOf("host"), modeOf("host", "node-1")]).toEqual([0o700, 0o700]);
});

it("an existing data directory keeps its mode, but the entries of the node are closed", async () => {
  for (const name of ["rocksdb", "journal", "foreign"]) mkdirSync(join(dataDir, name));
  writeFileSync(join(dataDir, "identity"), "");
  const modes = { ".": 0o755, rocksdb: 0o755, identity: 0o644, journal: 0o770, foreign: 0o755 };
  for (const [name, mode] of Object.entries(modes)) chmodSync(join(dataDir, name), mode);
  await makePrivateDirectory(dataDir, silentLogger);
  expect(Object.keys(modes).map((name) => modeOf(name))).toEqual([0o755, 0o700, 0o600, 0o770, 0o755]);
});
