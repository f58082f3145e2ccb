import { expect, it, vi } from "vitest";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { OverlayBatch } from "./overlay.ts";

const key = (text: string) => Buffer.from(text);

function filled(...keys: string[]) {
  const engine = openMemory(new MemoryDisk());
  const batch = engine.batch();
  for (const k of keys) batch.put("data", key(k), key("old"));
  engine.write(batch, { sync: true }, () => {});
  return engine;
}

it("reads its own changes first and the engine's rows otherwise, per family", () => {
  const overlay = new OverlayBatch(filled("a", "b"));
  overlay.put("data", key("b"), key("new"));
  overlay.put("data", key("c"), key("new"));
  overlay.delete("data", key("a"));
  overlay.put("meta", key("x"), key("meta"));
  const read = (k: string) => overlay.get("data", new Uint8Array(key(k)))?.toString();
  expect(["a", "b", "c", "x"].map(read)).toEqual([undefined, "new", "new", undefined]);
  expect(overlay.get("meta", key("x"))?.toString()).toBe("meta");
});

it("passes its changes to the underlying batch in order", () => {
  const engine = filled("a");
  const overlay = new OverlayBatch(engine);
  overlay.delete("data", key("a"));
  overlay.put("data", key("a"), key("again"));
  expect([overlay.size, overlay.bytes]).toEqual([2, 7]);
  expect(engine.get("data", key("a"))?.toString()).toBe("old");
  engine.write(overlay.batch, { sync: false }, () => {});
  expect(engine.get("data", key("a"))?.toString()).toBe("again");
});

it.each([
  { name: "forward", options: { limit: 9 }, want: "a b c e", finished: true },
  { name: "backward", options: { limit: 9, reverse: true }, want: "e c b a", finished: true },
  { name: "limit", options: { limit: 3 }, want: "a b c", finished: false },
  { name: "no rows wanted", options: { limit: 0 }, want: "", finished: false },
  { name: "bytes", options: { limit: 9, maxBytes: 5 }, want: "a b", finished: false },
])("merges in scans: $name", ({ options, want, finished }) => {
  const overlay = new OverlayBatch(filled("b", "d", "e", "z"));
  overlay.put("data", key("a"), key("new"));
  overlay.put("data", key("c"), key("new"));
  overlay.put("data", key("e"), key("new"));
  overlay.put("data", key("zz"), key("new"));
  overlay.delete("data", key("d"));
  overlay.delete("data", key("none"));
  const page = overlay.scan({ family: "data", start: key("a"), end: key("z") }, options);
  expect(page.rows.filter((_, at) => at % 2 === 0).join(" ")).toBe(want);
  expect(page.finished).toBe(finished);
});

it("sees every change in any number of scans between them", () => {
  const overlay = new OverlayBatch(filled("k", "z"));
  const present = new Set(["k"]);
  for (let i = 0; i < 60; i++) {
    const [added, removed] = [`k${(i * 7) % 23}`, `k${(i * 5) % 23}`];
    overlay.put("data", key(added), key("new"));
    overlay.delete("data", key(removed));
    overlay.put("data", key(`a${i}`), key("outside"));
    present.add(added).delete(removed);
    const { rows } = overlay.scan({ family: "data", start: key("k"), end: key("z") }, { limit: 99 });
    expect(rows.filter((_, at) => at % 2 === 0).map(String)).toEqual([...present].sort());
  }
});

it("R38: a preloaded page saves a scan of the engine, and shows the changes that follow it", () => {
  const engine = filled("a", "b", "c", "d");
  const overlay = new OverlayBatch(engine);
  const range = { family: "data", start: key("a") } as const;
  const keys = (limit: number) =>
    overlay
      .scan(range, { limit })
      .rows.filter((_, at) => at % 2 === 0)
      .join("");
  for (const limit of [2, 8, 9]) overlay.preloadPage(range, { limit });
  const scan = vi.spyOn(engine, "scan");
  overlay.delete("data", key("a"));
  overlay.put("data", key("e"), key("new"));
  expect([keys(9), scan.mock.calls.length]).toEqual(["bcde", 0]);
  expect(keys(2)).toBe("bc");

  const batch = engine.batch();
  batch.delete("data", key("c"));
  engine.write(batch, { sync: false }, () => {});
  overlay.forgetReads();
  expect(keys(8)).toBe("bde");
});
