/** Admin operations on four nodes under load, and then the permanent loss of one. @module */
import { seededRandom } from "#runtime";
import { Cluster, inheritedEnvironment, type Scope } from "#test/support";
import { Admin } from "../../servers/admin.ts";
import { fill } from "./fill.ts";
import { type LostNodeResult, measureLostNode } from "./lost-node.ts";
import { Operator } from "./operator.ts";
import { Pauses } from "./pauses.ts";
import { measureWork, type WorkOptions, type WorkResult } from "./work.ts";

export interface ReshapeOptions extends WorkOptions {
  readonly directory: string;
  readonly seed: number;
  readonly bytes: number;
  readonly scope: Scope;
}

export interface ReshapeResult {
  readonly work: WorkResult;
  readonly lostNode: LostNodeResult;
}

const valueBytes = 64 * 1024;

export async function measureReshape(options: ReshapeOptions): Promise<ReshapeResult> {
  const { directory, shards, bytes, seed, scope, log } = options;
  const pauses = new Pauses();
  const cluster = await Cluster.startHealthy({
    folder: directory,
    nodes: 4,
    partition: "hash",
    shards,
    environmentOf: () => ({ environment: inheritedEnvironment() }),
    defer: (end) => scope.defer(end),
  });
  await new Operator(new Admin(cluster)).untilHealthy(shards);
  await fill({ hosts: cluster.hosts, bytes, valueBytes, random: seededRandom(seed) });
  const work = await measureWork(cluster, options);
  const lostNode = await measureLostNode(cluster, log);
  pauses.stop();
  log(`longest stall of the load generator: ${Math.round(pauses.longestMs)} ms`);
  return { work, lostNode };
}
