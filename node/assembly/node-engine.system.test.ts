import { mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { Ballast } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { DirectoryHistory } from "../lineage/history.ts";
import { NodeEngine } from "./node-engine.ts";

const mebibyte = 2 ** 20;

function open(ballast?: Ballast) {
  const [disk, clock] = [new MemoryDisk(), new VirtualClock()];
  const base = openMemory(disk, { clock });
  const history = new DirectoryHistory(base, "boot", "secret");
  const engine = new NodeEngine({ engine: base, history, ballast, clock });
  const write = (bytes: number, sync = false): void => {
    const batch = engine.batch();
    batch.put("data", Buffer.of(), Buffer.alloc(bytes));
    engine.write(batch, { sync }, () => {});
  };
  return { disk, clock, history, engine, write };
}

it("R1: counts and times a synced write once it is durable, and no other write", () => {
  const { disk, clock, history, engine, write } = open();
  disk.faults.syncDelayMs = () => 7;
  write(10);
  write(20, true);
  expect([history.latest.sequence, engine.syncP99Ms, engine.writtenBytes]).toEqual([0, 0, 30]);
  clock.advance(100);
  expect([history.latest.sequence, engine.syncP99Ms]).toEqual([1, 7]);
});

it("R36: a flush shrinks the ballast to what the writes since its start require", async () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-ballast-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = join(dir, "ballast");
  const { disk, clock, engine, write } = open(new Ballast(dir, silentLogger));
  disk.faults.syncDelayMs = () => 1;
  const sizeAfterFlush = async (bytesMeanwhile: number): Promise<number> => {
    const flushed = new Promise((resolve) => engine.maintenance.flush(resolve));
    write(bytesMeanwhile);
    clock.advance(1);
    await flushed;
    return statSync(path).size / mebibyte;
  };
  writeFileSync(path, "");
  truncateSync(path, 512 * mebibyte);
  write(65 * mebibyte);
  expect(await sizeAfterFlush(33 * mebibyte)).toBe(128);
  disk.faults.failSyncs = true;
  expect(await sizeAfterFlush(0), "after a failed flush").toBe(128);
});

it("R36: every write tells the ballast how many bytes no flush has covered", async () => {
  const ballast = new Ballast(join(tmpdir(), "kvorum-no-ballast"), silentLogger);
  const grow = vi.spyOn(ballast, "grow");
  const { engine, write } = open(ballast);
  write(10);
  write(20, true);
  await new Promise((resolve) => engine.maintenance.flush(resolve));
  write(5);
  expect(grow.mock.calls).toEqual([[10], [30], [5]]);
});
