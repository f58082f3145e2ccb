// @module-tag slow
/** A month of a typical application, with the settings of `npm start` and scaled sizes. */
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, it } from "vitest";
import { defaultLimits } from "#raft/host";
import { ApplicationLoad, activities } from "../workload/application-load.ts";
import { formCluster } from "./form-cluster.ts";
import { Cluster } from "./test-cluster.ts";

const kibibyte = 1_024;
const dayMs = 86_400_000;
const burstsPerDay = 8;
const roundsPerBurst = 6;
const diskBytes = 32 * kibibyte * kibibyte;
/** A day of the load needs more history than the budget allows, and than one shard may keep. */
const settings = {
  split_bytes: 128 * kibibyte,
  history_keep_bytes: 512 * kibibyte,
  history_disk_percent: 2,
  watch_keep_bytes: 64 * kibibyte,
};
const limits = { ...defaultLimits, windowBytes: 256 * kibibyte, compactLogBytes: 32 * kibibyte };

/** The samples of one day, by what they measure. */
type Day = Map<string, number[]>;

function sample(day: Day, name: string, value: number): void {
  day.set(name, [...(day.get(name) ?? []), value]);
}

setFlagsFromString("--expose-gc");
// Discarded bytecode would count as freed memory.
setFlagsFromString("--no-flush-bytecode");
const collectGarbage = runInNewContext("gc");

/**
 * The size of the live objects. The simulator runs in microtasks, and the target of a `WeakRef` stays alive
 * until the event loop turns. A finalizer can release further objects in each turn.
 */
async function heapBytes(): Promise<number> {
  const samples = [];
  for (let turn = 0; turn < 8; turn++) {
    await setImmediate();
    collectGarbage();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    samples.push(heapUsed + arrayBuffers);
  }
  return Math.min(...samples);
}

const mean = (values: readonly number[]): number =>
  values.reduce((sum, each) => sum + each, 0) / values.length;

it("R119, R121: disk use, shards, memory and the calls of each operation level off", {
  timeout: 600_000,
}, async () => {
  const shape = { nodes: 3, shards: 1, partition: "range", diskBytes, limits } as const;
  const simulation = formCluster(1, shape, Date.UTC(2026, 0));
  await using cluster = new Cluster(1, simulation, false);
  const kv = cluster.client();
  await kv.admin.changeSettings(settings);
  await kv.admin.changeKeyspace("default", { history_ms: dayMs });
  await kv.admin.createKeyspace({ name: "settings", history_ms: dayMs });
  const load = new ApplicationLoad(kv, { seed: 1, valueBytes: 4_000, users: 20, sessionTtlMs: dayMs / 2 });

  async function runBurst(day: Day): Promise<void> {
    const stop = new AbortController();
    const worker = load.work(stop.signal);
    for (let round = 0; round < roundsPerBurst; round++) {
      for (const activity of activities) {
        const before = simulation.cluster.shardCalls;
        await load.run(activity);
        while (load.backlog > 0) await cluster.advance(20);
        sample(day, `calls of ${activity}`, simulation.cluster.shardCalls - before);
      }
    }
    stop.abort();
    await worker;
    // The nodes pause for most of this time, which the simulator could not run in full.
    await cluster.advance(dayMs / burstsPerDay);
    for (const { disk } of simulation.cluster.nodes) sample(day, "disk", diskBytes - disk.freeBytes);
    sample(day, "shards", (await kv.admin.listShards({ keyspace: "default" })).length);
  }

  async function passDays(count: number): Promise<Day[]> {
    const days = Array.from({ length: count }, (): Day => new Map());
    for (const day of days) for (let burst = 0; burst < burstsPerDay; burst++) await runBurst(day);
    return days;
  }

  /** The checkers' records grow with the run, so the memory of the nodes is what their end frees. */
  async function restartNodes(): Promise<number> {
    const hosts = simulation.cluster.nodes.map(({ process }) => new WeakRef(process!.host));
    const before = await heapBytes();
    for (const node of cluster.nodes) await node.kill();
    // The virtual clock refers to a process until its last timer is due.
    await cluster.advance("1h");
    const freedBytes = before - (await heapBytes());
    expect(hosts.filter((host) => host.deref() !== undefined).length, "processes still in memory").toBe(0);
    for (const node of cluster.nodes) await node.start();
    await cluster.advance("10s");
    return freedBytes;
  }

  const early = (await passDays(6)).slice(3);
  const earlyHeapBytes = await restartNodes();
  await kv.keyspace("settings").put("flag", "on");
  const late = (await passDays(24)).slice(-3);
  await kv.keyspace("settings").delete("flag", { action: "mistake" });
  for (let burst = 0; burst < 0.8 * burstsPerDay; burst++) await runBurst(new Map());
  const lateHeapBytes = await restartNodes();

  expect(load.firstErrors).toEqual([]);
  const meanOf = (days: readonly Day[], name: string) => mean(days.flatMap((day) => day.get(name) ?? []));
  for (const name of early[0]!.keys()) {
    expect(meanOf(late, name) / meanOf(early, name), name).toBeLessThan(1.2);
  }
  expect(earlyHeapBytes).toBeGreaterThan(100 * kibibyte);
  expect(lateHeapBytes / earlyHeapBytes).toBeLessThan(1.15);
  const [busy] = await kv.admin.listKeyspaces();
  expect(busy?.history_window_ms).toBeLessThan(0.75 * dayMs);
  await kv.keyspace("settings").undo({ prefix: "flag" }, { action: "mistake" });
  expect(await kv.keyspace("settings").get("flag")).toMatchObject({ value: "on" });
});
