/** How the commands that work in pages scale with the number of keys, and with one key's versions. @module */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { root } from "#test/support";
import { incrementOften, writeAll } from "../load/bulk.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type Run, start } from "../run.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs, peakBytes } from "../servers/proc.ts";
import { urlOf } from "../servers/served.ts";

const prefix = "users/";
/** Servers are idle after an interval with at most this much CPU time. */
const idle = { intervalMs: 250, cpuUsMax: 50_000, waitMsMax: 5_000 };
/** The lines of a command's output that are kept. */
const linesKept = 100;

interface Size {
  readonly keys: number;
  /** The versions of one further key. */
  readonly versions: number;
}

interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

interface Sample extends Size {
  readonly costs: ReadonlyMap<string, Cost>;
  readonly peakBytes: number;
}

interface Output {
  readonly lines: number;
  /** The first lines, parsed. */
  readonly documents: readonly Printed[];
}

/** The fields of the commands' results that are checked. */
interface Printed {
  readonly count?: number;
  readonly deleted?: number;
  readonly action?: string;
  readonly counts?: { readonly restored: number };
  readonly keyspaces?: readonly { readonly keys: number }[];
  readonly changes?: number;
}

export async function measureLongOperations(run: Run): Promise<string> {
  const sizes = run.longKeys.map((keys) => ({ keys, versions: 0 }));
  const samples: Sample[] = [];
  for (const size of [...sizes, { keys: Math.min(...run.longKeys), versions: run.longVersions }]) {
    const shape = { layout: "range", shards: 1, memoryMib: run.memoryMib } as const;
    samples.push(await measureSize(await start(run, `${samples.length}`, shape), size, run));
    await run.scope.end();
  }
  return reportOf(samples);
}

/** @throws Error if a command fails, or its count is wrong */
async function measureSize(kvorum: Kvorum, size: Size, run: Run): Promise<Sample> {
  const { hosts } = kvorum;
  await writeAll({ hosts, keys: size.keys, valueBytes: run.valueBytes, keyOf: (key) => `${prefix}${key}` });
  await incrementOften(hosts, `${prefix}hits`, size.versions);
  run.log(`${titleOf(size)}: loaded`);
  const keys = size.keys + Math.min(1, size.versions);
  const costs = new Map<string, Cost>();
  const pids = kvorum.pids();
  const measure = async (
    name: string,
    line: string,
    wanted: number,
    countOf: (output: Output) => unknown,
  ) => {
    await untilIdle(pids);
    const before = { ms: performance.now(), cpuUs: cpuUs(pids) };
    const output = await command(kvorum, line.split(" "), run.directory);
    const seconds = (performance.now() - before.ms) / 1_000;
    await untilIdle(pids);
    const cpuSeconds = (cpuUs(pids) - before.cpuUs) / 1e6;
    if (countOf(output) !== wanted)
      throw new Error(`kvorum ${line} counts ${countOf(output)}, not ${wanted}`);
    run.log(`${titleOf(size)}: ${name}: ${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU time`);
    costs.set(name, { seconds, cpuSeconds });
    return output;
  };
  const all = `--prefix ${prefix}`;
  const result = ({ documents }: Output): Printed => documents[0] ?? {};
  const changes = ({ documents }: Output) => documents.reduce((sum, one) => sum + (one.changes ?? 0), 0);
  await measure("count", `count ${all}`, keys, (output) => result(output).count);
  await measure("export", `export ${all}`, keys, ({ lines }) => lines);
  const folder = `backup-${size.keys}-${size.versions}`;
  await measure("backup", `backup ${folder}`, keys, (output) => result(output).keyspaces?.[0]?.keys);
  await measure("history --limit 5", `history ${all} --limit 5`, Math.min(5, keys), ({ lines }) => lines);
  await measure("history --summary", `history ${all} --summary`, size.keys + size.versions, changes);
  const deleted = await measure("range delete", `del ${all} --yes`, keys, (output) => result(output).deleted);
  await measure("count of the deleted range", `count ${all}`, 0, (output) => result(output).count);
  const undo = `undo ${all} --action ${result(deleted).action} --yes`;
  await measure("undo of the delete", undo, keys, (output) => result(output).counts?.restored);
  await measure("purge", `del ${all} --purge --yes`, keys, (output) => result(output).deleted);
  const left = await command(kvorum, ["history", "--prefix", prefix, "--limit", "1"], run.directory);
  if (left.lines > 0) throw new Error("the purge has left a version");
  const nodes = await new Admin(kvorum).nodes();
  return { ...size, costs, peakBytes: Math.max(...nodes.map(({ pid }) => peakBytes(Number(pid)))) };
}

/** Runs `kvorum` with `--json`. Its output may be larger than the memory. @throws Error if it fails */
async function command({ hosts }: Kvorum, args: readonly string[], cwd: string): Promise<Output> {
  const argv = [join(root, "dist/node/main.js"), ...args, "--json", "--url", hosts.map(urlOf).join(",")];
  const child = spawn(process.execPath, argv, { cwd, stdio: ["ignore", "pipe", "pipe"] });
  const output = { lines: 0, documents: [] as Printed[] };
  createInterface({ input: child.stdout }).on("line", (line) => {
    if (++output.lines <= linesKept) output.documents.push(JSON.parse(line));
  });
  const [err, [code]] = await Promise.all([text(child.stderr), once(child, "close")]);
  if (code !== 0) throw new Error(`kvorum ${args.join(" ")} exited with ${code}: ${err}`);
  return output;
}

/** The followers' backlog and compactions belong to the command that has caused them. */
async function untilIdle(pids: readonly number[]): Promise<void> {
  for (let waitedMs = 0; waitedMs < idle.waitMsMax; waitedMs += idle.intervalMs) {
    const beforeUs = cpuUs(pids);
    await pause(idle.intervalMs);
    if (cpuUs(pids) - beforeUs <= idle.cpuUsMax) return;
  }
}

function titleOf({ keys, versions }: Size): string {
  return `${formatNumber(keys)} keys${versions === 0 ? "" : ` and ${formatNumber(versions)} versions`}`;
}

function reportOf(samples: readonly Sample[]): string {
  const [first, last] = [samples[0], samples.at(-2)];
  const cell = (cost?: Cost): string =>
    `${formatNumber(cost?.seconds ?? Number.NaN, 1)} (${formatNumber(cost?.cpuSeconds ?? Number.NaN, 1)})`;
  const rows = [...(first?.costs ?? [])].map(([name, { cpuSeconds }]) => [
    name,
    ...samples.map(({ costs }) => cell(costs.get(name))),
    formatNumber((last?.costs.get(name)?.cpuSeconds ?? Number.NaN) / cpuSeconds, 1),
  ]);
  const peaks = samples.map((sample) => formatNumber(sample.peakBytes / 2 ** 20));
  return markdownTable(
    [
      { title: "seconds (server CPU seconds)", align: "left" },
      ...samples.map((size) => ({ title: titleOf(size) })),
      { title: `CPU ratio at ${formatNumber((last?.keys ?? 0) / (first?.keys ?? 0))} times the keys` },
    ],
    [...rows, ["peak memory of a node, MiB", ...peaks, ""]],
  );
}
