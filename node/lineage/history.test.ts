import { describe, expect, it } from "vitest";
import { type Engine, OpBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { DirectoryHistory, runsMax } from "./history.ts";

const everything = { family: "meta", start: new Uint8Array(0) } as const;

function copyOf(engine: Engine): Engine {
  const copy = openMemory(new MemoryDisk());
  const batch = copy.batch();
  const { rows } = engine.scan(everything, { limit: 1000 });
  for (let i = 0; i < rows.length; i += 2) batch.put("meta", rows[i]!, rows[i + 1]!);
  copy.write(batch, { sync: true }, () => {});
  return copy;
}

function run(engine: Engine, boot: string, syncs = 0, secret = "secret"): DirectoryHistory {
  const history = new DirectoryHistory(engine, boot, secret);
  history.recordRun(() => {});
  sync(history, syncs);
  return history;
}

function sync(history: DirectoryHistory, times: number): void {
  for (let i = 0; i < times; i++) history.writeSynced(new OpBatch(), () => {});
}

describe("R1: the history of a data directory", () => {
  it("contains every point of its own runs", () => {
    const engine = openMemory(new MemoryDisk());
    const points = [run(engine, "a", 3).latest, run(engine, "b").latest, run(engine, "c", 1).latest];
    expect(points.map(({ sequence }) => sequence)).toEqual([4, 5, 7]);
    const restarted = new DirectoryHistory(engine, "d", "secret");
    expect(points.filter((point) => restarted.lacks(point))).toEqual([]);
  });

  it("lacks the first sync after the copy, also after the copy has synced more than the original", () => {
    const engine = openMemory(new MemoryDisk());
    const original = run(engine, "a", 3);
    const before = original.latest;
    const copy = copyOf(engine);
    sync(original, 1);
    expect(new DirectoryHistory(copy, "b", "secret").lacks(original.latest)).toBe(true);
    const diverged = run(copy, "b", 100);
    expect(diverged.lacks(original.latest)).toBe(true);
    expect(diverged.lacks(before)).toBe(false);
  });

  it("lacks a run on another copy, even one with the same sequence", () => {
    const engine = openMemory(new MemoryDisk());
    run(engine, "a", 3);
    const copy = copyOf(engine);
    const [left, right] = [run(engine, "b"), run(copy, "c")];
    expect(left.latest.sequence).toBe(right.latest.sequence);
    expect([left.lacks(right.latest), right.lacks(left.latest)]).toEqual([true, true]);
  });

  it("R40: takes no damaged point, and no point of another cluster id, as evidence", () => {
    const engine = openMemory(new MemoryDisk());
    const history = run(engine, "a", 3);
    for (let bit = 0; bit < 52; bit++)
      expect(history.lacks({ ...history.latest, sequence: history.latest.sequence + 2 ** bit })).toBe(false);
    expect(history.lacks({ ...history.latest, boot: "z" })).toBe(false);
    expect(history.lacks(run(copyOf(engine), "b", 5, "other cluster").latest)).toBe(false);
  });

  it("accepts a point that is older than the runs it keeps", () => {
    const engine = openMemory(new MemoryDisk());
    const first = run(engine, "first", 2).latest;
    for (let i = 0; i < runsMax; i++) run(engine, `run${i}`);
    const copy = copyOf(engine);
    const last = run(engine, "last").latest;
    const history = new DirectoryHistory(copy, "copy", "secret");
    expect([history.lacks(first), history.lacks(last)]).toEqual([false, true]);
  });
});
