import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { openRocks } from "../rocks/rocks.ts";
import { raiseMarginLimits } from "./margin-limit.ts";

let dir: string;
const warn = vi.fn();
const logger = { ...silentLogger, warn };
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "kvorum-margin-"));
  warn.mockClear();
});
afterEach(() => rmSync(dir, { recursive: true }));

it.each([undefined, "1\n", "1e99\n"])("R36: a start raises and stores the limit %j", async (text) => {
  if (text !== undefined) writeFileSync(join(dir, "margin"), text);
  const { bytesMax: bytes } = await raiseMarginLimits(dir, logger);
  expect(bytes).toBeGreaterThan(1);
  expect(readFileSync(join(dir, "margin"), "utf8")).toBe(`${bytes}\n`);
});

it("R36: a restart with less free space keeps the limit", async () => {
  writeFileSync(join(dir, "margin"), `${2 ** 48}\n`);
  const { bytesMax, blobBytesMax } = await raiseMarginLimits(dir, logger);
  expect(bytesMax).toBe(2 ** 48);
  // The limit of an earlier release does not apply to the margin of blobs.
  expect(blobBytesMax).toBeLessThan(2 ** 48);
});

it("R36: a node starts although it cannot store the limit", async () => {
  mkdirSync(join(dir, "margin.new"));
  expect((await raiseMarginLimits(dir, logger)).bytesMax).toBeGreaterThan(0);
  expect(warn).toHaveBeenCalledOnce();
});

it("R36: a store's margin follows its files, and it warns of a lower limit", async () => {
  const options = { logger, clock: new VirtualClock() };
  const engine = openRocks(dir, options);
  expect(engine.diskSpace().marginBytes).toBe(0);
  const batch = engine.batch();
  batch.put("data", Buffer.from("key"), randomBytes(100_000));
  await promisify(engine.write.bind(engine))(batch, { sync: true });
  await promisify(engine.maintenance.flush)();
  expect(engine.diskSpace().marginBytes).toBeGreaterThan(100_000);
  await engine.close();
  expect(warn).not.toHaveBeenCalled();
  const limited = openRocks(dir, { ...options, marginLimits: { bytesMax: 1_000, blobBytesMax: 1_000 } });
  expect(limited.diskSpace().marginBytes).toBe(1_000);
  await limited.close();
  expect(warn).toHaveBeenCalledOnce();
});

it.each(["data", "meta"] as const)(
  "R36: the margin covers a compaction of the blobs in %s",
  async (family) => {
    const marginLimits = { bytesMax: 0, blobBytesMax: Number.POSITIVE_INFINITY };
    const engine = openRocks(dir, { logger, clock: new VirtualClock(), marginLimits });
    const batch = engine.batch();
    batch.put(family, Buffer.from("key"), randomBytes(1_000_000));
    await promisify(engine.write.bind(engine))(batch, { sync: true });
    await promisify(engine.maintenance.flush)();
    const { marginBytes } = engine.diskSpace();
    await engine.close();
    expect(marginBytes).toBeGreaterThanOrEqual(250_000);
  },
);
