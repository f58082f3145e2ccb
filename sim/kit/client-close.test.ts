// @module-tag slow
import { expect, it } from "vitest";
import type { Kvorum } from "#client";
import { startTestCluster } from "./mod.ts";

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
