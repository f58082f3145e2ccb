import fs, { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { WatermarkFile } from "./watermark-file.ts";

function fixture() {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-watermark-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const [clock, warn] = [new VirtualClock(), vi.fn()];
  return { clock, warn, file: new WatermarkFile(join(dir, "mark"), clock, { ...silentLogger, warn }) };
}

it("R7: has the last numbers at once, in place of any earlier content", async () => {
  const { file } = fixture();
  writeFileSync(file.path, "x".repeat(200));
  expect(file.read()).toBeUndefined();
  file.record([1, Number.MAX_SAFE_INTEGER]);
  file.record([2, 8]);
  expect(file.read()?.map(Number)).toEqual([2, 8]);
  await file.close();
});

it("R7: is synced once within a second of any number of records, and when it closes", async () => {
  const { file, clock } = fixture();
  const sync = vi.spyOn(fs, "fdatasync");
  syncBuiltinESMExports();
  onTestFinished(() => {
    sync.mockRestore();
    syncBuiltinESMExports();
  });
  for (let number = 0; number < 100; number++) file.record([number]);
  clock.advance(1000);
  await expect.poll(() => sync.mock.calls.length).toBe(1);
  file.record([100]);
  await file.close();
  expect([sync.mock.calls.length, clock.pending]).toEqual([2, 0]);
});

it("R7: warns once if it cannot be written, and fails no write", async () => {
  const { file, warn } = fixture();
  mkdirSync(file.path);
  file.record([1]);
  file.record([2]);
  await file.close();
  expect(warn).toHaveBeenCalledOnce();
});
