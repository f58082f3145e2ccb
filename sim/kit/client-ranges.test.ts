// @module-tag slow
/** Every method that takes a range selects the same keys: those that satisfy all its fields (R66). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Entry, type Kvorum, op, type Range, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const keys = ["a", "log/2024", "log/2025", "log/2026", "z"];
const outside = ["u", "w"];

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 2 });
  kv = cluster.client();
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

async function keysIn(entries: AsyncIterable<Entry<unknown>>): Promise<string[]> {
  const found: string[] = [];
  for await (const { key } of entries) found.push(key);
  return found;
}

async function fill(prefix: string): Promise<void> {
  await kv.deleteRange({ all: true });
  const all = prefix === "" ? keys : [...keys.map((key) => prefix + key), ...outside];
  await kv.batch(all.map((key) => op.put(key, 1)));
}

const cases: [Range, string[]][] = [
  [{ prefix: "log/", end: "log/2025" }, ["log/2024"]],
  [{ prefix: "log/", start: "log/2025" }, ["log/2025", "log/2026"]],
  [{ prefix: "log/", start: "a", end: "zz" }, ["log/2024", "log/2025", "log/2026"]],
  [{ prefix: "", start: "m" }, ["z"]],
  [{ prefix: "log/", start: "m" }, []],
  [{ prefix: "log/", end: "b" }, []],
  [{ prefix: "", start: "z", end: "b" }, []],
  [{ key: "a", prefix: "log/" }, []],
  [{ key: "z", start: "b" }, ["z"]],
  [{ all: true }, keys],
];

it.each(["", "v/"].flatMap((view) => cases.map(([range, selected]) => ({ view, range, selected }))))(
  "R66: $range in the view $view",
  async ({ view, range, selected }) => {
    await fill(view);
    const own = view === "" ? kv : kv.at(view);
    expect(await keysIn(own.scan(range))).toEqual(selected);
    expect(await keysIn(own.scan(range, { reverse: true }))).toEqual(selected.toReversed());
    expect(await kv.transaction((tx) => keysIn(tx.at(view).scan(range)))).toEqual(selected);
    using live = await own.live(range);
    expect([...live.keys()].sort()).toEqual(selected);
    if (view === "") {
      if (!("key" in range || "all" in range)) {
        await using snapshot = await kv.snapshot(range);
        expect(await keysIn(snapshot.scan(range))).toEqual(selected);
      }
      expect(await kv.txn({ if: [when.count(range, selected.length)] })).toMatchObject({ succeeded: true });
    }
    const confirmed = "prefix" in range && range.prefix === "" ? { ...range, all: true } : range;
    expect(await own.deleteRange(confirmed)).toEqual({ deleted: selected.length });
    const left = keys.filter((key) => !selected.includes(key)).map((key) => view + key);
    expect(await keysIn(kv.scan({}))).toEqual(view === "" ? left : [...left, ...outside].sort());
  },
);

it("R66: a watch of several ranges reports only the changes in each intersection", async () => {
  await fill("");
  const seen: string[] = [];
  for await (const change of kv.watch([{ prefix: "log/", start: "log/2026" }, { key: "a" }])) {
    if (change.type === "ready") {
      await kv.batch([op.put("log/2024", 2), op.delete("log/2025")]);
      await kv.batch([op.put("log/2026", 2), op.delete("a")]);
    } else seen.push(change.type === "put" ? change.entry.key : "key" in change ? change.key : change.type);
    if (seen.length === 2) break;
  }
  expect(seen.sort()).toEqual(["a", "log/2026"]);
  using live = await kv.live([{ prefix: "log/", end: "log/2025" }, { key: "z" }]);
  expect([...live.keys()].sort()).toEqual(["log/2024", "z"]);
});
