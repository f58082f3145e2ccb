// @module-tag slow
import { expect, it, vi } from "vitest";
import { Kvorum } from "#client";
import { startTestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

/** Opens one handle of each kind. `ends` has the loops that must end with the client. */
async function openAll(kv: Kvorum, handler: () => unknown) {
  const handles = [
    await kv.lock("lock", { ttl: "1h" }),
    await kv.lease({ ttl: "1h" }),
    await kv.live({}),
  ] as const;
  await kv.put("leased", "", { lease: handles[1] });
  const snapshot = await kv.snapshot();
  const watching = async () => {
    for await (const _ of kv.keyspace("default").watch({}));
  };
  const waiter = kv.lock("lock", { ttl: "1h", wait: Number.POSITIVE_INFINITY });
  const ends = Promise.allSettled([watching(), kv.queue("jobs").work(handler), waiter]);
  return { handles, snapshot, ends };
}

it("close waits for the running job, and then ends every handle", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const [kv, other] = [cluster.client(), cluster.client()];
  let finishJob = () => {};
  const job = new Promise<void>((resolve) => {
    finishJob = resolve;
  });
  const { handles, snapshot, ends } = await openAll(kv, () =>
    job.then(() => kv.lock("in the job", { ttl: "1h" })),
  );
  await other.queue("jobs").add("");
  await cluster.advance("1s");
  const closed = kv[Symbol.asyncDispose]();
  await cluster.advance("1s");
  expect(handles.map(({ lost }) => lost.aborted)).toEqual([false, false, false]);
  finishJob();
  await closed;
  expect(handles.map(({ lost }) => lost.aborted)).toEqual([true, true, true]);
  expect(await ends).toMatchObject([
    { status: "fulfilled" },
    { status: "fulfilled" },
    { reason: { code: "bad_parameter" } },
  ]);
  expect(await kv.getMany(["lock", "leased", "in the job"])).toEqual([null, null, null]);
  expect(Object.values(await other.queue("jobs").counts()).filter(Boolean)).toEqual([]);
  await expect(snapshot.get("lock")).rejects.toMatchObject({ code: "snapshot_gone" });
  for (const opened of [
    () => kv.live({}),
    () => kv.lease({ ttl: "1h" }),
    () => kv.queue("jobs").work(() => {}),
  ])
    await expect(opened()).rejects.toThrow("the client is closed");
});

it.each(["1s", "12s"] as const)(
  "with the cluster down for %s, a worker and the other handles each end within 3 s",
  async (downFor) => {
    await using cluster = await startTestCluster({ nodes: 1 });
    const kv = cluster.client();
    const { ends } = await openAll(kv, () => {});
    await cluster.advance("1s");
    await cluster.nodes[0]!.kill();
    await cluster.advance(downFor);
    const ended: string[] = [];
    void kv.close().then(() => ended.push("all"));
    void ends.then(() => ended.push("loops"));
    await cluster.advance("3s");
    expect(ended).toContain("loops");
    await cluster.advance("2s");
    expect(ended).toContain("all");
  },
);

it("close waits for every kind of write that has started, before it ends their lease", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const kv = cluster.client();
  const lease = await kv.lease({ ttl: "1h" });
  const calls = [
    ...Array.from({ length: 100 }, (_, i) => kv.put(`k${i % 50}`, i)),
    ...Array.from({ length: 5 }, () => kv.at("a/").update("n", (n) => Number(n ?? 0) + 1)),
    kv.put("leased", "", { lease }),
    kv.transaction(async (tx) => tx.put("t", (await tx.get("k0"))?.value ?? 0)),
    kv.collection("users").put("1", { name: "Ada" }),
    kv.queue("jobs").add(""),
    kv.admin.createKeyspace({ name: "other" }),
  ];
  let succeeded = 0;
  for (const call of calls) void call.then(() => succeeded++);
  await kv.close();
  expect(succeeded).toBe(calls.length);
});

it("close waits for a long call while its requests succeed, and not for later calls", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const kv = cluster.client();
  let isClosed = false;
  const load = (async () => {
    while (!isClosed) await Promise.all([kv.put("load", ""), cluster.advance("500ms")]);
  })();
  const slow = kv.transaction(async (tx) => {
    for (let i = 0; i < 6; i++) await cluster.advance("500ms");
    tx.put("slow", "");
  });
  await kv.close();
  isClosed = true;
  expect(await cluster.client().get("slow")).not.toBeNull();
  await Promise.all([slow, load]);
});

it.each(["returns", "completes"])(
  "with a hanging cluster, close leaves a job that %s after 2 s",
  async (end) => {
    await using cluster = await startTestCluster({ nodes: 1 });
    const warn = vi.fn();
    const { fetch, seams } = (cluster as Cluster).clientSeams();
    const kv = new Kvorum({ url: cluster.nodes[0]!.url, fetch, seams: { ...seams!, warn } });
    const ended: string[] = [];
    await kv.queue("jobs").add("");
    const working = kv.queue("jobs").work(async (job) => {
      await cluster.nodes[0]!.pause("1m");
      void kv.close().then(() => ended.push("close"));
      if (end === "completes") await job.complete();
    });
    await cluster.advance("1500ms");
    expect(ended).toEqual([]);
    await cluster.advance("1500ms");
    expect(ended).toEqual(["close"]);
    expect(String(warn.mock.calls)).toContain("unfinished calls may be lost");
    await working;
  },
);
