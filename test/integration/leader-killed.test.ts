import { beforeAll, expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { busiestLeader, leadersPerNode } from "../support/client/admin.ts";
import { header } from "../support/client/http.ts";
import { readOwnReplica } from "../support/client/local-read.ts";
import { Operator } from "../support/client/operator.ts";
import { printFigure, spread } from "../support/figures.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { describeMachine, watchMachine } from "../support/machine.ts";
import { until } from "../support/wait.ts";
import { Counting } from "../support/workload/counting.ts";
import { keyPerShard, Probes } from "../support/workload/probes.ts";
import { acknowledged, untilCaughtUp, Watcher, watchViolations } from "../support/workload/watcher.ts";
import { Workload } from "../support/workload/workload.ts";

const scope = fileScope();
let cluster: Cluster;
let victim: Member;
let load: Workload;
let probes: Probes;
let counting: Counting;

const random = seededRandom(1);
const watch = { servers: () => cluster.clients, prefix: "" };
const cut = { random, withinMs: 1_500 };
const steady = new Watcher({ ...watch, name: "steady" });
const cutOff = new Watcher({ ...watch, name: "cut off", cut });
const late = new Watcher({ ...watch, name: "late", initial: true, cut });

/** Under load, a shard splits, leaders move, and the busiest leader is killed and restarted. */
beforeAll(async () => {
  cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    shards: 4,
    defer: (end) => scope.defer(end),
  });
  const servers = () => cluster.clients;
  const operator = new Operator(servers);
  const machine = await watchMachine(cluster.folder);
  scope.defer(() => machine.stop());
  for (const watcher of [steady, cutOff]) watcher.start();
  scope.defer(() => Promise.all([steady, cutOff, late].map((one) => one.stop())).then(() => {}));
  await until("both watch", () => steady.isOpen && cutOff.isOpen);
  await operator.work("a split", async () => ({
    path: `shards/${(await cluster.shards())[0]?.id}/split`,
    body: { ways: 4 },
  }));

  const before = await cluster.shards();
  victim = cluster.member(busiestLeader(before));
  const survivors = cluster.clients.filter(({ name }) => name !== victim.name);
  const ids = before.map(({ id }) => id);
  load = new Workload({ servers, pauseMs: 250 });
  const keys = await keyPerShard(survivors[0]!, ids);
  probes = new Probes({ keys, servers: () => survivors, recorder: load.recorder, pauseMs: 250 });
  counting = new Counting({ servers, random, each: 3 });
  const all = [load, probes, counting];
  scope.defer(() => Promise.all(all.map((one) => one.stop())).then(() => {}));
  load.start();
  probes.start();
  await probes.untilEach("each shard took writes", 0, 2);
  late.start();
  counting.start();
  await operator.work("another leader", async () => {
    const shard = (await cluster.shards()).find(({ leader }) => leader !== victim.name);
    return { path: `shards/${shard?.id}/transfer-leader`, body: { to: victim.name } };
  });
  await until("some have counted", () => counting.done > 50);

  const led = (await cluster.shards()).filter(({ leader }) => leader === victim.name).map(({ id }) => id);
  const killedMs = performance.now();
  await victim.kill();
  await probes.untilEach("each shard takes writes again", killedMs, 3);
  await until("the load runs on", () => load.succeeded(killedMs) > 60);
  const gaps = probes.gaps(killedMs);
  const gapsOf = (isLed: boolean): string =>
    spread([...gaps].filter(([shard]) => led.includes(shard) === isLed).map(([, gapMs]) => gapMs));
  printFigure(`${victim.name} led ${led.length} of ${before.length} shards when it was killed`);
  printFigure(`gap without acknowledged writes, its shards:    ${gapsOf(true)}`);
  printFigure(`gap without acknowledged writes, other shards:  ${gapsOf(false)}`);
  printFigure(describeMachine(machine));
  printFigure(`calls that failed meanwhile: ${JSON.stringify(load.failures(killedMs))}`);

  victim.start();
  await victim.untilReady();
  const backMs = performance.now();
  await until("the load goes through all three", () => load.succeeded(backMs) > 60);
  await until("all have counted", () => counting.isOver);
  await Promise.all(all.map((one) => one.stop()));
  await cluster.untilCaughtUp();
  printFigure(`level again ${Math.round(performance.now() - backMs)} ms after it was ready, load included`);
});

it("the node catches up: its own replicas have each shard's last write", async () => {
  for (const key of load.recorder.history.registers) {
    const last = load.recorder.history.of(key).findLast(({ response }) => response?.kind === "put");
    if (!key.startsWith("probe/") || last?.response?.kind !== "put") continue;
    const reply = await readOwnReplica(victim, key, last.response.revision);
    expect(reply.status, key).toBe(200);
    expect(header(reply, "kvorum-staleness-ms")).toBeDefined();
  }
});

it("nothing that was acknowledged is lost", async () => {
  await load.recorder.readAll(cluster.clients);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(load.recorder.summary);
  printFigure(
    `leaders at the end: ${JSON.stringify(Object.fromEntries(leadersPerNode(await cluster.shards())))}`,
  );
});

it("200 clients that retry with idempotency keys count exactly, and each value is returned once (R22)", async () => {
  expect(await counting.findViolations()).toEqual([]);
  printFigure(
    `${counting.done} increments by ${counting.sent} requests, ${counting.replayed} answers given again`,
  );
});

it.each([steady, cutOff, late])(
  "a watcher receives every change once, in order (R27): $name",
  async (watcher) => {
    const done = acknowledged(load.results);
    await untilCaughtUp([watcher], done);
    expect(watchViolations(watcher, done, watcher !== late)).toEqual([]);
    printFigure(`${watcher.connections} connections, tokens of up to ${watcher.longestToken} bytes`);
  },
);
