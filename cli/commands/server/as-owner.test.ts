import { chmodSync, chownSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { afterEach, beforeEach, expect, it } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory } from "#storage";
import { asOwnerOf } from "./as-owner.ts";

const [uid, gid] = [65_533, 65_532];
const options = { logger: silentLogger, clock: realClock() };
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "kvorum-owner-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

it.runIf(process.geteuid?.() === 0)(
  "loads RocksDB first, because the owner may be unable to read it",
  async () => {
    chownSync(directory, uid, gid);
    const { cache } = createRequire(import.meta.url);
    const loaded = await asOwnerOf(directory, () => Promise.resolve(Object.keys(cache)));
    expect(loaded).toContainEqual(expect.stringMatching(/rocksdb.*\.node$/));
  },
);

it.runIf(process.geteuid?.() === 0)("what root writes belongs to the directory's owner", async () => {
  chownSync(directory, uid, gid);
  chmodSync(directory, 0o700);
  await asOwnerOf(directory, async () => (await openDataDirectory(directory, options)).close());
  const written = readdirSync(directory, { recursive: true }).map((name) => join(directory, String(name)));
  expect(written.length).toBeGreaterThan(5);
  for (const path of written)
    expect([path, statSync(path).uid, statSync(path).gid]).toEqual([path, uid, gid]);
  await expect(asOwnerOf(directory, () => Promise.reject(new Error("on purpose")))).rejects.toThrow(
    "purpose",
  );
  expect([process.geteuid?.(), process.getegid?.()]).toEqual([0, process.getgid?.()]);
});

it("does not switch users in the caller's own directory", async () => {
  expect(await asOwnerOf(directory, () => Promise.resolve(process.geteuid?.()))).toBe(process.geteuid?.());
});
