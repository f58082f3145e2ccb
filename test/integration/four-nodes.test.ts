// @module-tag slow
import { beforeAll, expect, it } from "vitest";
import type { ApiType } from "#proto";
import {
  busiestLeader,
  isCaughtUp,
  leadersPerNode,
  nodesOf,
  type ShardView,
  shardsOf,
  underLoad,
} from "../support/client/admin.ts";
import { problemOf, textOf } from "../support/client/http.ts";
import { type OperationRequest, Operator, type PlanView } from "../support/client/operator.ts";
import { printFigure, spread } from "../support/figures.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { describeMachine, type MachineWatch, watchMachine } from "../support/machine.ts";
import { until } from "../support/wait.ts";
import { ShardMonitor } from "../support/workload/shard-monitor.ts";
import { Workload } from "../support/workload/workload.ts";

/** Both tests share one cluster. The first leaves it healthy, and the second leaves three nodes. */
const shared = fileScope();
const scope = testScope();
let cluster: Cluster;
let machine: MachineWatch;

beforeAll(async () => {
  const folder = shared.folder();
  cluster = await Cluster.startHealthy({ folder, nodes: 4, shards: 4, defer: (end) => shared.defer(end) });
  machine = await watchMachine(cluster.folder);
  shared.defer(() => machine.stop());
});

it("four nodes under mixed load while shards are split, transferred, moved, scattered, rebalanced, and nodes drained and decommissioned: no request fails, the history is linearizable, shards tile the keyspace at every poll (R6, R10, R23)", async () => {
  const operator = new Operator(() => cluster.clients);
  const shape = new ShardMonitor({ poll: () => cluster.shards(), everyMs: 200 });
  // A generous timeout, so that a slow machine causes no failed request.
  const load = new Workload({
    servers: () => cluster.clients,
    clients: 16,
    keys: 32,
    pauseMs: 300,
    limits: { serverMs: 30_000 },
  });
  shape.start();
  load.start();
  scope.defer(() => Promise.all([load.stop(), shape.stop()]).then(() => {}));
  await until("the load runs", () => load.succeeded() > 50);
  const before = load.results.map(({ ms }) => ms);
  printFigure(`latency before: ${spread(before)}`);

  const step = async (what: string, run: () => Promise<number>): Promise<void> => {
    const from = load.results.length;
    const tookMs = await run();
    const during = load.results.slice(from).map(({ ms }) => ms);
    printFigure(`${what}: ${Math.round(tookMs)} ms; latency meanwhile: ${spread(during)}`);
    expect(load.failures(), what).toEqual({});
    expect(shape.violations, what).toEqual([]);
  };
  const shardsNow = () => shardsOf(cluster.clients[0]!);
  const work = (what: string, make: () => Promise<OperationRequest>): Promise<void> =>
    step(what, () => operator.work(what, make));
  const first = async (): Promise<ShardView> => (await shardsNow())[0]!;

  await work("split in two", async () => ({ path: `shards/${(await first()).id}/split` }));
  await work("split in four", async () => ({
    path: `shards/${(await shardsNow())[1]!.id}/split`,
    body: { ways: 4 },
  }));
  await work("transfer the leader", async () => {
    const { id, leader, replicas } = await first();
    return { path: `shards/${id}/transfer-leader`, body: { to: otherThan(leader, replicas) } };
  });
  await work("move a replica", async () => {
    const { id, leader, replicas } = await first();
    const held = replicas.map(({ node }) => node);
    const to = cluster.members.find(({ name }) => !held.includes(name))!.name;
    return { path: `shards/${id}/move`, body: { from: leader, to } };
  });
  await work("scatter", async () => ({ path: `shards/${(await first()).id}/scatter` }));
  await work("rebalance", async () => ({ path: "rebalance" }));
  await work("drain n2", async () => ({ path: "nodes/n2/drain", body: { for: "10m" } }));
  expect(leadersPerNode(await shardsNow()).get("n2")).toBeUndefined();
  await work("undrain n2", async () => ({ path: "nodes/n2/undrain" }));
  await work("decommission n4", async () => ({ path: "nodes/n4/decommission" }));
  expect((await nodesOf(cluster.clients[0]!)).find(({ name }) => name === "n4")).toMatchObject({
    state: "decommissioned",
    replicas: 0,
  });
  await work("recommission n4", async () => ({ path: "nodes/n4/recommission" }));
  await work("rebalance on to n4", async () => ({ path: "rebalance" }));
  const endMs = performance.now();
  await until("the load runs on", () => load.succeeded(endMs) > 40);
  await load.stop();
  await cluster.untilCaughtUp();
  await shape.stop();

  printFigure(describeMachine(machine));
  printFigure(`${shape.polls} looks at ${shape.shards.length} shards`);
  expect(load.failures()).toEqual({});
  expect(shape.violations).toEqual([]);
  await load.recorder.readAll(cluster.clients);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(load.recorder.summary);
});

it("one of four nodes lost permanently under load: a dry run says where its replicas would go, each shard is back at three live voters, nothing is lost; decommissioning one of the remaining three is rejected at once (R10, R32)", async () => {
  const shardsNow = () => cluster.shards();
  const victim = cluster.member(busiestLeader(await shardsNow()));
  const survivors = cluster.clients.filter(({ name }) => name !== victim.name);
  const operator = new Operator(() => survivors);
  await operator.request("PATCH", "config", { down_after_ms: 3000 });

  let servers = cluster.clients;
  const load = new Workload({
    servers: () => servers,
    prefix: "lost",
    clients: 16,
    pauseMs: 400,
    limits: { serverMs: 10_000 },
  });
  const shape = new ShardMonitor({ poll: () => shardsOf(survivors[0]!), everyMs: 200 });
  load.start();
  shape.start();
  scope.defer(() => Promise.all([load.stop(), shape.stop()]).then(() => {}));
  await until("the load runs", () => load.succeeded() > 40);

  const before = await operator.get<ApiType<"Cluster">>("cluster");
  expect(before.can_lose.nodes).toBe(1);
  const held = (await shardsNow()).filter(({ replicas }) =>
    replicas.some(({ node }) => node === victim.name),
  );
  const plan = await operator.request<PlanView>("POST", `nodes/${victim.name}/decommission?dry_run=true`);
  expect(plan.blockers).toEqual([]);
  expect(plan.steps.map(({ shard }) => shard).toSorted((a, b) => a - b)).toEqual(held.map(({ id }) => id));
  for (const { from, to } of plan.steps) {
    expect(from).toBe(victim.name);
    expect(survivors.map(({ name }) => name)).toContain(to);
  }
  printFigure(`the dry run: ${plan.reason}, ${plan.steps.length} steps, about ${plan.eta_ms} ms`);

  const killedMs = performance.now();
  servers = survivors;
  await victim.kill();
  await until("it counts as lost", async () => {
    const { can_lose } = await operator.get<ApiType<"Cluster">>("cluster");
    return can_lose.nodes === 0;
  });
  const noticedMs = performance.now();
  await until(
    "every shard has three live voters",
    async () => {
      const shards = await shardsOf(survivors[0]!);
      const left = shards.filter(
        (shard) => !isCaughtUp([shard], underLoad) || shard.replicas.some(({ node }) => node === victim.name),
      );
      if (left.length === 0) return true;
      throw new Error(`${left.length} shards are not, such as ${JSON.stringify(left[0])}`);
    },
    { limitMs: 120_000 },
  );
  const recoveryMs = performance.now();
  printFigure(
    `${held.length} of ${before.shards.total} replicas made again ${Math.round(recoveryMs - killedMs)} ms after the kill, 3000 ms of them waiting; noticed after ${Math.round(noticedMs - killedMs)} ms`,
  );
  for (const { replicas } of await shardsOf(survivors[0]!)) expect(replicas).toHaveLength(3);
  await until("placement is whole again, too", async () => {
    return (await operator.get<ApiType<"Cluster">>("cluster")).can_lose.nodes === 1;
  });
  await until("the load runs on", () => load.succeeded(recoveryMs) > 40);
  printFigure(`calls that failed meanwhile: ${JSON.stringify(load.failures())}`);

  // With three nodes and three replicas no node can be removed. The request is rejected before any operation
  // starts.
  const [first] = survivors;
  const dry = await operator.request<PlanView>("POST", `nodes/${first!.name}/decommission?dry_run=true`);
  expect(dry.blockers.map(({ reason }) => reason).join()).toMatch(/only 2 other nodes can hold them/);
  const refused = await operator.send("POST", `nodes/${first!.name}/decommission`);
  expect([refused.status, problemOf(refused)?.code]).toEqual([409, "blocked"]);
  expect(JSON.parse(textOf(refused)).blockers).toEqual(dry.blockers);
  expect((await nodesOf(first!)).find(({ name }) => name === first!.name)?.state).toBe("up");
  await operator.request("DELETE", `nodes/${victim.name}?force=true`);

  await Promise.all([load.stop(), shape.stop()]);
  printFigure(describeMachine(machine));
  expect(shape.violations).toEqual([]);
  await load.recorder.readAll(survivors);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(load.recorder.summary);
});

function otherThan(leader: string | null, replicas: ShardView["replicas"]): string {
  return replicas.find(({ node, role }) => node !== leader && role === "voter")!.node;
}
