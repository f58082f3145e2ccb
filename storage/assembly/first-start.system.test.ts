// @module-tag slow
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { afterEach, beforeEach, expect, it } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { loadBinding, type NativeOptions } from "../rocks/rocks-binding.ts";
import { startCrashChild } from "../testing/crash-process.ts";
import { type Files, stepsOf, traceCommand, writeFiles } from "../testing/crash-replay.ts";
import { openDataDirectory } from "./data-directory.ts";

const strace = spawnSync("strace", ["-o", "/dev/null", "true"]).status === 0;
const options = { logger: silentLogger, clock: new VirtualClock() };
const key = Buffer.from("key");

let folder: string;
beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), "kvorum-first-")));
});
afterEach(() => rmSync(folder, { recursive: true }));

async function putKey(dir: string): Promise<void> {
  const engine = await openDataDirectory(dir, options);
  const batch = engine.batch();
  batch.put("data", key, key);
  expect(await new Promise((resolve) => engine.write(batch, { sync: true }, resolve))).toBeUndefined();
  await engine.close();
}

function removeOptions(path: string): void {
  for (const name of readdirSync(path)) if (name.startsWith("OPTIONS")) rmSync(join(path, name));
}

/**
 * What the next start can depend on. RocksDB reads only the manifest that `CURRENT` names, only the newest
 * `OPTIONS` file, and never its text log. Unfinished files are deleted whatever their content.
 */
function relevantState(files: Files): string {
  const manifest = `rocksdb/${String(files.get("rocksdb/CURRENT")).trim()}`;
  const newestOptions = [...files.keys()].findLast((path) => /OPTIONS-\d+$/.test(path));
  const described = [...files].map(([path, content]) => {
    const isOtherOptions = path.includes("OPTIONS") && (newestOptions ?? path) !== path;
    if (path.endsWith("LOG") || isOtherOptions) return "";
    const isUnread = /(journal\.new|\.dbtmp)$/.test(path) || (path.includes("MANIFEST") && path !== manifest);
    return content === undefined || isUnread ? `${path};` : `${path} ${crc32(content)};`;
  });
  return described.join("");
}

it("a first start that is killed after any system call opens again", async ({ skip }) => {
  skip(!strace, "strace is missing, or may not trace");
  const [dir, trace] = [join(folder, "node"), join(folder, "trace")];
  const child = startCrashChild("JournaledEngine", dir, 0, traceCommand(trace));
  child.stdout?.resume();
  expect(await once(child, "exit")).toEqual([0, null]);
  const steps = [...stepsOf(readFileSync(trace, "latin1"), dir)];
  const distinct = new Map(steps.map((step) => [relevantState(step.files), step]));
  expect(steps.map(({ path }) => path)).toEqual(
    expect.arrayContaining(["format.new", "rocksdb/MANIFEST-000001", "journaled"]),
  );
  const failures: string[] = [];
  for (const [i, { name, path, files }] of [...distinct.values()].entries()) {
    const copy = join(folder, String(i));
    writeFiles(copy, files);
    await putKey(copy).catch((error: Error) => failures.push(`after ${name} ${path}: ${error.message}`));
    rmSync(copy, { recursive: true });
  }
  expect(failures).toEqual([]);
}, 180_000);

it("a database that was created without its OPTIONS file keeps what is written to it", async () => {
  const path = join(folder, "rocksdb");
  mkdirSync(path);
  const database = new (loadBinding().Database)();
  database.open(path, { name: "default" } as NativeOptions & { name: string });
  database.close();
  removeOptions(path);
  await putKey(folder);
  const engine = await openDataDirectory(folder, options);
  expect(String(engine.get("data", key))).toBe("key");
  await engine.close();
});

it("a database with rows and without an OPTIONS file is rejected, and keeps its files (R7)", async () => {
  await putKey(folder);
  const path = join(folder, "rocksdb");
  removeOptions(path);
  const before = readdirSync(path);
  await expect(openDataDirectory(folder, options)).rejects.toMatchObject({ code: "open_failed" });
  expect(readdirSync(path)).toEqual(before);
});
