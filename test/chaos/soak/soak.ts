/**
 * The child process of `main.ts`, which runs the cluster, its workloads and its faults. Its arguments are the
 * folders of the `Deployment` and of the `Recording`.
 * @module
 */
import process from "node:process";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { freePorts } from "#transport/testing/ports";
import type { Scope } from "../../support/launcher/scope.ts";
import { until } from "../../support/wait.ts";
import { Bank } from "../../support/workload/bank.ts";
import { runDrill, say } from "../drill.ts";
import { makePreloads } from "../environments/preload.ts";
import { loggedErrors } from "../round.ts";
import { Run } from "../run.ts";
import { Archive } from "./archive.ts";
import { portCount, SoakCluster } from "./cluster.ts";
import { hosts } from "./deployment.ts";
import { runExpiry } from "./expiry.ts";
import { faultKinds, injectFaults } from "./faults.ts";
import { runFinalChecks } from "./final-checks.ts";
import { HotRange, hotSplitCount, splitQps } from "./hot-range.ts";
import { LargeData } from "./large-data.ts";
import { runLeases } from "./leases.ts";
import { mebibyte } from "./options.ts";
import { describeSample } from "./panels.ts";
import { runQueue } from "./queue.ts";
import { Recording, type Sample, steadyHost } from "./recording.ts";
import { Sampler } from "./sampler.ts";
import { runSessions, sessionCounts } from "./sessions.ts";

const sampleEveryMs = 10_000;
const samplesPerLine = 3;
/** The counts of the workloads, which must rise throughout. */
const progressCounts = [
  "reads",
  "writes",
  "jobs",
  "expiries",
  "revoked leases",
  "expired leases",
  "renewals",
  "hot reads",
  "hot writes",
];
/** The counts of rarer events, without which a check would pass vacuously. */
const eventCounts = [...Object.values(sessionCounts), hotSplitCount];
/** Less data gets a smaller `split_bytes`, so that its shards still split. */
const shardsMin = 6;
/** The nodes' memory during the load. With small write buffers, compactions would rewrite the data often. */
const loadMemoryMib = 2_048;

const [folder = "", out = ""] = process.argv.slice(2);
const recording = new Recording(out);
const { minutes, memoryMib, dataMib } = recording.options;
const durationMs = minutes * 60_000;
/** The retention of key history, changes, idempotency records and the archive. */
const keepMs = Math.max(60_000, durationMs / 12);

async function soak(scope: Scope): Promise<readonly string[]> {
  const cluster = new SoakCluster({
    folder,
    logFolder: out,
    firstPort: await freePorts(portCount),
    memoryMib: loadMemoryMib,
    preloads: await makePreloads({ folder, names: hosts.map(String), defer: (end) => scope.defer(end) }),
  });
  scope.defer(() => cluster.stop());
  await cluster.start();
  await configure(cluster.operator);
  say(`the cluster is ready; loading ${dataMib} MiB`);
  const data = new LargeData(dataMib);
  await data.load(cluster.operator);
  const hotRange = new HotRange(durationMs);
  await hotRange.load(cluster.operator);
  say(`restarting the nodes with ${memoryMib} MiB`);
  await cluster.restart(memoryMib);
  await warmUpSteadyNode(cluster);
  const archive = new Archive(scope, cluster, { folder, logFolder: out, keepMs, baseEveryMs: 3 * keepMs });
  const run = new Run(durationMs, [...faultKinds, ...progressCounts, ...eventCounts]);
  cluster.disk.setDelays({ readMs: 1, syncMs: 2 });
  await runWorkloads(run, cluster, archive, data, hotRange);
  cluster.disk.setDelays({ readMs: 0, syncMs: 0 });
  for (const [name, count] of run.counts) say(`${String(count).padStart(7)}  ${name}`);
  say(`the final checks begin; violations so far: ${run.violations.join("; ") || "none"}`);
  await runFinalChecks(run, cluster, archive, data, hotRange);
  await run.guard(async () => cluster.assertAlive());
  for (const [what, count] of loggedErrors(cluster.members)) say(`logged ${count} times: ${what}`);
  return [...run.violations, ...run.missing.map((name) => `never happened: ${name}`)];
}

async function configure({ admin }: Kvorum): Promise<void> {
  const splitBytes = Number((await admin.getSettings())["split_bytes"]);
  await admin.changeKeyspace("default", { history_ms: keepMs });
  await admin.changeSettings({
    watch_keep_ms: keepMs,
    idempotency_keep_ms: keepMs,
    split_bytes: Math.min(splitBytes, Math.floor(dataMib / shardsMin) * mebibyte),
  });
}

/**
 * Moves a replica to the node whose growth is judged. Its first copy starts a thread and raises its memory,
 * which would look like growth if placement happened to choose the node only late in the run.
 */
async function warmUpSteadyNode(cluster: SoakCluster): Promise<void> {
  const { admin } = cluster.operator;
  const to = cluster.nodeOf(steadyHost).name;
  say(`moving a replica to ${to}`);
  await cluster.until(`${to} has received a replica`, async () => {
    const shards = await admin.listShards({ keyspace: "default" });
    const shard = shards.find(({ replicas }) => replicas.every(({ node }) => node !== to));
    const from = shard?.replicas[0]?.node;
    if (shard === undefined || from === undefined) return false;
    const { operation } = await admin.moveReplica(shard.id, { from, to });
    return operation !== undefined && (await admin.waitForOperation(operation)).state === "done";
  });
}

async function runWorkloads(
  run: Run,
  cluster: SoakCluster,
  archive: Archive,
  data: LargeData,
  hotRange: HotRange,
): Promise<void> {
  const kv = new Kvorum({ urls: cluster.urls, token: cluster.deployment.token("write") });
  const random = seededRandom("soak");
  const context = { run, kv, random };
  const bank = new Bank(kv, random.fork("bank"), { pauseMs: 8_000, snapshotEveryMs: 10_000 });
  // Only the opening transaction can fail, and it can be repeated.
  await until("the bank has opened", () => bank.start().then(() => true));
  // The rate is lowered only now, because the loading of the data would cause splits too.
  await cluster.operator.admin.changeSettings({ split_qps: splitQps });
  say(`the workloads and faults run for ${minutes} min`);
  run.begin();
  const sampler = new Sampler(cluster, archive, data);
  const monitor = async (): Promise<void> => {
    for (let number = 1; ; number++) {
      await run.waitUntil(run.elapsedMs + sampleEveryMs - (run.elapsedMs % sampleEveryMs));
      if (!run.goesOn) return;
      const sample = await sampler.sample(run.elapsedMs, progressOf(run, bank));
      recording.addSample(sample);
      if (number % samplesPerLine === 0) say(describeSample(sample));
      cluster.assertAlive();
      archive.archiver.assertAlive();
      if (bank.hasFailed) throw new Error("the bank has failed");
    }
  };
  const tasks = [
    monitor,
    () => injectFaults(run, cluster, recording),
    () => data.run(context),
    () => runQueue(context),
    () => runExpiry(context),
    () => runLeases(context, (ttlMs) => grantLease(cluster, ttlMs)),
    () => runSessions(context),
    () => hotRange.run(context, cluster.operator),
  ];
  await Promise.all(tasks.map((task) => run.guard(task)));
  await run.guard(async () => run.violations.push(...(await bank.finish()).slice(0, 20)));
  say(`the bank: ${JSON.stringify(bank.counts)}`);
}

function progressOf(run: Run, { counts }: Bank): Sample["progress"] {
  return {
    ...Object.fromEntries(progressCounts.map((name) => [name, run.counts.get(name) ?? 0])),
    transfers: counts.committed,
    snapshots: counts.snapshots,
    "watched transfers": counts.changes,
  };
}

/** Grants a lease over plain HTTP, because the client renews every lease that it grants. */
async function grantLease(cluster: SoakCluster, ttlMs: number): Promise<string | undefined> {
  const headers = {
    authorization: `Bearer ${cluster.deployment.token("write")}`,
    "content-type": "application/json",
  };
  const body = JSON.stringify({ ttl: `${ttlMs}ms` });
  const { client } = cluster.nodeOf(steadyHost);
  const reply = await client.call("POST", "/v1/leases", { headers, body }).catch(() => undefined);
  return reply !== undefined && reply.status < 300 ? JSON.parse(reply.body.toString()).id : undefined;
}

await runDrill("soak", soak);
// A watch or a lease that a failure has abandoned would keep the process alive.
process.exit();
