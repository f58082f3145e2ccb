import { describe, expect, it } from "vitest";
import type { Cluster, ClusterNode, Status, Views } from "../api/types.ts";
import { nextStepOf } from "./plans.ts";
import { verdictOf, verdictWithoutPlacement } from "./verdict.ts";

const nowMs = Date.parse("2026-01-01T12:00:00Z");
const none = { total: 0, healthy: 0, changing: 0, degraded: 0, unavailable: 0 };

function statusOf(
  nodes: readonly Partial<ClusterNode>[],
  shards: Partial<Cluster["shards"]> = {},
  canLose = 1,
): Status {
  const up = {
    state: "up",
    liveness: "up",
    membership: "active",
    labels: {},
    ailment: null,
    heartbeat_age_ms: 100,
    version: "1",
  };
  const counts = { total: 16, healthy: 16, under_replicated: 0, leaderless: 0, ...shards };
  const { total, healthy, under_replicated: degraded, leaderless: unavailable } = counts;
  const cluster = {
    shards: counts,
    shard_conditions: { user: { ...none, total, healthy, degraded, unavailable }, internal: none },
    scrub: { mismatch: 0 },
    can_lose: { nodes: canLose, reason: "placement has 1 of 1 voter up" },
    config: { replicas: 3, down_after_ms: 300_000 },
  } as unknown as Cluster;
  return {
    cluster,
    nodes: nodes.map((node, i) => ({ ...up, name: `n${i + 1}`, ...node }) as ClusterNode),
    running: [],
    atMs: nowMs,
  };
}

const silent = { state: "suspect", liveness: "suspect", heartbeat_age_ms: 7_000 } as const;

describe("the verdict", () => {
  it("of a healthy cluster says how many nodes it can lose", () => {
    expect(verdictOf(statusOf([{}, {}, {}]))).toEqual({
      tone: "good",
      label: "Healthy",
      sentence: "You can lose 1 node.",
      details: [],
    });
    expect(verdictOf(statusOf([{}], {}, 0))).toMatchObject({
      tone: "info",
      sentence: "You cannot lose any node.",
      details: [expect.stringContaining("run nodes on at least 3 hosts")],
    });
    expect(verdictOf(statusOf([{}], { total: 0 }, 0)).label).toBe("Starting");
  });

  it("names a damaged store, and advises no restart", () => {
    const status = statusOf([{}, {}, { ...silent, damage: "bad block" }], { under_replicated: 16 }, 0);
    expect(verdictOf(status)).toMatchObject({
      sentence: "The store of n3 is damaged.",
      details: [expect.stringMatching(/You cannot lose another node\. Bad block\.$/)],
    });
  });

  it("R106: is not healthy while replicas differ", () => {
    const status = statusOf([{}, {}, {}]);
    const scrub = { ok: 16, unchecked: 0, mismatch: 1, overdue: 0, oldest_age_ms: 0 };
    expect(verdictOf({ ...status, cluster: { ...status.cluster, scrub } })).toMatchObject({
      label: "Degraded",
      sentence: "The replicas of 1 shard differ.",
    });
  });

  it("names a lost node, the time of its last report, and the remedy", () => {
    expect(verdictOf(statusOf([{}, {}, silent], { under_replicated: 16 }, 0))).toEqual({
      tone: "warning",
      label: "Degraded",
      sentence: "n3 is not responding, and 16 of 16 shards have too few replicas.",
      sinceMs: nowMs - 7_000,
      details: [
        "All keys are still available: every shard has a leader. You cannot lose another node. Restart n3 with the existing data, or start a node on another host to rebuild the replicas on.",
      ],
    });
  });

  it("says that all keys are available only if nothing is known to reject requests", () => {
    const lost = statusOf([{}, {}, silent], { under_replicated: 16 }, 0);
    const electing = { user: { ...none, total: 16, changing: 1, degraded: 15 }, internal: none };
    const changes: Partial<Cluster>[] = [
      { closed: true },
      { shards: { ...lost.cluster.shards, leaderless: 1 }, shard_conditions: electing },
    ];
    for (const status of [
      ...changes.map((change) => ({ ...lost, cluster: { ...lost.cluster, ...change } })),
      statusOf([{ ailment: "no_space" }, {}, {}]),
      statusOf([{ nats_denial: "publish" }, {}, {}]),
    ]) {
      const { label, details } = verdictOf(status);
      expect([label, details.join().includes("All keys")]).toEqual(["Degraded", false]);
    }
  });

  it("promises a repair only if there is a node for it", () => {
    expect(verdictOf(statusOf([{}, {}, silent, {}], { under_replicated: 12 }, 0)).details[0]).toContain(
      "elsewhere after 5 min",
    );
  });

  it("R60: promises no repair onto a host that has a replica, nor for a drained node", () => {
    const on = (host: string) => ({ labels: { host } });
    const adviceFor = (nodes: Partial<ClusterNode>[]) =>
      verdictOf(statusOf(nodes, { under_replicated: 9 }, 0)).details[0];
    expect(adviceFor([on("a"), on("a"), on("b"), { ...silent, ...on("c") }])).toContain(
      "start a node on another host",
    );
    expect(adviceFor([{}, {}, {}, { ...silent, membership: "draining" }])).toContain(
      "A drain can suspend repair",
    );
  });

  it("dates a loss by the first event since the node was last up, if placement has no report", () => {
    const events = ["node_suspect", "node_up", "node_suspect", "node_down"].map((kind, id) => ({
      id,
      at: new Date(id * 1_000).toISOString(),
      kind,
      reason: "",
      node: "n1",
    }));
    expect(verdictOf(statusOf([{ ...silent, heartbeat_age_ms: null }, {}, {}]), events).sinceMs).toBe(2_000);
  });

  it("puts shards without a leader before any other problem", () => {
    const verdict = verdictOf(
      statusOf([{ ailment: "low_space" }, { clock_off: true }, {}], { leaderless: 1 }),
    );
    expect(verdict).toMatchObject({ tone: "critical", sentence: "1 of 16 shards has no leader." });
    expect(verdict.details.slice(1).join()).toMatch(/disk of n1 is nearly full.*clock of n2 is off/);
  });

  it("reports a condition of several nodes once", () => {
    const slow = { ailment: "slow_disk" } as const;
    expect(verdictOf(statusOf([slow, {}, slow]))).toMatchObject({
      sentence: "The disks of n1 and n3 are slow.",
      details: [expect.any(String)],
    });
  });

  it("reports a saturation only if placement does not resolve it", () => {
    const stuck = { saturation: { cause: "no_room", detail: "add nodes" } } as const;
    const moving = { saturation: { cause: "balancing", detail: "it moves" } } as const;
    expect(verdictOf(statusOf([stuck, moving, stuck])).sentence).toBe("The CPUs of n1 and n3 are saturated.");
    expect(verdictOf(statusOf([{}, moving, {}])).tone).toBe("good");
  });

  it("ignores a decommissioned node that was stopped, and mentions a drain", () => {
    const verdict = verdictOf(
      statusOf([{}, {}, { membership: "draining" }, { ...silent, membership: "decommissioned" }]),
    );
    expect(verdict).toMatchObject({ tone: "good", details: ["n3 is draining."] });
  });
});

describe("the verdict names the real cause", () => {
  const having = (status: Status, user: object, more: object = {}): Status => ({
    ...status,
    cluster: {
      ...status.cluster,
      shard_conditions: { user: { ...none, total: 16, ...user }, internal: none, ...more },
    },
  });

  it("an outage is dated by placement, or else by the last loss", () => {
    const status = statusOf([{}, { ...silent, heartbeat_age_ms: 60_000 }, silent], { leaderless: 2 }, 0);
    expect(verdictOf(status)).toMatchObject({ label: "Unavailable", sinceMs: nowMs - 7_000 });
    const outage = { since: new Date(nowMs - 5_000).toISOString(), or_earlier: false };
    expect(verdictOf(having(status, { unavailable: 2 }, { outage })).sinceMs).toBe(nowMs - 5_000);
  });

  it("a joining node and its moves are no problem", () => {
    const status = statusOf(
      [{}, {}, {}, { ...silent, joining: true }],
      { leaderless: 1, under_replicated: 1 },
      0,
    );
    expect(verdictOf(having(status, { changing: 2 }))).toMatchObject({ tone: "good", label: "Healthy" });
  });

  it("the internal keyspace is not counted with the others", () => {
    const status = statusOf([{}, {}, silent], { total: 17, under_replicated: 17 }, 0);
    const internal = { ...none, total: 1, degraded: 1 };
    expect(verdictOf(having(status, { degraded: 16 }, { internal })).sentence).toContain("16 of 16 shards");
    expect(verdictOf(having(status, {}, { internal })).sentence).toContain(
      "the internal keyspace has too few",
    );
  });

  it("a node without NATS is not to be restarted, and neither are the nodes that it cannot see", () => {
    const seen = verdictOf(statusOf([{}, {}, silent], { under_replicated: 16 }, 0), [], ["n3"]);
    const own = verdictWithoutPlacement({ views: [], missing: ["n1", "n2"], nats_connected: false });
    for (const { sentence, details } of [seen, own]) {
      expect(sentence).toContain("not connected to NATS");
      expect(details.join()).toMatch(/Check the NATS servers/);
      expect(details.join()).not.toMatch(/restart/i);
    }
  });
});

it("a drained node may be stopped only while it is still drained and the cluster can lose a node", () => {
  const toneFor = (node: Partial<ClusterNode>, canLose: number) =>
    nextStepOf({ kind: "drain", state: "done", node: "n1" }, statusOf([node], {}, canLose))?.tone;
  const drained = { membership: "draining" } as const;
  expect([toneFor(drained, 1), toneFor(drained, 0), toneFor({}, 1)]).toEqual(["good", "warning", undefined]);
});

describe("without placement", () => {
  const view = (more: Partial<Views["views"][number]>): Views["views"][number] => ({
    node: "n1",
    peers: [
      { name: "n2", up: false, heard_at: "2026-01-01T11:00:00Z" },
      { name: "n3", up: false, heard_at: "2026-01-01T12:00:00Z" },
    ],
    placement_has_quorum: false,
    replicas: 3,
    leaders: 0,
    shards_without_quorum: [1, 2],
    ...more,
  });

  it("counts each stopped shard once, and dates the outage by the last loss", () => {
    const views = [view({}), view({ node: "n4", shards_without_quorum: [2, 3] })];
    expect(verdictWithoutPlacement({ views, missing: [] })).toMatchObject({
      label: "No quorum",
      sentence: "n2 and n3 are unreachable, and at least 3 shards cannot be read or written.",
      sinceMs: nowMs,
    });
  });

  it("does not report an election as an outage", () => {
    const views = [view({ placement_has_quorum: true, shards_without_quorum: [] })];
    expect(verdictWithoutPlacement({ views, missing: [] }).tone).toBe("warning");
  });
});
