/** The peak memory of the bulk commands, at two sizes of data. @module */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { Cluster, Commands } from "#test/support";
import { writeAll } from "../../load/bulk.ts";
import { disableReshaping } from "../../servers/admin.ts";
import { peakBytes } from "../../servers/proc.ts";
import type { HistoryOptions } from "./fixture.ts";

export const memoryValueBytes = 256;
const sampleEveryMs = 20;

export interface Peaks {
  readonly keys: number;
  /** By process. */
  readonly bytes: Readonly<Record<string, number>>;
}

export async function measurePeaks(options: HistoryOptions): Promise<readonly Peaks[]> {
  const peaks: Peaks[] = [];
  for (const keys of [Math.ceil(options.historyKeys / 10), options.historyKeys]) {
    options.log(`memory: ${keys} keys`);
    peaks.push({ keys, bytes: await peaksAt(keys, options) });
    await options.scope.end();
  }
  return peaks;
}

/** Archives a base of all keys and an overwrite of each, restores that, and undoes the overwrites. */
async function peaksAt(keys: number, { shards, directory, scope }: HistoryOptions): Promise<Peaks["bytes"]> {
  const folder = join(directory, `history-memory-${keys}`);
  const one = { nodes: 1, replicas: 1, shards };
  const cluster = await Cluster.startHealthy({ ...one, folder, defer: (end) => scope.defer(end) });
  const urls = cluster.clients.map(({ url }) => url);
  const commands = new Commands(scope, folder, urls);
  const archive = join(folder, "archive");
  await disableReshaping(cluster);
  await writeAll({ hosts: cluster.hosts, keys, valueBytes: memoryValueBytes });
  await new Kvorum(urls).admin.changeKeyspace("default", { history_ms: 86_400_000 });
  const follower = commands.start("follower", ["backup", archive, "--follow"]);
  await follower.untilLogged(/stored a base/);
  const since = `${Date.now() * 1_000}`;
  // With another length, every value differs.
  await writeAll({ hosts: cluster.hosts, keys, valueBytes: memoryValueBytes - 1 });
  await commands.untilArchived(archive, Date.now() * 1_000);
  const followed = peakBytes(follower.pid);
  await follower.stop();
  const restored = await peakOf(commands, ["restore", archive, "--into", "copy"], keys);
  // An undo runs in the router. A stateless one shows its memory without that of a node's caches.
  const router = cluster.router(1);
  router.start();
  await router.untilReady();
  const undo = ["undo", "--prefix", "bench/", "--since", since, "--yes"];
  const undone = await peakOf(new Commands(scope, folder, [router.client.url]), undo, keys);
  return {
    "`backup --follow`": followed,
    "`restore` of the archive": restored,
    "`undo`": undone,
    "the router that runs the undo": peakBytes(router.process.pid),
  };
}

/** @throws Error unless the command succeeds, and reports that it has restored `keys` keys */
async function peakOf(commands: Commands, args: readonly string[], keys: number): Promise<number> {
  const lines: string[] = [];
  const command = commands.start("command", [...args, "--json"], (line) => lines.push(line));
  let peak = 0;
  // The record ends with the process, which can be read until this one has handled its exit.
  for (; command.running; await delay(sampleEveryMs)) peak = peakBytes(command.pid) || peak;
  const result: { restored?: number; counts?: { restored: number } } = JSON.parse(lines.at(-1) ?? "{}");
  if (command.exit?.code === 0 && (result.counts ?? result).restored === keys) return peak;
  throw new Error(`kvorum ${args.join(" ")}: ${lines.at(-1)}\n${command.logTail}`);
}
