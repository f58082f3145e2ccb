// @module-tag slow
/** A `kv.transaction` that writes nothing finishes however many writers it meets (R67). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { counter, Kvorum, op, type Tracer, type Tx } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";

const accounts = Array.from({ length: 100 }, (_, i) => `${100 + i}`);
const opening = 10;
const total = opening * accounts.length;

let cluster: TestCluster;
let kv: Kvorum;
let rival: Kvorum;
let transfers = 0;
/** The ids of the snapshots that `kv` has opened. */
const snapshots: string[] = [];
const notingSnapshots: Tracer = {
  untraced: (work) => work(),
  async span(subject, work) {
    const result = await work({ note: () => {}, traceparent: undefined });
    if ("path" in subject && subject.path === "/v1/snapshots")
      snapshots.push(JSON.parse(new TextDecoder().decode((result as { body: Uint8Array }).body)).id);
    return result;
  },
};

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 3, shards: 4, seed: 3 });
  kv = cluster.client({ tracer: notingSnapshots });
  // The latency limits the writers to a few dozen transfers a second.
  cluster.network({ delay: 4 });
  rival = asRival(cluster.client());
  await kv.batch(accounts.map((name) => op.put(`bank/${name}`, `${opening}`)));
});
afterAll(() => cluster[Symbol.asyncDispose]());

function transfer(): Promise<unknown> {
  transfers += 1;
  const [from, to] = [7, 31].map((step) => `bank/${accounts[(step * transfers) % accounts.length]}`);
  return rival.txn({ then: [op.increment(from ?? "", -1), op.increment(to ?? "", 1)] });
}

async function sumOf(tx: Tx, names: readonly string[]): Promise<number> {
  const entries = await Promise.all(names.map((name) => tx.at("bank/", counter).get(name)));
  return entries.reduce((sum, entry) => sum + (entry?.value ?? 0), 0);
}

async function sumByScan(tx: Tx): Promise<number> {
  let sum = 0;
  for await (const { value } of tx.at("bank/", counter).scan({})) sum += value;
  return sum;
}

it.each<[string, number, (tx: Tx, run: number) => Promise<number>]>([
  ["the same keys", 2, (tx) => sumOf(tx, accounts)],
  ["a range", 3, sumByScan],
  ["other keys in each run", 3, (tx, run) => sumOf(tx, [...accounts, `absent${run}`])],
  [
    "keys with another prefix in each run",
    4,
    async (tx, run) => {
      if (run > 2) await tx.get(`${run}`);
      return sumByScan(tx);
    },
  ],
])("a reader of %s needs at most %i runs beside steady writers", async (_name, runsMax, read) => {
  let isWriting = true;
  const writers = Array.from({ length: 2 }, async () => {
    while (isWriting) await transfer();
  });
  let runs = 0;
  // In virtual time. An optimistic reader would conflict until any timeout.
  const reading = kv.transaction((tx) => read(tx, ++runs), { timeout: "5s" });
  const sum = await reading.finally(() => {
    isWriting = false;
    return Promise.all(writers);
  });
  expect(sum).toBe(total);
  expect(runs).toBeGreaterThan(1);
  expect(runs).toBeLessThanOrEqual(runsMax);
  for (const snapshot of snapshots)
    await expect(kv.get("bank/100", { consistency: { snapshot } })).rejects.toMatchObject({
      code: "snapshot_gone",
    });
});

it("concurrent readers share snapshots, but none uses one that is older than its call", async () => {
  const before = snapshots.length;
  const read = (whileFixed: () => Promise<unknown>): Promise<unknown> => {
    let runs = 0;
    return kv.transaction(async (tx) => {
      const [entry] = await tx.scan({ prefix: "{s}" });
      await (++runs < 3 ? rival.increment("{s}b") : whileFixed());
      return entry?.value;
    });
  };
  await kv.put("{s}a", "old");
  let late: Promise<unknown> | undefined;
  // The first reader keeps its snapshot open until a reader that started later has finished.
  const startLate = () => (late ??= rival.put("{s}a", "new").then(() => read(async () => {})));
  expect([await read(startLate), await late]).toEqual(["old", "new"]);
  const values = await Promise.all(Array.from({ length: 12 }, () => read(async () => {})));
  expect(new Set(values)).toEqual(new Set(["new"]));
  expect(snapshots.length).toBeGreaterThan(before);
  expect(snapshots.length - before).toBeLessThan(10);
});

it("a run on a fixed state is still validated if it writes", async () => {
  let runs = 0;
  await kv.transaction(async (tx) => {
    const [a] = await Promise.all([tx.get("a"), tx.get("b")]);
    if (++runs < 3) await rival.increment("a");
    if (runs > 1) tx.put("copy", a?.value ?? "");
  });
  expect([runs, (await kv.get("copy"))?.value]).toEqual([3, "2"]);
});

it("a run whose snapshot ends is repeated, even if it catches the error", async () => {
  let runs = 0;
  const sum = await kv.transaction(async (tx) => {
    if (++runs === 3)
      await cluster.fetch(`${cluster.nodes[0]!.url}/v1/snapshots/${snapshots.at(-1)}`, { method: "DELETE" });
    const seen = await sumByScan(tx).catch(() => -1);
    await transfer();
    return seen;
  });
  expect([runs, sum]).toEqual([4, total]);
});

it("a reader stays optimistic if the server has no snapshots", async () => {
  const old = new Kvorum({
    urls: cluster.nodes.map(({ url }) => url),
    fetch: (url, init) => cluster.fetch(url.replace("/v1/snapshots", "/v1/unknown"), init),
  });
  let runs = 0;
  const sum = await old.transaction(
    async (tx) => {
      const seen = await sumByScan(tx);
      if (++runs < 4) await transfer();
      return seen;
    },
    { timeout: "1m" },
  );
  expect([runs, sum]).toEqual([4, total]);
});
