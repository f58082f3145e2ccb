import { describe, expect, it } from "vitest";
import { firstLayout } from "#node/config";
import { type DevSpec, defaultReplicas, type ExistingCluster, planDev } from "./plan.ts";

const none: DevSpec = {
  nodes: undefined,
  shards: undefined,
  replicas: undefined,
  partition: undefined,
  layout: firstLayout({}),
  httpPort: 7401,
  natsPort: 7422,
};
const existing: ExistingCluster = {
  nodes: 3,
  shards: 16,
  replicas: 3,
  partition: "hash",
  bootstrapped: true,
};

describe("a new cluster", () => {
  it("R95: starts closed also after an interrupted first run", () => {
    const closed = { ...none, isClosed: true };
    expect(planDev(closed, { ...existing, bootstrapped: false }).isClosed).toBe(true);
    expect(planDev(closed, existing).isClosed).toBeUndefined();
  });

  it("has three nodes, one range shard, three replicas by default", () => {
    expect(planDev(none, undefined)).toMatchObject({
      nodes: 3,
      shards: 1,
      replicas: 3,
      partition: "range",
      notes: [],
    });
  });

  it.each([
    [1, 1],
    [2, 1],
    [3, 3],
    [4, 3],
    [5, 3],
    [7, 3],
  ])("of %i nodes keeps %i replicas: the largest odd number up to three", (nodes, replicas) => {
    expect(defaultReplicas(nodes)).toBe(replicas);
    expect(planDev({ ...none, nodes }, undefined).replicas).toBe(replicas);
  });

  it.each([
    { name: "more replicas than nodes", spec: { nodes: 3, replicas: 5 }, want: /--replicas 5: .* 3 nodes/ },
    { name: "a NATS port among the HTTP ports", spec: { natsPort: 7403 }, want: /--nats-port 7403/ },
    { name: "ports above 65535", spec: { httpPort: 65_534 }, want: /--http-port 65534/ },
  ])("is rejected with $name", ({ spec, want }) => {
    expect(() => planDev({ ...none, ...spec }, undefined)).toThrow(want);
  });
});

describe("a cluster with data", () => {
  it("keeps its original shape", () => {
    const plan = planDev({ ...none, shards: 4, partition: "range" }, existing);
    expect(plan).toMatchObject({ nodes: 3, shards: 16, replicas: 3, partition: "hash" });
    expect(plan.notes).toEqual([
      expect.stringContaining("--shards 4"),
      expect.stringContaining("--partition range"),
    ]);
  });

  it("keeps all its nodes without --nodes", () => {
    expect(planDev(none, { ...existing, nodes: 5 }).nodes).toBe(5);
  });

  it("may grow", () => {
    expect(planDev({ ...none, nodes: 5 }, existing)).toMatchObject({ nodes: 5, replicas: 3 });
  });

  it("gets three replicas with its third node, unless one was chosen", () => {
    const raises = (first: Partial<DevSpec>, later: Partial<DevSpec> = {}): boolean =>
      planDev({ ...none, ...later }, { ...planDev({ ...none, ...first }, undefined), bootstrapped: true })
        .raisesReplicas;
    expect([raises({ nodes: 1 }), raises({ nodes: 2 }, { replicas: 3 })]).toEqual([true, true]);
    expect([raises({ nodes: 1, replicas: 1 }), raises({ nodes: 1 }, { replicas: 1 }), raises({})]).toEqual([
      false,
      false,
      false,
    ]);
    const released = [1, 3].map((nodes) => planDev(none, { ...existing, nodes, replicas: 1 }).raisesReplicas);
    expect(released).toEqual([true, false]);
  });

  it("is rejected with fewer nodes", () => {
    expect(() => planDev({ ...none, nodes: 2 }, existing)).toThrow(/--nodes 2/);
  });
});
