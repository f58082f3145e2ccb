import { describe, expect, it } from "vitest";
import type { OpOutcome } from "#router/routing";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 2, replicas: 3, partition: "hash" } as const;

const faults = {
  crashes: (cluster: TestCluster, name: string) => cluster.crash(name),
  "is cut off": (cluster: TestCluster, name: string) => cluster.network.isolate(name),
};

interface Case {
  readonly victim: string;
  readonly fault: keyof typeof faults;
  readonly step: "freeze" | "merge";
  /** The time from the start of the step to the fault. */
  readonly afterMs: number;
}

/** Merges two shards, and expects that all writes to both succeed, well within their timeout of 5 s. */
function mergeWithFault({ victim, fault, step, afterMs }: Case) {
  const cluster = new TestCluster(names, spec);
  const { clock } = cluster;
  clock.advance(1_000);
  const survivor = cluster.node(victim === "n1" ? "n2" : "n1");
  const merge = () =>
    [...(cluster.model?.state.operations.values() ?? [])].find(({ kind }) => kind === "merge");
  survivor.router.admin({ operation: "shards.merge", parameters: { id: 1, with: 2 } }, 5_000, () => {});
  for (let ms = 0; ms < 1_000 && merge()?.steps.at(-1)?.kind !== step; ms++) clock.advance(1);
  expect(merge()?.steps.at(-1)?.kind).toBe(step);
  clock.advance(afterMs);
  faults[fault](cluster, victim);

  const outcomes: OpOutcome["kind"][] = [];
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  for (const key of keys) {
    cluster.write(key, key, ({ kind }) => outcomes.push(kind), survivor);
    clock.advance(25);
  }
  cluster.until("every write has ended", () => outcomes.length === keys.length, 3_500);
  expect(outcomes).toEqual(keys.map(() => "put"));
  cluster.until("the merge has ended", () => merge()?.finishedMicros !== undefined, 3_000);
  for (const key of keys) expect(cluster.get(key, survivor).kind).toBe("found");
  return merge();
}

describe("a merge fails no request", () => {
  it("if a follower dies as it begins", () => {
    const merge = mergeWithFault({ victim: "n3", fault: "crashes", step: "freeze", afterMs: 0 });
    expect(merge).toMatchObject({ state: "failed", detail: expect.stringContaining("n3 is unavailable") });
  });

  // The three nodes include the leaders of the source, of the target and of placement.
  const cases = names.flatMap((victim) =>
    (["crashes", "is cut off"] as const).flatMap((fault) =>
      (["freeze", "merge"] as const).flatMap((step) =>
        (fault === "crashes" ? [0, 15] : [15]).map((afterMs): Case => ({ victim, fault, step, afterMs })),
      ),
    ),
  );
  it.each(cases)("if $victim $fault $afterMs ms into the step $step", { tags: ["slow"] }, (one) => {
    mergeWithFault(one);
  });
});
