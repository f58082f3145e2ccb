// @module-tag slow
import { describe, expect, it } from "vitest";
import { PlacementHarness } from "./testing/harness.ts";

const four = ["n1", "n2", "n3", "n4"];

interface PlanBody {
  operation?: string;
  plan: string;
  steps: { shard: number; action: string; from: string; to: string; reason: string; bytes: number }[];
  blockers: { shard?: number; node?: string; reason: string }[];
  imbalance: { before: number; after: number };
  eta_ms: number;
  reason: string;
}

/** Creates a balanced cluster and turns automatic rebalancing off. */
function stableCluster(names: readonly string[] = four, shards = 8): PlacementHarness {
  const h = new PlacementHarness({ defaultKeyspace: { shards } });
  h.cluster(names);
  h.run(3_000);
  h.poll("a stable cluster", () => h.isStable, 60_000);
  h.adminOk("config.set", { changes: { rebalance_enabled: false } });
  return h;
}

/** Picks a node that has a replica of the shard and a node that does not. */
function someMove(h: PlacementHarness, shard = 1): { id: number; from: string; to: string } {
  const on = h.on(shard);
  const to = four.find((name) => !on.includes(name)) ?? "";
  const from = on.find((name) => name !== h.leader()?.name) ?? "";
  return { id: shard, from, to };
}

function settle(h: PlacementHarness): void {
  h.poll("a stable cluster", () => h.isStable, 180_000);
  h.poll("no orphans", () => h.orphans.length === 0, 60_000);
}

describe("moving a replica", () => {
  it("ends with three voters, destroys the old replica and records the reason", () => {
    const h = stableCluster();
    const { id, from, to } = someMove(h);
    const done = h.operation("shards.move", { id, from, to });
    expect(done).toMatchObject({ state: "done", kind: "move_replica", progress: 1 });
    expect(h.on(id)).toContain(to);
    expect(h.on(id)).not.toContain(from);
    settle(h);
    const why = h.adminOk<{ decisions: { kind: string; reason: string }[] }>("shards.why", { key: "a" });
    expect(why.decisions[0]?.kind).toBe("shard_created");
    const { items } = h.adminOk<{ items: { kind: string; reason: string }[] }>("events.list", { shard: id });
    expect(items.map((event) => event.kind)).toContain("move_replica_done");
  });

  it("transfers leadership first if the source is the leader (R10)", () => {
    const h = stableCluster();
    const model = h.leader()?.placement.model;
    const led = [...(model?.shards.values() ?? [])].find((shard) => shard.leader?.nodeId === h.ids.get("n2"));
    const id = led?.id ?? 0;
    const to = four.find((name) => !h.on(id).includes(name)) ?? "";
    expect(h.operation("shards.move", { id, from: "n2", to })).toMatchObject({ state: "done" });
    settle(h);
  });

  it.each([
    { parameters: { id: 99, from: "n1", to: "n2" }, code: "not_found" },
    { parameters: { id: 1, from: "n9", to: "n2" }, code: "not_found" },
    { parameters: { id: 1, from: "n1" }, code: "bad_parameter" },
  ])("$parameters: $code", ({ parameters, code }) => {
    const h = new PlacementHarness({ defaultKeyspace: { shards: 2 } });
    h.cluster();
    expect(h.admin("shards.move", parameters)).toMatchObject({ kind: "error", code });
  });

  it("rejects an occupied target, a source without a replica, and a concurrent move", () => {
    const h = stableCluster();
    const { id, from, to } = someMove(h);
    const other = h.on(id).find((name) => name !== from) ?? "";
    expect(h.admin("shards.move", { id, from, to: other })).toMatchObject({ code: "conflict" });
    expect(h.admin("shards.move", { id, from: to, to: from })).toMatchObject({ code: "conflict" });
    h.adminOk("shards.move", { id, from, to });
    expect(h.admin("shards.move", { id, from, to })).toMatchObject({ code: "conflict" });
    settle(h);
  });

  it("queues moves beyond max_concurrent_moves", () => {
    const h = stableCluster(["n1", "n2", "n3"], 6);
    h.adminOk("config.set", { changes: { max_concurrent_moves: 1 } });
    h.join("n4");
    h.until("n4 is usable", () => h.leader()?.placement.model?.nodes.get(4)?.usable === true);
    const ids = [1, 2, 3, 4].map((id) => {
      const from = ["n1", "n2", "n3"][id % 3] ?? "n1";
      return h.adminOk<{ operation: string }>("shards.move", { id, from, to: "n4" }).operation;
    });
    let most = 0;
    h.until(
      "all done",
      () => {
        const model = h.leader()?.placement.model;
        const busy = [...(model?.state.operations.values() ?? [])].filter(
          (row) =>
            row.state === "running" &&
            row.steps[row.at]?.kind !== "turn" &&
            row.steps.slice(row.at).some(({ kind }) => kind === "caughtUp"),
        );
        most = Math.max(most, busy.length);
        return ids.every((id) => h.operationBody(id)?.state === "done");
      },
      120_000,
    );
    expect(most).toBe(1);
  });

  it("leaves a healthy shard whenever it is cancelled, and is done if and only if it took effect", () => {
    for (let waitMs = 0; waitMs <= 600; waitMs += 60) {
      const h = stableCluster(four, 4);
      const { id, from, to } = someMove(h);
      const { operation } = h.adminOk<{ operation: string }>("shards.move", { id, from, to });
      h.run(waitMs);
      const response = h.admin("operations.cancel", { id: operation });
      if (response.kind === "ok") expect(response.body).toMatchObject({ state: "cancelled" });
      else expect(response).toMatchObject({ code: "conflict" });
      settle(h);
      expect(h.on(id)).toHaveLength(3);
      expect(h.operationBody(operation)?.state).toBe(h.on(id).includes(to) ? "done" : "cancelled");
    }
  });
});

describe("a crash during a move leaves a healthy shard", () => {
  const victims = ["source", "target", "shard leader", "placement leader"] as const;
  const waits = [0, 40, 90, 150, 250, 400, 700];
  it.each(victims.flatMap((victim) => waits.map((waitMs) => ({ victim, waitMs }))))(
    "$victim after $waitMs ms",
    ({ victim, waitMs }) => {
      const h = stableCluster(four, 4);
      const { id, from, to } = someMove(h);
      h.adminOk("shards.move", { id, from, to });
      h.run(waitMs);
      const model = h.leader()?.placement.model;
      const names = new Map([...h.ids].map(([name, node]) => [node, name]));
      const leader = names.get(model?.shards.get(id)?.leader?.nodeId ?? 0) ?? from;
      const name = { source: from, target: to, "shard leader": leader, "placement leader": h.leader()?.name }[
        victim
      ];
      h.crash(name ?? from);
      h.run(1_500);
      h.start(name ?? from);
      settle(h);
      expect(h.on(id)).toHaveLength(3);
    },
  );

  it("if the target never returns, the move fails and the learner is removed", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 3_000 } });
    const { id, from, to } = someMove(h);
    const { operation } = h.adminOk<{ operation: string }>("shards.move", { id, from, to });
    h.crash(to);
    h.until("failed", () => h.operationBody(operation)?.state === "failed", 60_000);
    h.until(
      "three voters on live nodes",
      () => {
        const shard = h.leader()?.placement.model?.shards.get(id);
        return shard?.health === "healthy" && shard.descriptor.replicas.length === 3;
      },
      60_000,
    );
    expect(h.on(id)).not.toContain(to);
  });
});

describe("a permanently lost node", () => {
  it("has its replicas rebuilt elsewhere after down_after_ms, and not earlier", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 5_000 } });
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    h.crash(gone);
    h.run(3_000);
    expect(
      h.adminOk<{ items: { kind: string }[] }>("operations.list").items.map((o) => o.kind),
    ).not.toContain("repair");
    const left = h.leader()?.placement.model?.shards;
    h.until(
      "healthy",
      () => {
        const shards = [...(h.leader()?.placement.model?.shards.values() ?? [])];
        return shards.length === left?.size && shards.every((shard) => shard.health === "healthy");
      },
      60_000,
    );
    for (const shard of left?.keys() ?? []) expect(h.on(shard)).not.toContain(gone);
    const { items } = h.adminOk<{ items: { kind: string; reason: string }[] }>("operations.list");
    expect(items.find((o) => o.kind === "repair")?.reason).toMatch(new RegExp(`${gone} is down`));
    h.until("placement too", () => !h.on(0).includes(gone) && h.on(0).length === 3, 60_000);
    // After it returns, its replaced replicas are destroyed (R34).
    h.start(gone);
    settle(h);
  });

  it("R32: stays down after down_after_ms is raised, and has the longer time once it has returned", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 3_000, max_concurrent_moves: 1 } });
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    const node = () => h.leader()?.placement.model?.nodes.get(h.ids.get(gone) ?? 0);
    const held = () => h.adminOk<{ replicas: number }>("nodes.get", { name: gone }).replicas;
    h.crash(gone);
    h.until("recorded as down", () => node()?.row.downSinceMicros !== undefined);
    h.adminOk("config.set", { changes: { down_after_ms: 300_000 } });
    expect(node()?.liveness).toBe("down");
    expect(held()).toBeGreaterThan(1);
    h.poll("repaired", () => held() === 0, 60_000);

    h.start(gone);
    settle(h);
    expect(node()?.liveness).toBe("up");
    h.crash(gone);
    h.run(10_000);
    expect(node()?.liveness).toBe("suspect");
  });

  it("is not repaired until the duration of its drain has passed", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 2_000 } });
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    expect(h.operation("nodes.drain", { name: gone, for: "30s" })).toMatchObject({ state: "done" });
    h.crash(gone);
    h.run(15_000);
    expect(
      h.adminOk<{ items: { kind: string }[] }>("operations.list").items.map((o) => o.kind),
    ).not.toContain("repair");
    h.until("repaired", () => !h.on(1).includes(gone) || h.on(1).length !== 3, 60_000);
  });

  it("cannot be deleted by force until the log records its failure, and the error says so", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 2_000 } });
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    const node = () => h.leader()?.placement.model?.nodes.get(h.ids.get(gone) ?? 0);
    const remove = () => h.admin("nodes.delete", { name: gone, force: true });
    const conflict = (text: RegExp) => ({ code: "conflict", detail: expect.stringMatching(text) });
    expect(remove()).toMatchObject(conflict(/ and up, .*: force only deletes a node that is down$/));

    h.crash(gone);
    h.until("seen as down", () => node()?.liveness === "down");
    expect(remove()).toMatchObject(conflict(/ and down, .*: its failure is not recorded yet, so try again/));
    h.until("recorded as down", () => node()?.row.downSinceMicros !== undefined);
    expect(remove()).toMatchObject({ kind: "ok", body: { deleted: true } });
  });

  it("can be deleted by force, which frees its name and rebuilds its replicas at once", () => {
    const h = stableCluster();
    h.adminOk("config.set", { changes: { down_after_ms: 2_000, rebalance_enabled: true } });
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    expect(h.admin("nodes.delete", { name: gone, force: true })).toMatchObject({ code: "conflict" });
    h.crash(gone);
    h.until(
      "down",
      () => h.leader()?.placement.model?.nodes.get(h.ids.get(gone) ?? 0)?.row.downSinceMicros !== undefined,
    );
    expect(h.adminOk("nodes.delete", { name: gone, force: true })).toMatchObject({
      name: gone,
      deleted: true,
    });
    expect(h.admin("nodes.get", { name: gone })).toMatchObject({ code: "not_found" });
    h.poll("a stable cluster", () => h.isStable, 120_000);
    h.join(gone, "another-directory");
    h.until("a node of the same name and another id", () => h.nodes.has(gone));
    expect(h.adminOk<{ id: number }>("nodes.get", { name: gone }).id).toBe(5);
    settle(h);
  });
});

describe("draining", () => {
  it("moves the leaders away and keeps the replicas; after an undrain the node leads again", () => {
    const h = stableCluster();
    const before = [1, 2, 3].map((id) => h.on(id));
    expect(h.operation("nodes.drain", { name: "n2" })).toMatchObject({ state: "done", kind: "drain" });
    const node = h.adminOk<{ leaders: number; state: string }>("nodes.get", { name: "n2" });
    expect(node).toMatchObject({ leaders: 0, state: "draining", liveness: "up", membership: "draining" });
    h.run(10_000);
    expect(h.adminOk<{ leaders: number }>("nodes.get", { name: "n2" }).leaders).toBe(0);
    expect([1, 2, 3].map((id) => h.on(id))).toEqual(before);
    h.adminOk("config.set", { changes: { rebalance_enabled: true } });
    expect(h.operation("nodes.undrain", { name: "n2" })).toMatchObject({ state: "done" });
    h.poll(
      "leads again",
      () => h.adminOk<{ leaders: number }>("nodes.get", { name: "n2" }).leaders > 0,
      60_000,
    );
  });

  it("is blocked if too few voters would remain, and names the remedy", () => {
    const h = stableCluster(["n1", "n2", "n3"]);
    expect(h.operation("nodes.drain", { name: "n2" })).toMatchObject({ state: "done" });
    const response = h.admin("nodes.drain", { name: "n3" });
    expect(response).toMatchObject({
      code: "blocked",
      extra: { blockers: [{ node: "n3", reason: expect.stringMatching(/undrain another node/) }] },
    });
    expect(h.admin("nodes.drain", { name: "n3", for: "soon" })).toMatchObject({ code: "bad_parameter" });
  });

  it("R72: agrees with can-stop while another node is only suspect, and after its return", () => {
    const h = stableCluster(["n1", "n2", "n3"]);
    const [dead, other] = ["n1", "n2", "n3"].filter((name) => name !== h.leader()?.name) as [string, string];
    h.crash(dead);
    h.run(5_000);
    expect(h.adminOk("nodes.get", { name: dead })).toMatchObject({ liveness: "suspect" });
    expect(h.admin("nodes.canStop", { name: other })).toMatchObject({ code: "blocked" });
    expect(h.admin("nodes.drain", { name: other })).toMatchObject({
      code: "blocked",
      extra: { blockers: [{ reason: expect.stringContaining(`${dead} is suspect`) }] },
    });
    expect(h.adminOk("nodes.get", { name: other })).toMatchObject({ membership: "active" });
    h.start(dead);
    h.poll("the node can stop", () => h.admin("nodes.canStop", { name: other }).kind === "ok", 60_000);
    expect(h.operation("nodes.drain", { name: other })).toMatchObject({ state: "done" });
  });
});

describe("decommissioning", () => {
  it("succeeds again after it has finished, and names its operation while it is running", () => {
    const h = stableCluster();
    const { operation, plan } = h.adminOk<PlanBody>("nodes.decommission", { name: "n4" });
    expect(h.admin("nodes.decommission", { name: "n4" })).toMatchObject({
      code: "conflict",
      detail: `n4 is decommissioning: follow operation ${operation}`,
    });
    const membership = () => h.adminOk<{ membership: string }>("nodes.get", { name: "n4" }).membership;
    h.poll("the end of the decommission", () => membership() === "decommissioned", 180_000);
    for (const request of [{ name: "n4" }, { name: "n4", plan }])
      expect(h.operation("nodes.decommission", request)).toMatchObject({ state: "done", steps_done: 0 });
    expect(membership()).toBe("decommissioned");
    expect(h.adminOk("nodes.delete", { name: "n4" })).toMatchObject({ deleted: true });
  });

  it("executes exactly the dry run's plan, after which the node is empty and can be deleted", () => {
    const h = stableCluster();
    const name = h.leader()?.name ?? "n1";
    const plan = h.adminOk<PlanBody>("nodes.decommission", { name, dry_run: true });
    expect(plan.blockers).toEqual([]);
    expect(plan.steps.length).toBeGreaterThan(0);
    expect(plan.steps.every((step) => step.from === name && step.to !== name)).toBe(true);
    expect(plan.operation).toBeUndefined();
    expect(h.admin("nodes.delete", { name })).toMatchObject({ code: "conflict" });
    const done = h.operation("nodes.decommission", { name, plan: plan.plan }, 180_000);
    expect(done).toMatchObject({ state: "done", kind: "decommission" });
    expect(done.steps?.map(({ shard, from, to }) => ({ shard, from, to }))).toEqual(
      plan.steps.map(({ shard, from, to }) => ({ shard, from, to })),
    );
    expect(h.adminOk("nodes.get", { name })).toMatchObject({ membership: "decommissioned", replicas: 0 });
    settle(h);
    expect(h.on(0)).not.toContain(name);
    const node = h.node(name);
    expect(h.adminOk("nodes.delete", { name })).toMatchObject({ deleted: true });
    const events = h.adminOk<{ items: { kind: string; node?: string }[] }>("events.list").items;
    // No completed operation is reported as cancelled, and events keep the name of the deleted node.
    expect(events.filter(({ kind }) => /_(cancelled|failed)$/.test(kind))).toEqual([]);
    expect(events.find(({ kind }) => kind === "decommission_done")?.node).toBe(name);
    expect(events.find(({ kind }) => kind === "node_deleted")?.node).toBe(name);
    expect(h.adminOk("operations.get", { id: done.id })).toMatchObject({ node: name });
    h.until("the node is notified of its removal", () => node.removed !== undefined);
  });

  it("is blocked and starts nothing if too few nodes would remain", () => {
    const h = stableCluster(["n1", "n2", "n3"]);
    const plan = h.adminOk<PlanBody>("nodes.decommission", { name: "n2", dry_run: true });
    expect(plan.blockers.map((b) => b.reason).join()).toMatch(/start another node/);
    const response = h.admin("nodes.decommission", { name: "n2" });
    expect(response).toMatchObject({ code: "blocked", extra: { blockers: plan.blockers } });
    expect(h.adminOk("nodes.get", { name: "n2" })).toMatchObject({ membership: "active" });
  });

  it("a cancellation reactivates the node, and a recommissioned node receives replicas again", () => {
    const h = stableCluster();
    const { operation } = h.adminOk<{ operation: string }>("nodes.decommission", { name: "n3" });
    h.run(300);
    expect(h.adminOk("operations.cancel", { id: operation })).toMatchObject({ state: "cancelled" });
    settle(h);
    expect(h.adminOk("nodes.get", { name: "n3" })).toMatchObject({ membership: "active" });
    h.operation("nodes.decommission", { name: "n3" }, 180_000);
    h.adminOk("config.set", { changes: { rebalance_enabled: true } });
    expect(h.operation("nodes.recommission", { name: "n3" })).toMatchObject({ state: "done" });
    h.until(
      "replicas again",
      () => h.adminOk<{ replicas: number }>("nodes.get", { name: "n3" }).replicas > 0,
      60_000,
    );
    settle(h);
  });

  it("continues under a new placement leader, which schedules within 3 s", () => {
    const h = stableCluster();
    const name = four.find((n) => n !== h.leader()?.name) ?? "";
    const { operation } = h.adminOk<{ operation: string }>("nodes.decommission", { name });
    h.run(200);
    const old = h.leader()?.name ?? "";
    h.crash(old);
    h.until("another leader plans", () => h.leader()?.placement.model?.warm === true);
    const atMs = h.clock.nowMs();
    const steps = (): number => {
      const operations = h.leader()?.placement.model?.state.operations;
      return [...(operations?.values() ?? [])].reduce((sum, row) => sum + row.at, 0);
    };
    const before = steps();
    h.until("it goes on", () => steps() > before);
    expect(h.clock.nowMs() - atMs).toBeLessThan(3_000);
    h.start(old);
    h.until("done", () => h.operationBody(operation)?.state === "done", 180_000);
    settle(h);
  });
});

describe("rebalancing", () => {
  function uneven(): PlacementHarness {
    const h = stableCluster(["n1", "n2", "n3"], 12);
    h.join("n4");
    h.until("n4 is usable", () => h.leader()?.placement.model?.nodes.get(4)?.settled === true);
    return h;
  }

  it("a dry run changes nothing, its plan is executed exactly, and the next plan is empty", () => {
    const h = uneven();
    const plan = h.adminOk<PlanBody>("rebalance", { dry_run: true });
    expect(plan.steps.filter((step) => step.action === "move")).toHaveLength(9);
    expect(plan.imbalance.after).toBeLessThan(plan.imbalance.before);
    expect(plan.eta_ms).toBeGreaterThan(0);
    h.run(5_000);
    expect(h.adminOk<{ replicas: number }>("nodes.get", { name: "n4" }).replicas).toBe(0);
    const done = h.operation("rebalance", { plan: plan.plan }, 180_000);
    expect(done).toMatchObject({ state: "done", steps_done: plan.steps.length });
    settle(h);
    const counts = four.map((name) => h.adminOk<{ replicas: number }>("nodes.get", { name }).replicas);
    expect(counts).toEqual([9, 9, 9, 9]);
    const again = h.adminOk<PlanBody>("rebalance", { dry_run: true });
    expect(again.steps).toEqual([]);
    expect(again.reason).toMatch(/nothing to do/);
    expect(h.admin("rebalance", { plan: plan.plan })).toMatchObject({ code: "conflict" });
  });

  it("rejects a stale plan as a conflict and an unknown plan as not found", () => {
    const h = uneven();
    const { plan } = h.adminOk<PlanBody>("rebalance", { dry_run: true });
    expect(h.operation("shards.move", { id: 1, from: "n1", to: "n4" })).toMatchObject({ state: "done" });
    const detail = expect.stringMatching(/is out of date: .*shard 1 .*n4/);
    expect(h.admin("rebalance", { plan })).toMatchObject({ code: "conflict", detail });
    expect(h.admin("rebalance", { plan: "p1-1-00" })).toMatchObject({ code: "not_found" });
    expect(h.admin("nodes.decommission", { name: "n1", plan })).toMatchObject({ code: "conflict" });
  });

  it("takes background moves into account whose proposals are in flight", () => {
    for (let waitMs = 8; waitMs <= 12; waitMs += 0.4) {
      const h = uneven();
      h.adminOk("config.set", { changes: { rebalance_enabled: true } });
      h.run(waitMs);
      const done = h.operation("rebalance", {}, 180_000);
      expect(done, `after ${waitMs} ms`).toMatchObject({ state: "done" });
      // This job executed every step itself. No other operation got there first.
      const { steps = [] } = done;
      expect(
        steps.filter((step) => !("operation" in step)),
        `after ${waitMs} ms`,
      ).toEqual([]);
    }
  });

  it("runs automatically and converges", () => {
    const h = uneven();
    h.adminOk("config.set", { changes: { rebalance_enabled: true } });
    h.poll(
      "even",
      () => {
        const model = h.leader()?.placement.model;
        const on = (id: number): number =>
          [...(model?.shards.values() ?? [])].filter((s) =>
            s.descriptor.replicas.some((r) => r.nodeId === id),
          ).length;
        return h.isStable && [1, 2, 3, 4].every((id) => Math.abs(on(id) - 9) <= 1);
      },
      180_000,
    );
    h.run(20_000);
    const before = h.adminOk<{ items: unknown[] }>("operations.list").items.length;
    h.run(60_000);
    expect(h.adminOk<{ items: unknown[] }>("operations.list").items).toHaveLength(before);
    expect(h.orphans).toEqual([]);
  });

  it("separates replicas that share a zone", () => {
    const h = stableCluster();
    for (const [name, zone] of [
      ["n1", "a"],
      ["n2", "a"],
      ["n3", "b"],
      ["n4", "c"],
    ] as const) {
      expect(h.operation("nodes.patch", { name, labels: { zone } })).toMatchObject({ state: "done" });
    }
    h.adminOk("config.set", { changes: { rebalance_enabled: true } });
    h.poll(
      "no two in zone a",
      () => {
        const shards = [...(h.leader()?.placement.model?.shards.keys() ?? [])];
        return h.isStable && shards.every((id) => !(h.on(id).includes("n1") && h.on(id).includes("n2")));
      },
      180_000,
    );
  });

  it("scatters a shard", () => {
    const h = uneven();
    const done = h.operation("shards.scatter", { id: 2 });
    expect(done).toMatchObject({ state: "done", kind: "scatter" });
    expect(h.on(2)).toContain("n4");
  });

  it("transfers a leader only to a voter", () => {
    const h = stableCluster();
    const { leader, replicas } = h.adminOk<{ leader: string; replicas: { node: string }[] }>("shards.get", {
      id: 1,
    });
    const to = replicas.map((r) => r.node).find((name) => name !== leader) ?? "";
    expect(h.operation("shards.transferLeader", { id: 1, to })).toMatchObject({ state: "done" });
    expect(h.adminOk<{ leader: string }>("shards.get", { id: 1 }).leader).toBe(to);
    const none = four.find((name) => !h.on(1).includes(name)) ?? "";
    expect(h.admin("shards.transferLeader", { id: 1, to: none })).toMatchObject({ code: "conflict" });
  });
});

describe("keyspaces", () => {
  it("can be created and deleted, and leave no replica behind (R31)", () => {
    const h = stableCluster();
    expect(h.adminOk("keyspaces.create", { name: "logs", partition: "range", shards: 3 })).toEqual({
      name: "logs",
      history_ms: 0,
      tier: "warm",
      partition: "range",
      shards: 3,
      replicas: 3,
    });
    expect(h.admin("keyspaces.create", { name: "logs" })).toMatchObject({ code: "conflict" });
    h.until("the keyspace is created", () => h.isStable);
    expect(h.operation("keyspaces.delete", { name: "logs" })).toMatchObject({ state: "done" });
    expect(h.orphans).toEqual([]);
    expect(h.adminOk<{ items: unknown[] }>("keyspaces.list").items).toHaveLength(1);
    expect(h.admin("keyspaces.delete", { name: "default" })).toMatchObject({ code: "conflict" });
  });

  it("default to no more shards than slots", () => {
    const h = new PlacementHarness({ defaultKeyspace: { shards: 8 } });
    h.cluster();
    expect(h.adminOk("keyspaces.create", { name: "few", slots: 4 })).toMatchObject({ slots: 4, shards: 4 });
  });

  it.each([
    { parameters: { name: "Bad" }, code: "bad_parameter" },
    { parameters: { name: "a", slots: 100 }, code: "bad_parameter" },
    { parameters: { name: "a", slots: 64, shards: 65 }, code: "bad_parameter" },
    { parameters: { name: "a", partition: "range", slots: 64 }, code: "bad_parameter" },
    { parameters: { name: "a", replicas: 2 }, code: "bad_parameter" },
    { parameters: { name: "a", replicas: 5 }, code: "blocked" },
  ])("$parameters: $code", ({ parameters, code }) => {
    const h = new PlacementHarness({ defaultKeyspace: { shards: 1 } });
    h.cluster();
    expect(h.admin("keyspaces.create", parameters)).toMatchObject({ code });
  });
});

describe("the number of replicas", () => {
  interface ShardBody {
    id: number;
    keyspace: string;
    health: string;
    replicas: { node: string; role: string }[];
  }
  /** Returns the replica count of a keyspace's shards if all are healthy and have the same count. */
  function sizeOf(h: PlacementHarness, keyspace: string): number | undefined {
    const { items } = h.adminOk<{ items: ShardBody[] }>("shards.list", { keyspace });
    const sizes = new Set(items.map((shard) => shard.replicas.length));
    const [size] = sizes;
    return sizes.size === 1 && items.every((shard) => shard.health === "healthy") ? size : undefined;
  }

  it("follows the setting through odd counts, unless the keyspace has its own count (R10)", () => {
    const h = stableCluster([...four, "n5"], 4);
    expect(h.adminOk("keyspaces.create", { name: "own", shards: 2, replicas: 3 })).toMatchObject({
      replicas: 3,
    });
    expect(h.adminOk("keyspaces.create", { name: "as-set", shards: 2 })).toMatchObject({ replicas: 3 });
    settle(h);
    for (const replicas of [5, 1, 3]) {
      h.adminOk("config.set", { changes: { replicas } });
      h.poll(`${replicas} each`, () => sizeOf(h, "default") === replicas && sizeOf(h, "as-set") === replicas);
      settle(h);
      expect(sizeOf(h, "own")).toBe(3);
      expect(h.adminOk("keyspaces.list")).toMatchObject({
        items: [{ name: "default", replicas }, { name: "own", replicas: 3 }, { replicas }],
      });
    }
    const { items } = h.adminOk<{ items: { kind: string; state: string; reason: string }[] }>(
      "operations.list",
    );
    const counts = items.filter((operation) => operation.kind === "replica_count");
    // From 3 to 5, to 3, to 1 and to 3 again.
    expect(counts).toHaveLength(4 * 6);
    expect(counts.every((operation) => operation.state === "done")).toBe(true);
  });

  it("may exceed the number of nodes: a blocker names the remedy, and new nodes resolve it", () => {
    const h = stableCluster(["n1", "n2", "n3"], 4);
    h.adminOk("config.set", { changes: { replicas: 5 } });
    h.run(3_000);
    expect(h.adminOk("cluster.get")).toMatchObject({ shards: { under_replicated: 4 } });
    const plan = h.adminOk<PlanBody>("rebalance", { dry_run: true });
    expect(plan.blockers.map((b) => b.reason).join()).toMatch(/needs 5 replicas.* start 2 more/);
    expect(h.adminOk<{ items: { kind: string }[] }>("operations.list", { state: "running" }).items).toEqual(
      [],
    );
    h.join("n4");
    h.join("n5");
    h.poll("five each", () => sizeOf(h, "default") === 5, 120_000);
  });

  it("is reduced by removing an unavailable replica first", () => {
    const h = stableCluster(four, 4);
    const gone = four.find((name) => name !== h.leader()?.name) ?? "";
    h.crash(gone);
    h.until("suspect", () => h.leader()?.placement.model?.nodes.get(h.ids.get(gone) ?? 0)?.liveness !== "up");
    h.adminOk("config.set", { changes: { replicas: 1 } });
    h.poll("one each", () => sizeOf(h, "default") === 1, 120_000);
    for (let shard = 1; shard <= 4; shard++) expect(h.on(shard)).not.toContain(gone);
  });
});

describe("requested snapshots", () => {
  const firstIndexes = (h: PlacementHarness, shard: number): number[] =>
    h.on(shard).map((name) => (h.node(name).host.view(shard) as unknown as Log).log.firstIndex());
  interface Log {
    readonly log: { firstIndex(): number };
  }

  it("compact every replica's log up to its applied index, and replay under an idempotency key", () => {
    const h = stableCluster();
    const applied = h.on(3).map((name) => h.node(name).host.view(3)?.applied ?? 0);
    expect(h.adminOk("snapshot", { shard: 3 })).toEqual({ snapshots: 3 });
    expect(firstIndexes(h, 3)).toEqual(applied.map((index) => index + 1));
    expect(Math.min(...firstIndexes(h, 4))).toBeLessThanOrEqual(
      h.node(h.on(4)[0] ?? "").host.view(4)?.applied ?? 0,
    );
    const first = h.admin("snapshot", { idempotency_key: "s" });
    expect(first).toMatchObject({ kind: "ok", status: 200, body: { snapshots: 24 } });
    const away = four.find((name) => name !== h.leader()?.name) ?? "";
    h.crash(away);
    h.until("suspect", () => h.leader()?.placement.model?.nodes.get(h.ids.get(away) ?? 0)?.liveness !== "up");
    expect(h.admin("snapshot", { idempotency_key: "s" })).toEqual({ ...first, replayed: true });
    expect(h.adminOk<{ snapshots: number }>("snapshot").snapshots).toBe(18);
    expect(h.admin("snapshot", { shard: 99 })).toMatchObject({ code: "not_found" });
    const events = h.adminOk<{ items: { kind: string }[] }>("events.list").items.map((event) => event.kind);
    expect(events).toContain("logs_compacted");
  });
});

describe("an idempotency key", () => {
  it("replays the first response from any leader, and rejects a different request", () => {
    const h = stableCluster();
    const parameters = { name: "logs", shards: 2, idempotency_key: "k1" };
    const first = h.admin("keyspaces.create", parameters);
    expect(first).toMatchObject({ kind: "ok", status: 201 });
    const again = h.admin("keyspaces.create", parameters);
    expect(again).toEqual({ ...first, replayed: true });
    expect(h.admin("keyspaces.create", { ...parameters, shards: 3 })).toMatchObject({
      code: "idempotency_conflict",
    });
    h.crash(h.leader()?.name ?? "");
    h.until("another leader", () => h.leader()?.placement.model?.warm === true);
    expect(h.admin("keyspaces.create", parameters)).toEqual({ ...first, replayed: true });
  });

  it("works for every POST operation", () => {
    const h = stableCluster();
    const on = h.on(2);
    const spare = four.find((name) => !on.includes(name)) ?? "";
    const leader = h.leader()?.placement.model?.shards.get(2)?.leader?.nodeId;
    const to = on.find((name) => h.ids.get(name) !== leader) ?? "";
    const asked: readonly (readonly [string, Record<string, unknown>])[] = [
      ["keyspaces.create", { name: "logs", shards: 1 }],
      ["shards.transferLeader", { id: 2, to }],
      ["shards.move", { id: 2, from: to, to: spare }],
      ["shards.scatter", { id: 2 }],
      ["shards.split", { id: 2 }],
      ["nodes.drain", { name: "n2" }],
      ["nodes.undrain", { name: "n2" }],
      ["nodes.decommission", { name: "n2" }],
      ["nodes.recommission", { name: "n2" }],
      ["rebalance", {}],
      ["snapshot", {}],
    ];
    for (const [operation, parameters] of asked) {
      const keyed = { ...parameters, idempotency_key: operation };
      const first = h.admin(operation, keyed);
      expect(first, operation).toMatchObject({ kind: "ok" });
      expect(h.admin(operation, keyed), operation).toEqual({ ...first, replayed: true });
      settle(h);
      expect(h.admin(operation, keyed), operation).toEqual({ ...first, replayed: true });
    }
  });

  it("replays the operation id", () => {
    const h = stableCluster();
    const move = { ...someMove(h), idempotency_key: "m" };
    const first = h.adminOk("shards.move", move);
    settle(h);
    expect(h.adminOk("shards.move", move)).toEqual(first);
    const invalid = { id: 1, from: "n9", to: "n1", idempotency_key: "r" };
    expect(h.admin("shards.move", invalid)).toMatchObject({ code: "not_found" });
  });
});
