// @module-tag slow
import { setTimeout as delay } from "node:timers/promises";
import { beforeAll, expect, it } from "vitest";
import {
  busiestLeader,
  leadersPerNode,
  nodesOf,
  type ShardView,
  underLoad,
} from "../support/client/admin.ts";
import { header, textOf } from "../support/client/http.ts";
import { printFigure, spread } from "../support/figures.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { describeMachine, type MachineWatch, watchMachine } from "../support/machine.ts";
import { until } from "../support/wait.ts";
import { keyPerShard, Probes } from "../support/workload/probes.ts";
import { isSuccess, Workload } from "../support/workload/workload.ts";

/** The tests share one cluster, and each leaves it healthy. */
const shared = fileScope();
const scope = testScope();
let cluster: Cluster;
let machine: MachineWatch;

beforeAll(async () => {
  cluster = await Cluster.startHealthy({ folder: shared.folder(), defer: (end) => shared.defer(end) });
  machine = await watchMachine(cluster.folder);
  shared.defer(() => machine.stop());
});

/** Below the shortest election timeout even with the time to reconnect, so no replica needs to campaign. */
const shortOutageMs = 350;
/** Longer than every election timeout. */
const longOutageMs = 3000;
/** Of each client between its calls. These tests wait for seconds, and need no saturated machine for that. */
const pauseMs = 400;
/** With their pauses, these outlast every election timeout that an outage may have started. */
const writesAfterOutage = 5;

function changed(before: readonly ShardView[], after: readonly ShardView[]): readonly number[] {
  return before
    .filter((shard) => {
      const now = after.find(({ id }) => id === shard.id);
      return now?.term !== shard.term || now?.leader !== shard.leader;
    })
    .map(({ id }) => id);
}

it("nats-server restarts under load: writes resume, leaders stay (R21), and failures report truthful outcomes", async () => {
  const keys = await keyPerShard(
    cluster.clients[0]!,
    (await cluster.shards()).map(({ id }) => id),
  );
  const load = new Workload({ servers: () => cluster.clients, prefix: "nats", pauseMs });
  const probes = new Probes({ keys, servers: () => cluster.clients, recorder: load.recorder, pauseMs });
  load.start();
  probes.start();
  scope.defer(() => Promise.all([load.stop(), probes.stop()]).then(() => {}));

  let short = 0;
  // A loaded machine may restart nats-server too slowly for a short outage. Leaders may then change, so the
  // round is repeated.
  for (let round = 1; round <= 20 && short < 3; round++) {
    await probes.untilEach("each shard takes writes", performance.now(), 2);
    const before = await until("every shard has a leader", async () => {
      const shards = await cluster.shards();
      return shards.every(({ leader }) => leader !== null) && shards;
    });
    const killedMs = performance.now();
    await cluster.nats.kill();
    await cluster.nats.restart();
    const outageMs = performance.now() - killedMs;
    await probes.untilEach("each shard takes writes again", killedMs + outageMs, writesAfterOutage);
    const gaps = [...probes.gaps(killedMs).values()];
    const after = await cluster.shards();
    const moved = changed(before, after);
    printFigure(
      `outage ${Math.round(outageMs)} ms: ${moved.length} of ${before.length} leaders changed; gap ${spread(gaps)}`,
    );
    if (outageMs > shortOutageMs) continue;
    short += 1;
    expect(moved.length, `shards ${moved.join(" ")}`).toBeLessThanOrEqual(2);
  }
  expect(short, `outages of at most ${shortOutageMs} ms, which test leader stability`).toBeGreaterThan(0);

  // The cluster also recovers by itself from an outage in which every leader loses its quorum.
  await cluster.nats.kill();
  await delay(longOutageMs);
  await cluster.nats.restart();
  const upMs = performance.now();
  await probes.untilEach("each shard takes writes after the long outage", upMs, 2);
  printFigure(
    `after 3 s without NATS every shard took 2 writes within ${Math.round(performance.now() - upMs)} ms`,
  );

  await Promise.all([load.stop(), probes.stop()]);
  printFigure(describeMachine(machine));
  printFigure(`calls that failed: ${JSON.stringify(load.failures())}`);
  await cluster.untilCaughtUp();
  await load.recorder.readAll(cluster.clients);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(load.recorder.summary);
});

it("a stateless router serves the same API, and a node that gets SIGTERM transfers its leaderships without a failed request (R35)", async () => {
  const router = cluster.router(1);
  router.start();
  await router.untilReady();
  const put = await router.client.call("PUT", "/v1/kv/a", { body: "through a router" });
  expect(put.status).toBe(200);
  expect(textOf(await cluster.member("n2").client.call("GET", "/v1/kv/a"))).toBe("through a router");
  const got = await router.client.call("GET", "/v1/kv/a");
  expect(textOf(got)).toBe("through a router");
  expect(header(got, "kvorum-served-by")).toMatch(/^n[123]$/);
  expect((await router.client.json<{ items: unknown[] }>("/v1/admin/shards")).items).toHaveLength(16);

  const leaving = cluster.member("n2");
  const servers = [cluster.member("n1").client, cluster.member("n3").client, router.client];
  // A generous timeout, so that a slow machine causes no failed request.
  const load = new Workload({
    servers: () => servers,
    prefix: "leaving",
    pauseMs: 120,
    limits: { serverMs: 30_000 },
  });
  load.start();
  scope.defer(() => load.stop());
  await until("the load runs", () => load.succeeded() > 50);
  const led = leadersPerNode(await cluster.shards()).get("n2") ?? 0;
  const toldMs = performance.now();
  expect(await leaving.terminate()).toEqual({ code: 0, signal: null });
  const goneMs = performance.now();
  printFigure(`n2 led ${led} shards, and was gone ${Math.round(goneMs - toldMs)} ms after SIGTERM`);
  await until("the load continues", () => load.succeeded(goneMs) > 100);
  const during = load.results.filter(({ startMs, ms }) => startMs + ms > toldMs && startMs < goneMs);
  printFigure(describeMachine(machine));
  printFigure(`latency of calls meanwhile: ${spread(during.map(({ ms }) => ms))}`);
  expect(load.failures()).toEqual({});
  expect([...leadersPerNode(await cluster.shards()).keys()].sort()).toEqual(["n1", "n3"]);

  leaving.start();
  await cluster.untilHealthy(underLoad);
  await load.stop();
  expect(load.failures()).toEqual({});
  await load.recorder.readAll([...cluster.clients, router.client]);
  expect(load.recorder.verdict()).toEqual([]);
  expect(await router.terminate()).toEqual({ code: 0, signal: null });
});

const stoppedMs = 10_000;

it("SIGSTOP of one node for 10 s: the others keep serving, and it rejoins afterwards", async () => {
  const shards = await cluster.shards();
  const victim = cluster.member(busiestLeader(shards));
  const others = cluster.clients.filter(({ name }) => name !== victim.name);
  const keys = await keyPerShard(
    others[0]!,
    shards.map(({ id }) => id),
  );
  const load = new Workload({ servers: () => others, prefix: "stopped", pauseMs });
  const probes = new Probes({ keys, servers: () => others, recorder: load.recorder, pauseMs });
  load.start();
  probes.start();
  scope.defer(() => Promise.all([load.stop(), probes.stop()]).then(() => {}));
  const calmMs = performance.now();
  await probes.untilEach("each shard takes writes", 0, 2);

  const haltedMs = performance.now();
  victim.process.signal("SIGSTOP");
  await probes.untilEach("each shard takes writes without it", haltedMs, 2);
  const gaps = [...probes.gaps(haltedMs).values()];
  const failoverMs = performance.now();
  await delay(Math.max(0, haltedMs + stoppedMs - failoverMs));
  const backMs = performance.now();
  victim.process.signal("SIGCONT");

  const during = load.results.filter((call) => call.startMs >= failoverMs && call.startMs + call.ms < backMs);
  const before = load.results.filter(({ startMs, ms }) => startMs >= calmMs && startMs + ms < haltedMs);
  printFigure(`gap without acknowledged writes: ${spread(gaps)}`);
  printFigure(`latency before the stop:         ${spread(before.map(({ ms }) => ms))}`);
  printFigure(`latency after the failover:      ${spread(during.map(({ ms }) => ms))}`);
  printFigure(describeMachine(machine));
  expect(during.length).toBeGreaterThan(30);
  expect(during.filter(({ code }) => !isSuccess(code))).toEqual([]);

  await until("it is up again", async () => {
    const nodes = await nodesOf(others[0]!);
    return nodes.every(({ liveness }) => liveness === "up");
  });
  await victim.untilReady();
  const through = new Workload({
    servers: () => [victim.client],
    prefix: "back",
    recorder: load.recorder,
    clients: 4,
    seed: 2,
  });
  through.start();
  scope.defer(() => through.stop());
  await until("it serves", () => through.succeeded() > 100);
  await Promise.all([load.stop(), probes.stop(), through.stop()]);
  await cluster.untilCaughtUp();
  printFigure(`calls that failed in all: ${JSON.stringify(load.failures())}`);
  await load.recorder.readAll(cluster.clients);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(load.recorder.summary);
});
