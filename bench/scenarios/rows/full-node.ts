/** Whether a node with many rows survives `kill -9`, and serves them within its memory budget. @module */
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { Kvorum as Client } from "#client";
import { root, SlowDisk, until } from "#test/support";
import { formatNumber } from "../../report/table.ts";
import type { Run } from "../../run.ts";
import { type Kvorum, startKvorum } from "../../servers/kvorum.ts";
import { peakBytes } from "../../servers/proc.ts";
import { urlOf } from "../../servers/served.ts";
import { diskDelays } from "../large/cases.ts";
import { meter, type Turn } from "../large/meter.ts";
import { recordKey } from "../large/records.ts";
import { describeTurns, rateOf, sum } from "../large/report.ts";
import { grownShardCount, splitEvenly } from "../large/shards.ts";
import { type LargeApplication, startApplication } from "../large/subject.ts";
import { defaultKeyspaceId, filledOnce, rowValueBytes, runStoreJob } from "./store.ts";

const mebibyte = 2 ** 20;
const turnCount = 6;
const restartMsMax = 300_000;

interface FullNode {
  readonly servers: Kvorum;
  readonly urls: readonly string[];
  readonly kv: Client;
}

/** @throws Error if the node loses a write */
export async function measureFullNode(run: Run): Promise<string> {
  const { fullNodeRows: records, rowsMemoryMib, log } = run;
  const directory = await filledOnce(run, `full-node-${records}`, (empty) => fill(run, empty));
  if (run.fillOnly) return "The store is filled.";
  const disk = new SlowDisk(run.directory);
  disk.setDelays(diskDelays.slow);
  const node = await startNode(run, directory, disk.environment);
  const { servers, urls, kv } = node;
  log(`ready after ${formatNumber(servers.readyMs / 1000, 1)} s`);
  const application = startApplication(run, { store: "kvorum", urls, records, valueBytes: rowValueBytes });
  // An empty task waits for the application to start and to prepare its Zipfian distribution.
  await application.run({ kind: "ycsb-b", forMs: 0 });
  const crash = await crashUnderWrites(run, node, application);
  const restart = `All shards respond ${formatNumber(crash.gapMs / 1000, 1)} s after \`kill -9\`.`;
  log(restart);
  const pid = await pidOf(node);
  const forMs = (run.fullNodeSeconds * 1000) / turnCount;
  const turns: Turn[] = [];
  while (turns.length < turnCount) {
    turns.push(await meter({ disk, servers }, () => application.run({ kind: "ycsb-b", forMs })));
    log(`ycsb-b: ${describeTurns(turns.slice(-1))}`);
  }
  const peaksMib = [crash.peakBytes / mebibyte, peakBytes(pid) / mebibyte] as const;
  const shards = await kv.admin.listShards({ keyspace: "default" });
  const [before, after] = peaksMib.map((mib) => formatNumber(mib));
  const excess = Math.max(...peaksMib) > rowsMemoryMib ? " **That exceeds the budget.**" : "";
  return [
    `- A node with \`--memory ${rowsMemoryMib}MiB\` holds ${formatNumber(records)} rows in ${shards.length} shards.`,
    `- ${restart}`,
    `- It serves ${formatNumber(rateOf(turns))} calls a second of YCSB B. Failed calls: ${formatNumber(sum(turns, "failures"))}.`,
    `- Resident memory peaks at ${before} MiB before the kill, and ${after} MiB after it.${excess}`,
  ].join("\n");
}

async function startNode(
  run: Run,
  directory: string,
  environment: SlowDisk["environment"] = {},
): Promise<FullNode> {
  const shape = { nodes: 1, layout: "range", shards: 1, restart: true } as const;
  const servers = await startKvorum(
    { ...shape, directory, environment, memoryMib: run.rowsMemoryMib },
    run.scope,
  );
  const urls = servers.hosts.map(urlOf);
  const kv = new Client(urls);
  return { servers, urls, kv };
}

/** A node creates the empty shards. Their rows are written to its store while it is stopped. */
async function fill(run: Run, directory: string): Promise<void> {
  const { fullNodeRows: rows, rowsMemoryMib: memoryMib } = run;
  const { kv } = await startNode(run, directory);
  await splitEvenly(kv, rows, grownShardCount(rows, rowValueBytes));
  const fill = { keyspace: await defaultKeyspaceId(kv), rows, valueBytes: rowValueBytes };
  await run.scope.end();
  const store = join(directory, "data/n1");
  await runStoreJob(run, { checkout: root, directory: store, memoryMib, fill });
}

/** Waits until placement lists the process that runs now, which must descend from this run's supervisor. */
function pidOf({ kv, servers }: FullNode): Promise<number> {
  return until("the node reports its process", async () => {
    const { pid } = await kv.admin.getNode("n1");
    return servers.pids().find((own) => own === pid);
  });
}

/** Kills the node during uniform overwrites. One more caller writes keys, all of which must survive. */
async function crashUnderWrites(
  run: Run,
  node: FullNode,
  application: LargeApplication,
): Promise<{ readonly gapMs: number; readonly peakBytes: number }> {
  const { kv } = node;
  const pid = await pidOf(node);
  const writeMs = (run.fullNodeSeconds * 1000) / 3;
  // The overwrites outlast the other caller, so that some are in flight at the kill.
  const overwrites = application.run({ kind: "put", forMs: writeMs + 1000 });
  const prefix = `acknowledged/${randomUUID()}/`;
  let acknowledged = 0;
  for (const endMs = performance.now() + writeMs; performance.now() < endMs; acknowledged++)
    await kv.put(`${prefix}${acknowledged}`, "");
  const peak = peakBytes(pid);
  process.kill(pid, "SIGKILL");
  const killedMs = performance.now();
  const shards = grownShardCount(run.fullNodeRows, rowValueBytes);
  const probes = Array.from({ length: shards }, (_, at) =>
    recordKey(Math.floor((at * run.fullNodeRows) / shards)),
  );
  const isServing = async (): Promise<boolean> => !(await kv.getMany(probes)).includes(null);
  await until("every shard responds", isServing, { limitMs: restartMsMax, everyMs: 50 });
  const gapMs = performance.now() - killedMs;
  const found = await kv.count({ prefix });
  if (found !== acknowledged) throw new Error(`${found} of ${acknowledged} acknowledged writes survived`);
  run.log(`${formatNumber((await overwrites).calls)} overwrites; all ${found} checked writes survived`);
  return { gapMs, peakBytes: peak };
}
