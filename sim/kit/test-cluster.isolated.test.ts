// @module-tag slow
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { advisedHistoryDiskPercent } from "#proto";
import { Violation } from "../checker/violation.ts";
import { formCluster } from "./form-cluster.ts";
import { startTestCluster, type TestCluster, type TestClusterOptions } from "./mod.ts";
import { Cluster } from "./test-cluster.ts";

async function start(options?: TestClusterOptions): Promise<TestCluster> {
  const cluster = await startTestCluster(options);
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  return cluster;
}

/** Tries each node until one responds, as the client does. */
async function request({ fetch, nodes }: TestCluster, path: string, init?: RequestInit): Promise<Response> {
  for (const { url } of [...nodes, ...nodes]) {
    const response = await fetch(`${url}${path}`, init).catch(() => undefined);
    if (response !== undefined && response.status < 500) return response;
  }
  throw new Error(`no node responds to ${path}`);
}

const put = (cluster: TestCluster, key: string, body: string, query = ""): Promise<Response> =>
  request(cluster, `/v1/kv/${key}${query}`, { method: "PUT", body });
const get = async (cluster: TestCluster, key: string): Promise<string | undefined> => {
  const response = await request(cluster, `/v1/kv/${key}`);
  return response.ok ? await response.text() : undefined;
};

describe("a test cluster", () => {
  it.each([
    [{}, { partition: "range", shards: 1, history_ms: 86_400_000 }],
    [
      { shards: 2, history: "1h" },
      { partition: "hash", shards: 2, history_ms: 3_600_000 },
    ],
    [
      { partition: "hash", history: "off" },
      { partition: "hash", shards: 4, history_ms: 0 },
    ],
    [{ partition: "range" }, { partition: "range", shards: 1 }],
  ] as const)("with %o has the keyspace %o", async (options, keyspace) => {
    const cluster = await start({ nodes: 1, ...options });
    expect(await cluster.client().admin.listKeyspaces()).toMatchObject([keyspace]);
  });

  it("R131: has the history budget of a new cluster, and lets new keyspaces inherit its history", async () => {
    const { admin } = (await start({ nodes: 1 })).client();
    expect(await admin.getSettings()).toMatchObject({ history_disk_percent: advisedHistoryDiskPercent });
    expect(await admin.createKeyspace({ name: "a" })).toMatchObject({ history_ms: 86_400_000 });
    expect(await admin.createKeyspace({ name: "b", shards: 2 })).toMatchObject({ partition: "hash" });
  });

  it("rejects an unknown partition", async () => {
    await expect(start({ partition: "ranges" as never })).rejects.toThrow('not "ranges"');
  });

  it("creates keyspaces of its default keyspace's kind, unless they have slots", async () => {
    const { admin } = (await start({ nodes: 1, partition: "range" })).client();
    expect(await admin.createKeyspace({ name: "a" })).toMatchObject({ partition: "range", shards: 1 });
    expect(await admin.createKeyspace({ name: "b", slots: 64 })).toMatchObject({
      partition: "hash",
      slots: 64,
    });
  });

  it("accepts requests on every node as soon as it has started", async () => {
    const cluster = await start();
    for (const { url, name } of cluster.nodes) {
      const response = await cluster.fetch(`${url}/v1/kv/${name}`, { method: "PUT", body: name });
      expect(response.status).toBe(200);
      expect(Math.abs(Date.parse(response.headers.get("date") ?? "") - Date.now())).toBeLessThan(60_000);
    }
    expect(await get(cluster, "n2")).toBe("n2");
    await cluster.check();
  });

  it("keeps acknowledged writes when a leader loses power and restarts", async () => {
    const cluster = await start({ seed: 1 });
    await put(cluster, "a", "1");
    const leader = await cluster.leaderOf("a");
    await leader.kill({ loseUnsynced: true });
    await expect(cluster.fetch(`${leader.url}/healthz`)).rejects.toThrow("fetch failed");
    expect(await get(cluster, "a")).toBe("1");
    await put(cluster, "a", "2");
    expect(await cluster.leaderOf("a")).not.toBe(leader);
    await leader.start();
    expect(await (await cluster.fetch(`${leader.url}/v1/kv/a`)).text()).toBe("2");
    await cluster.check();
  });

  it("breaks the connections of a node that is killed", async () => {
    const cluster = await start();
    const [n1] = cluster.nodes;
    await n1!.pause("10s");
    const call = cluster.fetch(`${n1!.url}/v1/kv/a`);
    await cluster.advance("100ms");
    await n1!.kill();
    await expect(call).rejects.toMatchObject({ cause: { code: "ECONNRESET" } });
  });

  it("advances time only while the test waits for it", async () => {
    const cluster = await start();
    await put(cluster, "a", "1", "?ttl=300ms");
    await new Promise((resolve) => setTimeout(resolve, 400));
    expect(await get(cluster, "a")).toBe("1");
    await cluster.advance("2s");
    expect(await get(cluster, "a")).toBeUndefined();
  });

  it("skips over long periods", async () => {
    const cluster = await start();
    await put(cluster, "a", "1", "?ttl=7d");
    await cluster.advance("6d");
    expect(await get(cluster, "a")).toBe("1");
    await cluster.advance("1d");
    expect(await get(cluster, "a")).toBeUndefined();
    await cluster.check();
  });

  it("follows real time if configured to", async () => {
    const cluster = await start({ clock: "real" });
    await put(cluster, "a", "1");
    expect(await get(cluster, "a")).toBe("1");
    await put(cluster, "a", "1", "?ttl=100ms");
    await expect.poll(() => get(cluster, "a"), { timeout: 30_000 }).toBeUndefined();
    await put(cluster, "a", "2", "?ttl=1h");
    await cluster.advance("61m");
    expect(await get(cluster, "a")).toBeUndefined();
  });

  it("serves no requests on the minority side of a partition until it heals", async () => {
    const cluster = await start();
    await put(cluster, "a", "1");
    const leader = await cluster.leaderOf("a");
    const mend = cluster.partition([leader]);
    const alone = await cluster.fetch(`${leader.url}/v1/kv/a?timeout=1s`, { method: "PUT", body: "2" });
    expect(alone.status).toBeGreaterThanOrEqual(500);
    await cluster.advance("3s");
    const other = cluster.nodes.find((node) => node !== leader)!;
    expect((await cluster.fetch(`${other.url}/v1/kv/a`, { method: "PUT", body: "3" })).status).toBe(200);
    mend();
    await cluster.advance("3s");
    expect(await (await cluster.fetch(`${leader.url}/v1/kv/a`)).text()).toBe("3");
    await cluster.check();
  });

  it("delivers changes to watchers, and ends their streams", async () => {
    const cluster = await start();
    const [n1, n2] = cluster.nodes;
    const abort = new AbortController();
    const watch = await cluster.fetch(`${n1!.url}/v1/watch?prefix=a`, {
      headers: { accept: "application/x-ndjson" },
      signal: abort.signal,
    });
    const changes = linesOf(watch);
    await cluster.fetch(`${n2!.url}/v1/kv/a1`, { method: "PUT", body: "1" });
    expect(await changes.next()).toMatchObject({ value: { type: "put", key: "a1", value: "1" } });
    await cluster.fetch(`${n2!.url}/v1/kv/a1`, { method: "DELETE" });
    expect(await changes.next()).toMatchObject({ value: { type: "delete", key: "a1" } });
    abort.abort();
    await expect(changes.next()).rejects.toThrow();
  });

  it("works under fake timers, and names the one that it needs", async () => {
    const cluster = await start();
    const kv = cluster.client();
    onTestFinished(() => void vi.useRealTimers());
    vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] });
    await kv.put("a", 1);
    vi.useFakeTimers();
    await expect(kv.put("a", 2)).rejects.toThrow("real setImmediate");
    vi.useRealTimers();
    // Jest fakes this by default.
    vi.useFakeTimers({ toFake: ["queueMicrotask"] });
    await expect(start()).rejects.toThrow("real queueMicrotask");
  });

  it("reports the violation and how to reproduce it", async () => {
    const simulation = formCluster(77, { nodes: 1, shards: 1, partition: "hash" }, 0);
    const cluster = new Cluster(77, simulation, false);
    await expect(cluster.check()).resolves.toBeUndefined();
    simulation.monitor.report(new Violation("one leader per term", "there are two"));
    await expect(cluster.check()).rejects.toThrow(
      /^one leader per term: there are two\n.*KVORUM_TEST_SEED=77/,
    );
    await cluster[Symbol.asyncDispose]();
  });

  it("starts at the same point of a second, whenever the test runs", async () => {
    onTestFinished(() => void vi.useRealTimers());
    const revisionAt = async (now: number): Promise<number> => {
      vi.useFakeTimers({ toFake: ["Date"], now });
      return (await (await start({ nodes: 1, shards: 1 })).client().put("a", 1)).revision;
    };
    expect(await revisionAt(1_800_000_000_400)).toBe(await revisionAt(1_800_000_000_000));
  });

  it("starts at the given time", async () => {
    const startTime = new Date("2031-03-01T09:00:00Z");
    const { revision } = await (await start({ nodes: 1, shards: 1, startTime })).client().put("a", 1);
    expect(new Date(revision / 1_000).toISOString()).toMatch(/^2031-03-01T09:00:0/);
    await expect(start({ startTime: new Date("soon") })).rejects.toThrow("startTime must be a Date");
  });

  it("behaves identically with the same seed", async () => {
    const run = async (): Promise<unknown> => {
      const cluster = await start({ seed: 42 });
      const kv = cluster.client();
      cluster.network({ drop: 0.1, delay: 3 });
      const { revision: first } = await kv.put("a", "first");
      const observed: unknown[] = [];
      for (let i = 0; i < 10; i++) {
        if (i === 5) await (await cluster.leaderOf("a")).kill({ loseUnsynced: true });
        // Revisions are timestamps, and the two runs start at different times.
        const { value, revision } = await kv.increment("b");
        observed.push([value, revision - first]);
      }
      await cluster.check();
      return observed;
    };
    expect(await run()).toEqual(await run());
  });
});

/** Skips keep-alive lines. */
async function* linesOf(response: Response): AsyncGenerator<Record<string, unknown>> {
  let text = "";
  for await (const part of response.body!) {
    text += Buffer.from(part).toString();
    const lines = text.split("\n");
    text = lines.pop() ?? "";
    for (const line of lines) {
      const event = JSON.parse(line);
      if (event.type !== "progress") yield event;
    }
  }
}

it.each([{ nodes: 0 }, { shards: 1.5 }, { history: 10 }, { startTime: new Date("2300-01-01") }])(
  "the option %j is rejected by its name",
  (options) => expect(startTestCluster(options)).rejects.toThrow(`${Object.keys(options)[0]} must be a`),
);
