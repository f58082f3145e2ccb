// @module-tag slow
import { expect, it } from "vitest";
import { PlacementHarness } from "../testing/harness.ts";

it("nodes that join one by one end in copysets, and `why` explains the moves", () => {
  const h = new PlacementHarness({ defaultKeyspace: { shards: 12 } });
  h.cluster();
  const shards = (): number[] => [...(h.leader()?.placement.model?.shards.keys() ?? [])];
  const isIdle = (): boolean =>
    h.isStable && h.adminOk<{ items: unknown[] }>("operations.list", { state: "running" }).items.length === 0;
  for (const name of ["n4", "n5", "n6"]) {
    h.join(name);
    h.poll(
      `${name} has its share`,
      () => shards().filter((id) => h.on(id).includes(name)).length >= 6 && isIdle(),
    );
  }
  const copysets = new Set(shards().map((id) => h.on(id).sort().join()));
  expect([...copysets].join().split(",").sort()).toEqual(["n1", "n2", "n3", "n4", "n5", "n6"]);

  const whys = [..."abcdefghijklmnop"].map((key) =>
    h.adminOk<{ replicas: string[]; copysets: string[][]; decisions: { reason: string }[] }>("shards.why", {
      key,
    }),
  );
  for (const why of whys) expect(why.copysets).toEqual([why.replicas.sort()]);
  expect(whys.flatMap((why) => why.decisions.map(({ reason }) => reason))).toContainEqual(
    expect.stringMatching(/^shard \d+ joins the copyset n\d, n\d, n6: move a replica from n\d to n6$/),
  );
  const { steps } = h.adminOk<{ steps: { action: string }[] }>("rebalance", { dry_run: true });
  expect(steps.filter(({ action }) => action === "move")).toEqual([]);
});

it("a requested rebalance supersedes the one that new nodes started", () => {
  const h = new PlacementHarness({ defaultKeyspace: { shards: 12 } });
  h.cluster();
  for (const name of ["n4", "n5", "n6"]) h.join(name);
  const jobs = () => [...(h.leader()?.placement.model?.state.jobs.values() ?? [])];
  h.poll("the job has begun", () => jobs().some((job) => job.tasks.some((task) => task.state === "running")));
  expect(h.operation("rebalance")).toMatchObject({ state: "done" });
  expect(jobs()[0]).toMatchObject({ state: "cancelled", detail: `superseded by operation ${jobs()[1]?.id}` });
  const shards = [...(h.leader()?.placement.model?.shards.keys() ?? [])];
  expect(new Set(shards.map((id) => h.on(id).sort().join()))).toEqual(new Set(["n1,n2,n3", "n4,n5,n6"]));
});
