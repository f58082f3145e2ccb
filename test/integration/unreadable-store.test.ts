// @module-tag slow
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory, readDamage } from "#storage";
import { BadSector } from "../support/launcher/bad-sector.ts";
import { root } from "../support/launcher/root.ts";

/** Prints the outcome of reading all rows. It needs a process of its own, which preloads the library. */
const reader = `
  import { realClock, silentLogger } from "#runtime";
  import { closeDespiteDamage, isDamage, openDataDirectory } from "#storage";
  const [dir, finder] = process.argv.slice(1);
  const all = { family: "data", start: Buffer.of() };
  let engine;
  try {
    engine = await openDataDirectory(dir, { logger: silentLogger, clock: realClock() });
    if (finder === "scan") engine.scan(all, { limit: 1000 });
    const cursor = engine.cursor([all]);
    for (let page; page !== "end"; ) {
      page = await new Promise((done) => cursor.next(100, 2 ** 20, done));
      if (page instanceof Error) throw page;
    }
    process.stdout.write("read");
  } catch (error) {
    process.stdout.write(isDamage(error) ? "damage" : error.code);
  }
  if (engine !== undefined) await closeDespiteDamage(engine);`;

async function filledDirectory(): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-unreadable-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const engine = await openDataDirectory(dir, { logger: silentLogger, clock: realClock() });
  const batch = engine.batch();
  for (let at = 0; at < 600; at++) batch.put("data", Buffer.from(`k${at}`), randomBytes(at < 9 ? 9000 : 900));
  await new Promise((resolve) => engine.write(batch, { sync: true }, resolve));
  await new Promise((resolve) => engine.maintenance.flush(resolve));
  await new Promise((resolve) => engine.maintenance.compact({ family: "data", start: Buffer.of() }, resolve));
  await engine.close();
  return dir;
}

/** Reads a store in which the middle of the largest file whose path contains `part` is unreadable. */
async function readWithBadSector(part: string, finder: string, failuresMax = 1000): Promise<unknown> {
  const dir = await filledDirectory();
  const sector = new BadSector(join(dir, "sector"));
  onTestFinished(() => sector.heal());
  const [largest] = readdirSync(dir, { recursive: true, encoding: "utf8" })
    .filter((name) => name.includes(part))
    .map((name) => ({ path: join(dir, name), bytes: statSync(join(dir, name)).size }))
    .sort((a, b) => b.bytes - a.bytes);
  if (largest === undefined) throw new Error(`${dir} has no ${part} file`);
  sector.fail(largest.path, { offset: Math.floor(largest.bytes / 2), failuresMax });
  const options = { cwd: root, env: { ...process.env, ...sector.environment } };
  const flags = ["--input-type=module", "--eval", reader, dir, finder];
  const { stdout } = await promisify(execFile)(process.execPath, flags, options);
  expect(sector.failures).toBeGreaterThan(0);
  return { outcome: stdout, recorded: readDamage(dir) };
}

describe.runIf(process.platform === "linux")("a sector that returns EIO", () => {
  it.each([
    [".sst", "scan"],
    [".sst", "cursor"],
    [".blob", "cursor"],
    ["MANIFEST", "scan"],
    [".journal", "scan"],
  ])("R104: is recorded as damage in a %s file, before or during a %s", async (part, finder) => {
    expect(await readWithBadSector(part, finder)).toEqual({
      outcome: "damage",
      recorded: expect.stringContaining("fail repeatedly with EIO"),
    });
  });

  it.each([
    [".sst", "read_failed"],
    [".journal", "read"],
  ])("R8: is no damage in a %s file if it does so only once", async (part, outcome) => {
    expect(await readWithBadSector(part, "scan", 1)).toEqual({ outcome, recorded: undefined });
  });
});
