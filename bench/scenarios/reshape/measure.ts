/** Runs the scenarios in which shards split and move. @module */
import { join } from "node:path";
import { seededRandom } from "#runtime";
import { Cluster, inheritedEnvironment, type Scope } from "#test/support";
import { Admin } from "../../servers/admin.ts";
import { fill } from "./fill.ts";
import { type GrowthResult, measureGrowth } from "./growth.ts";
import { type LostNodeResult, measureLostNode } from "./lost-node.ts";
import { Operator } from "./operator.ts";
import { Pauses } from "./pauses.ts";
import { measureWork, type WorkResult } from "./work.ts";

export interface ReshapeOptions {
  readonly parts: readonly ReshapePart[];
  readonly directory: string;
  readonly seed: number;
  /** Data size of the `growth` scenario. `work` uses a sixteenth of it. */
  readonly bytes: number;
  readonly valueBytes: number;
  /** Shard count of the `growth` scenario. */
  readonly shards: number;
  readonly limitBytesPerS: number;
  readonly quietMs: number;
  readonly log: (line: string) => void;
  readonly scope: Scope;
}

/**
 * `work`: admin operations on four nodes, then the loss of one. `growth`: from three nodes to five and back.
 */
export type ReshapePart = "work" | "growth";

export interface ReshapeResult {
  /** The benchmark's own longest event loop stall. */
  readonly pauseMs: number;
  readonly work?: { readonly bytes: number; readonly users: WorkResult; readonly lostNode: LostNodeResult };
  readonly growth?: GrowthResult & { readonly bytes: number };
}

const workShards = 16;

export async function measureReshape(options: ReshapeOptions): Promise<ReshapeResult> {
  const { parts } = options;
  const pauses = new Pauses();
  const work = parts.includes("work") ? { work: await measureFour(options) } : {};
  const growth = parts.includes("growth") ? { growth: await measureThreeToFive(options) } : {};
  pauses.stop();
  return { pauseMs: pauses.longestMs, ...work, ...growth };
}

async function measureFour(options: ReshapeOptions): Promise<ReshapeResult["work"] & object> {
  const { seed, valueBytes, log, scope } = options;
  const bytes = Math.ceil(options.bytes / 16);
  const nodes = await begin(options, "work", 4, workShards);
  log(`four nodes, ${workShards} shards: writing ${mib(bytes)}`);
  const random = seededRandom(seed).fork("work");
  await fill({ hosts: nodes.hosts, bytes, valueBytes, random });
  const users = await measureWork(nodes, { ...options, shards: workShards });
  const lostNode = await measureLostNode(nodes, log);
  await scope.end();
  return { bytes, users, lostNode };
}

async function measureThreeToFive(options: ReshapeOptions): Promise<ReshapeResult["growth"] & object> {
  const { seed, bytes, valueBytes, log, scope } = options;
  const nodes = await begin(options, "growth", 3, options.shards);
  log(`three nodes, ${options.shards} shards: writing ${mib(bytes)}`);
  const random = seededRandom(seed).fork("growth");
  const bytesOf = await fill({ hosts: nodes.hosts, bytes, valueBytes, random });
  log("written");
  const growth = await measureGrowth(nodes, { ...options, bytesOf });
  await scope.end();
  return { ...growth, bytes: [...bytesOf.values()].reduce((sum, held) => sum + held, 0) };
}

async function begin(
  { directory, scope }: ReshapeOptions,
  name: string,
  nodes: number,
  shards: number,
): Promise<Cluster> {
  const cluster = await Cluster.startHealthy({
    folder: join(directory, name),
    nodes,
    shards,
    environmentOf: () => ({ environment: inheritedEnvironment() }),
    defer: (end) => scope.defer(end),
  });
  await new Operator(new Admin(cluster)).untilHealthy(shards);
  return cluster;
}

function mib(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
