/**
 * The program of `RecordedLoad`: `node recorded-load-main.js FOLDER PLAN`, where FOLDER is that of
 * `kvorum init`. It prints `round` whenever all its parts have made progress. After SIGTERM it checks their
 * results, and prints a `LoadReport`.
 * @module
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { shardsOf } from "../support/client/admin.ts";
import { type CallOptions, HttpClient, type Reply } from "../support/client/http.ts";
import { until } from "../support/wait.ts";
import { Bank } from "../support/workload/bank.ts";
import { Increments } from "../support/workload/increments.ts";
import { keyPerShard, Probes } from "../support/workload/probes.ts";
import { Recorder } from "../support/workload/recorder.ts";
import { isSuccess, Workload } from "../support/workload/workload.ts";

export interface LoadPlan {
  /** Those of all nodes. */
  readonly urls: readonly string[];
  /** The probes avoid this host, so that their gaps are the cluster's and not those of a dead connection. */
  readonly hostToLose?: string;
}

export interface LoadReport {
  /** HTTP requests, of which none is retried. */
  readonly requests: number;
  /** The failed ones, by host and error. */
  readonly failures: Readonly<Record<string, number>>;
  /** The slowest ones, with their host, time and error. They show whether a gap is that of one host. */
  readonly slowest: readonly string[];
  readonly acknowledged: number;
  readonly lost: number;
  /** For each shard, the longest time without an acknowledged write. */
  readonly gapsMs: readonly number[];
  /** Calls of the client library, which retries. A failed one is a violation. */
  readonly increments: number;
  readonly slowestIncrementMs: number;
  readonly transfers: Bank["counts"];
  readonly violations: readonly string[];
}

const [folder = "", plan = ""] = process.argv.slice(2);
const { urls, hostToLose }: LoadPlan = JSON.parse(plan);
const token = readFileSync(join(folder, "write.token"), "utf8").trim();
const ca = readFileSync(join(folder, "ca.pem"));

class AuthorizedClient extends HttpClient {
  override call(method: string, path: string, options: CallOptions = {}): Promise<Reply> {
    const headers = { ...options.headers, authorization: `Bearer ${token}` };
    return super.call(method, path, { ...options, headers });
  }
}

const nodes = urls
  .map((url) => new URL(url))
  .map(({ hostname, port }) => new AuthorizedClient(hostname, Number(port), ca, hostname));
const survivors = nodes.filter(({ host }) => host !== hostToLose);
const [first] = nodes;
if (first === undefined) throw new Error("the plan has no URL");

const slowestCount = 8;
let requests = 0;
let slowest: { readonly ms: number; readonly text: string }[] = [];
const failures: Record<string, number> = {};
const recorder = new Recorder(({ server, ms, code, why }) => {
  requests += 1;
  const text = `${Math.round(ms)} ms on ${server} until ${new Date().toISOString()}: ${code ?? "ok"}`;
  slowest = [...slowest, { ms, text }].sort((a, b) => b.ms - a.ms).slice(0, slowestCount);
  if (isSuccess(code)) return;
  const what = `${server}: ${why ?? code}`;
  failures[what] = (failures[what] ?? 0) + 1;
});
const limits = { serverMs: 10_000, clientMs: 12_000 };
const shards = (await shardsOf(first)).map(({ id }) => id);
const keys = await keyPerShard(first, shards);
const probes = new Probes({ keys, servers: () => survivors, recorder, pauseMs: 100, limits });
const workload = new Workload({
  pattern: "readAfterWrite",
  servers: () => nodes,
  clients: nodes.length,
  recorder,
  pauseMs: 100,
  limits,
});
const kv = new Kvorum({ urls, token, timeout: "30s" });
const bank = new Bank(kv, seededRandom(1), { tellers: 2, pauseMs: 200, snapshotEveryMs: 2_000 });

await bank.start();
const increments = new Increments(kv, 1);
const startMs = performance.now();
probes.start();
workload.start();

let isStopping = false;
process.once("SIGTERM", () => {
  isStopping = true;
});
while (!isStopping) {
  const [roundMs, calls, transfers] = [performance.now(), increments.calls, bank.counts.committed];
  await probes.untilEach("each shard acknowledges writes", roundMs, 10);
  await until(
    "the client's calls succeed",
    () => increments.calls > calls && bank.counts.committed > transfers,
  );
  process.stdout.write("round\n");
}

const gapsMs = [...probes.gaps(startMs).values()];
await Promise.all([probes.stop(), workload.stop(), increments.stop()]);
const ofClient = [...(await bank.finish()), ...(await increments.violations())];
const requestsOfLoad = requests;
const { acknowledged, lost } = await workload.audit(() => {});
const report: LoadReport = {
  requests: requestsOfLoad,
  failures,
  slowest: slowest.map(({ text }) => text),
  acknowledged,
  lost,
  gapsMs,
  increments: increments.calls,
  slowestIncrementMs: increments.slowestMs,
  transfers: bank.counts,
  violations: [...recorder.verdict(), ...ofClient],
};
process.stdout.write(`${JSON.stringify(report)}\n`, () => process.exit(0));
