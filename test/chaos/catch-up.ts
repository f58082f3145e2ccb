/**
 * `npm run chaos -- catch-up` checks on real processes that a follower catches up while writes continue
 * (R9, R103). It needs minutes and gigabytes at its default sizes.
 * @module
 */
import { randomBytes, randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { isCaughtUp, underLoad } from "../support/client/admin.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { runDrill, say } from "./drill.ts";

const usage = `usage: npm run chaos -- catch-up restart|load [--mib N] [--value-bytes N] [--main FILE]
  restart  restarts a follower of one shard (200 MiB) under overwrites of --mib-per-s (3)
  load     writes 1,024 MiB in key order, into shards that split at a quarter of that size
  --main   runs the dist/cli/main.js of another build`;

const mebibyte = 2 ** 20;
const batchBytes = mebibyte / 2;
const batchKeysMax = 1_000;
const batchesInFlight = 4;
/** More than a leader keeps for a follower that is down. */
const missedBytes = 80 * mebibyte;
const patiently = { limitMs: 240_000, everyMs: 500 };
const headers = { "Content-Type": "application/json" };

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    mib: { type: "string" },
    "mib-per-s": { type: "string", default: "3" },
    "value-bytes": { type: "string", default: "1000" },
    main: { type: "string" },
  },
});
const [name] = positionals;
const dataBytes = Number(values.mib ?? (name === "load" ? 1024 : 200)) * mebibyte;
const overwrittenBytesPerS = Number(values["mib-per-s"]) * mebibyte;
const valueBytes = Number(values["value-bytes"]);
const keys = Math.ceil(dataBytes / valueBytes);
const batchKeys = Math.min(batchKeysMax, Math.ceil(batchBytes / valueBytes));
let retriedBatches = 0;

async function writeBatch(members: readonly Member[], first: number): Promise<void> {
  const ops = Array.from({ length: batchKeys }, (_, i) => {
    const key = String((first + i) % keys).padStart(10, "0");
    return { put: { key, value: randomBytes(valueBytes).toString("base64").slice(0, valueBytes) } };
  });
  const request = { headers, body: JSON.stringify({ ops }), timeoutMs: 40_000 };
  const attempt = async (): Promise<boolean> => {
    const reply = await members[randomInt(members.length)]?.client.call(
      "POST",
      "/v1/batch?timeout=30s",
      request,
    );
    const isWritten = reply?.status === 200 && !reply.body.includes('"error"');
    if (!isWritten) retriedBatches += 1;
    return isWritten;
  };
  await until("a batch is written", attempt, patiently);
}

/** Writes keys in order, at no more than the given rate, for as long as `continues` holds. */
async function write(
  members: readonly Member[],
  continues: (writtenBytes: number) => boolean,
  bytesPerS = Number.POSITIVE_INFINITY,
): Promise<void> {
  const startMs = performance.now();
  let next = 0;
  const writer = async (): Promise<void> => {
    while (continues(next * valueBytes)) {
      const first = next;
      next += batchKeys;
      await delay(Math.max(0, startMs + (1000 * first * valueBytes) / bytesPerS - performance.now()));
      await writeBatch(members, first);
    }
  };
  await Promise.all(Array.from({ length: batchesInFlight }, writer));
  const mib = (next * valueBytes) / mebibyte;
  say(`wrote ${mib.toFixed(0)} MiB at ${((1000 * mib) / (performance.now() - startMs)).toFixed(1)} MiB/s`);
}

async function catchesUp(cluster: Cluster): Promise<boolean> {
  const holds = async (): Promise<boolean> => isCaughtUp(await cluster.shards(), underLoad);
  const hasCaughtUp = await until("the followers catch up", holds, patiently).catch(() => false);
  say(hasCaughtUp ? "all followers have caught up" : "a follower is STILL BEHIND");
  return hasCaughtUp;
}

async function restart(cluster: Cluster): Promise<boolean> {
  const shard = (await cluster.shards()).find(({ keyspace }) => keyspace === "default");
  const follower = cluster.member(shard?.leader === "n3" ? "n2" : "n3");
  const others = cluster.members.filter((member) => member !== follower);
  await follower.kill();
  await write(others, (bytes) => bytes < missedBytes);
  await until("the follower is reported", async () => !isCaughtUp(await cluster.shards(), underLoad));
  let isWriting = true;
  const writing = write(others, () => isWriting, overwrittenBytesPerS);
  say(`restarting ${follower.name}`);
  follower.start();
  const catching = catchesUp(cluster).finally(() => {
    isWriting = false;
  });
  const [hasCaughtUp] = await Promise.all([catching, writing]);
  return hasCaughtUp;
}

async function run(scope: Scope): Promise<readonly string[]> {
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    defer: (end) => scope.defer(end),
    shards: 1,
    partition: "range",
    hasHistory: false,
    ...(values.main === undefined ? {} : { main: values.main }),
  });
  const settings =
    name === "load"
      ? { split_bytes: Math.ceil(dataBytes / 4) }
      : { split_bytes: 2 ** 40, split_qps: 10_000_000 };
  const request = { headers, body: JSON.stringify(settings) };
  const reply = await cluster.member("n1").client.call("PATCH", "/v1/admin/config", request);
  if (reply.status !== 200) throw new Error(`the settings were rejected: ${reply.body}`);

  // Logs outlast a restart, unlike metrics. Group 0 is placement, whose members join by snapshots.
  const count = (pattern: RegExp): number =>
    cluster.members
      .flatMap(({ logPath }) => readFileSync(logPath, "utf8").split("\n"))
      .filter((line) => pattern.test(line) && !/group\W+0\b/.test(line)).length;
  await write(cluster.members, (bytes) => bytes < dataBytes);
  const hasCaughtUp = (await catchesUp(cluster)) && (name === "load" || (await restart(cluster)));
  const sent = count(/sending snapshot/);
  const rejected = count(/follower rejected the snapshot/);
  say(`${sent} snapshots sent, ${rejected} of them rejected; ${(await cluster.shards()).length} shards`);
  say(`${count(/is suspected/)} suspicions, ${retriedBatches} retried batches`);
  if (!hasCaughtUp) return ["a follower has not caught up"];
  return sent - rejected > (name === "load" ? 0 : 1) ? ["the followers needed too many snapshots"] : [];
}

const isValid = dataBytes > 0 && overwrittenBytesPerS > 0 && Number.isInteger(valueBytes) && valueBytes > 0;
if (!isValid || (name !== "restart" && name !== "load")) {
  process.stderr.write(`${usage}\n`);
  process.exit(2);
}
await runDrill("catch-up", run);
