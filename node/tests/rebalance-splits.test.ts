// @module-tag slow
import { describe, expect, it } from "vitest";
import type { ApiType, Partition } from "#proto";
import { TestCluster } from "../testing/cluster.ts";

const keys = Array.from({ length: 200 }, (_, i) => `key${i}`);

/** One shard on three nodes, and further nodes that have joined since. */
function grown(partition: Partition, nodes: number): TestCluster {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition });
  cluster.admin("config.set", { changes: { rebalance_enabled: false } });
  for (const key of keys) cluster.write(key, Buffer.alloc(1024), () => {});
  cluster.until("the keys are reported", () => (cluster.model?.shards.get(1)?.lead?.keys ?? 0) > 100);
  for (let id = 4; id <= nodes; id++) cluster.start(`n${id}`);
  const settled = () => [...(cluster.model?.nodes.values() ?? [])].filter((node) => node.settled);
  cluster.until("the nodes are settled", () => settled().length === nodes);
  return cluster;
}

function rebalance(cluster: TestCluster, parameters: Record<string, unknown>): ApiType<"Plan"> {
  const result = cluster.admin("rebalance", parameters);
  expect(result).toMatchObject({ kind: "ok" });
  return result.body as ApiType<"Plan">;
}

const jobOf = (cluster: TestCluster, { operation }: ApiType<"Plan">) =>
  cluster.model?.state.jobs.get(Number(operation));

function expectSpread(cluster: TestCluster, plan: ApiType<"Plan">, nodes: number): void {
  cluster.until("the job has ended", () => (jobOf(cluster, plan)?.state ?? "running") !== "running");
  expect(jobOf(cluster, plan)).toMatchObject({ state: "done" });
  expect(cluster.shards()).toHaveLength(nodes);
  expect(cluster.admin("cluster.get", {}).body).toMatchObject({ empty_nodes: [] });
  for (const key of keys) expect(cluster.get(key)).toMatchObject({ kind: "found" });
}

describe("a rebalance with splits", () => {
  it.each([
    ["range", 5],
    ["hash", 9],
  ] as const)("spreads one %s shard over %i nodes, as its preview says", (partition, nodes) => {
    const cluster = grown(partition, nodes);
    const plain = rebalance(cluster, { dry_run: true });
    expect(plain).toMatchObject({ steps: [], needs_splits: true });
    expect(cluster.admin("rebalance", { plan: plain.plan, split: true })).toMatchObject({ code: "conflict" });
    const preview = rebalance(cluster, { dry_run: true, split: true });
    expect(preview).toMatchObject({ splits: [{ shard: 1, ways: nodes }], empty_nodes: [] });
    expect(preview.distribution?.at(-1)).toMatchObject({ replicas: { before: 0, after: 3 } });
    expect(cluster.shards()).toHaveLength(1);
    expectSpread(cluster, rebalance(cluster, { plan: preview.plan }), nodes);
    expect(rebalance(cluster, { dry_run: true, split: true })).toMatchObject({ splits: [] });
  });

  it.each([false, true])(
    "runs the steps of its preview while balancing is on; other ids: %s",
    (hasOtherIds) => {
      const cluster = grown("range", 4);
      const preview = rebalance(cluster, { dry_run: true, split: true });
      const known = preview.steps.filter((step) => step.split_from === undefined);
      expect(known.every(({ shard }) => shard === 1)).toBe(true);
      expect(known.length).toBeLessThan(preview.steps.length);
      if (hasOtherIds) {
        // The keyspace takes the ids that the preview has expected.
        cluster.admin("keyspaces.create", { name: "other", shards: 2 });
        cluster.admin("keyspaces.delete", { name: "other" });
      }
      const plan = rebalance(cluster, { plan: preview.plan });
      cluster.admin("config.set", { changes: { rebalance_enabled: true } });
      const view = () => cluster.admin("operations.get", { id: plan.operation }).body as ApiType<"Operation">;
      expect(view().steps_total).toBe(preview.steps.length);
      cluster.until("the job has ended", () => jobOf(cluster, plan)?.state !== "running");

      const { state, steps = [], steps_done: done } = view();
      expect([state, done]).toEqual(["done", preview.steps.length]);
      const idOf = (shard: number): number => (shard > 1 && hasOtherIds ? shard + 2 : shard);
      const shown = preview.steps.map(({ shard, action, from, to }) => ({
        shard: idOf(shard),
        action,
        from,
        to,
      }));
      expect(steps).toMatchObject(shown);
      expect(steps.filter((step) => step.split_from !== undefined || step.detail !== undefined)).toEqual([]);
      const { id, finishedMicros = 0 } = jobOf(cluster, plan)!;
      const meanwhile = [...cluster.model!.state.operations.values()].filter(
        (row) => row.id > id && row.job !== id && row.startedMicros < finishedMicros,
      );
      expect(meanwhile).toEqual([]);
    },
  );

  it.each(["running", "done"])(
    "survives a restart of placement's leader while its split is %s (R32)",
    (state) => {
      const cluster = grown("range", 5);
      const plan = rebalance(cluster, { split: true });
      // The split ends within one step of `until`.
      for (let ms = 0; ms < 5_000 && jobOf(cluster, plan)?.tasks[0]?.state !== state; ms++) cluster.run(1);
      expect(jobOf(cluster, plan)?.tasks[0]).toMatchObject({ state });
      const { name } = cluster.model!.nodes.get(cluster.model!.self)!.row;
      cluster.crash(name);
      cluster.start(name);
      expectSpread(cluster, plan, 5);
    },
  );
});

describe("a rebalance that is cancelled during its split", () => {
  it.each([
    { step: "suggest", shards: 1, detail: "cancelled by an operator" },
    { step: "split", shards: 4, detail: "cancelled by an operator; shard 1 was split" },
  ])("at the step $step leaves $shards shards, and its record says so", ({ step, shards, detail }) => {
    const cluster = grown("range", 4);
    const { operation: id } = rebalance(cluster, { split: true });
    const split = () => cluster.model?.state.operations.values().find(({ kind }) => kind === "split");
    const stepNow = (): string | undefined => split()?.steps[split()?.at ?? 0]?.kind;
    // The split ends within one step of `until`.
    for (let ms = 0; ms < 5_000 && stepNow() !== step; ms++) cluster.run(1);
    expect(cluster.admin("operations.cancel", { id })).toMatchObject({ body: { state: "cancelled" } });
    cluster.run(5_000);
    const record = cluster.admin("operations.get", { id }).body as ApiType<"Operation">;
    expect([cluster.shards().length, record.detail]).toEqual([shards, detail]);
    expect(split()?.state).toBe(shards === 1 ? "cancelled" : "done");
    expect(new Set(record.steps?.map((one) => one.detail ?? one.state))).toEqual(new Set(["cancelled"]));
  });

  it("rejects the cancel of the split itself, once that is ordered", () => {
    const cluster = grown("range", 4);
    rebalance(cluster, { split: true });
    const ordered = () =>
      cluster.model?.state.operations.values().find(({ steps }) => steps[0]?.kind === "split");
    for (let ms = 0; ms < 5_000 && ordered() === undefined; ms++) cluster.run(1);
    expect(cluster.admin("operations.cancel", { id: ordered()?.id })).toMatchObject({ code: "conflict" });
  });
});
