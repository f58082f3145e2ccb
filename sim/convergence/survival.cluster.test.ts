import { describe, expect, it } from "vitest";
import type { ApiType, Settings } from "#proto";
import { ModelledCluster } from "./model/cluster.ts";

/** One node on a host of its own for each letter, which names its zone. */
function inZones(zones: string, settings: Partial<Settings> = {}): ModelledCluster {
  const nodes = [...zones].map((zone, at) => ({ labels: { zone, host: `h${at + 1}` } }));
  const cluster = new ModelledCluster({ nodes, shards: 2, bytesOf: () => 0, settings });
  cluster.run(5_000);
  return cluster;
}

function bodyOf(cluster: ModelledCluster, operation: string, parameters = {}): unknown {
  const response = cluster.admin(operation, parameters);
  expect(response).toMatchObject({ kind: "ok" });
  return response.kind === "ok" && response.body;
}

const statusOf = (cluster: ModelledCluster) => bodyOf(cluster, "cluster.get") as ApiType<"Cluster">;
const warningsOf = (cluster: ModelledCluster, operation: string, parameters: object) =>
  (bodyOf(cluster, operation, { dry_run: true, ...parameters }) as ApiType<"Plan">).warnings;

describe("the status", () => {
  it.each([{}, { host: "laptop", zone: "a" }])(
    "does not judge nodes that all have the labels %o",
    (labels) => {
      const cluster = new ModelledCluster({ nodes: [{ labels }, { labels }, { labels }], shards: 1 });
      expect(statusOf(cluster).survival).toMatchObject({
        host: { survives: null },
        zone: { survives: null },
      });
    },
  );

  it("counts only live voters", () => {
    const cluster = inZones("abc");
    expect(statusOf(cluster).survival).toMatchObject({ host: { survives: true }, zone: { survives: true } });
    cluster.node(3).kill();
    cluster.until("n3 is suspect", () => statusOf(cluster).nodes.up === 2);
    expect(statusOf(cluster).survival?.host).toEqual({
      survives: false,
      reason: expect.stringContaining("the loss of host h1 or host h2: restore the replicas"),
    });
  });

  it("counts placement, and gives a remedy for too few voters that works", () => {
    const cluster = inZones("abcde", { replicas: 5, placement_replicas: 1 });
    const { placement, survival } = statusOf(cluster);
    expect(survival?.zone.reason).toMatch(/^placement would not survive/);
    expect(placement.warning).toMatch(/0 failures, but the data 2.*config set placement_replicas=5$/);
    bodyOf(cluster, "config.set", { changes: { placement_replicas: 5 } });
    cluster.until("placement has grown", () => statusOf(cluster).can_lose.nodes === 2);
    expect(statusOf(cluster).placement.warning).toBeUndefined();
  });
});

describe("a warning", () => {
  const risk = "placement and 2 shards would not survive the loss of zone a";

  it("of a decommission predicts the status after it", () => {
    const cluster = inZones("aabc");
    expect(warningsOf(cluster, "nodes.decommission", { name: "n1" })).toBeUndefined();
    expect(warningsOf(cluster, "rebalance", {})).toBeUndefined();
    for (const dry_run of [true, false]) {
      const warnings = warningsOf(cluster, "nodes.decommission", { name: "n4", dry_run });
      expect(warnings).toEqual([`after this decommission, ${risk}`]);
    }
    cluster.until("n4 has left", () => cluster.log.state.nodes.get(4)?.membership === "decommissioned");
    expect(statusOf(cluster).survival).toMatchObject({
      host: { survives: true },
      zone: { survives: false, reason: `${risk}: add a node in a third zone` },
    });
  });

  it("precedes a move and a drain, and comes with their start", () => {
    const cluster = inZones("aabc");
    const [held, to] = cluster.group(1).on.includes(1) ? ["n1", "n2"] : ["n2", "n1"];
    expect(warningsOf(cluster, "shards.move", { id: 1, from: held, to })).toEqual([]);
    for (const dry_run of [true, false]) {
      expect(warningsOf(cluster, "shards.move", { id: 1, from: "n4", to, dry_run })).toEqual([
        "after this move, shard 1 would not survive the loss of zone a",
      ]);
      expect(warningsOf(cluster, "nodes.drain", { name: "n3", dry_run })).toEqual([
        "once n3 stops, placement and 2 shards would not survive the loss of 1 further node",
      ]);
    }
  });

  it("precedes fewer replicas, and more replicas than the zones can keep apart", () => {
    const cluster = inZones("aaabc");
    const preview = (changes: Partial<Settings>) => warningsOf(cluster, "config.set", { changes })?.join();
    expect(preview({ replicas: 1 })).toMatch(/, 2 shards would not survive the loss of 1 /);
    expect(preview({ placement_replicas: 1 })).toMatch(/, placement would not.*placement_replicas=3$/);
    expect(preview({ replicas: 5, placement_replicas: 5 })).toBe(`after this change, ${risk}`);
    expect(preview({ split_qps: 1_000 })).toBe("");
    expect(statusOf(cluster).config).toMatchObject({ replicas: 3, placement_replicas: 3 });
    bodyOf(cluster, "config.set", { changes: { replicas: 5, placement_replicas: 5 } });
    cluster.until("it is true", () => statusOf(cluster).survival?.zone.reason.startsWith(risk) === true);
  });
});
