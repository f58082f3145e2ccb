/** Scales a cluster that holds data from three nodes to five and back. @module */
import { type Audit, type Cluster, Workload } from "#test/support";
import { Admin, type ShardRow } from "../../servers/admin.ts";
import { Operator } from "./operator.ts";
import { Traffic } from "./traffic.ts";

export interface GrowthOptions {
  readonly shards: number;
  /** Bytes per shard, as counted by the writer. */
  readonly bytesOf: ReadonlyMap<number, number>;
  readonly limitBytesPerS: number;
  readonly log: (line: string) => void;
}

/** One change of the number of nodes. */
export interface Step {
  readonly from: number;
  readonly to: number;
  readonly seconds: number;
  /** The dry run's estimate. */
  readonly plannedSeconds: number;
  readonly moves: number;
  readonly movedBytes: number;
  /** The minimum that must move for a perfect balance. */
  readonly leastBytes: number;
  /** The highest snapshot rate of any node over one second. */
  readonly peakBytesPerS: number;
  /** (max − min) / mean over the remaining nodes. */
  readonly bytesSpread: number;
  readonly replicasSpread: number;
  readonly leadersSpread: number;
}

export interface GrowthResult extends Audit {
  readonly steps: readonly Step[];
}

/** A light load, because the moves are what is measured. */
const clients = 8;
const pauseMs = 50;

/** Starts from three nodes that hold the data. */
export async function measureGrowth(nodes: Cluster, options: GrowthOptions): Promise<GrowthResult> {
  const { log, limitBytesPerS, shards } = options;
  const operator = new Operator(new Admin(nodes));
  await operator.configure({ rebalance_enabled: false, move_bytes_per_s: limitBytesPerS });
  await operator.untilHealthy(shards);
  const servers = nodes.clients;
  const load = new Workload({
    pattern: "readAfterWrite",
    servers: () => servers,
    clients,
    pauseMs,
    prefix: "growth",
  });
  load.start();
  const steps: Step[] = [];
  try {
    const three = nodes.members.map(({ name }) => name);
    const five = [...three, (await nodes.add()).name, (await nodes.add()).name];
    steps.push(await grow(nodes, operator, five, options));
    log(describe(steps.at(-1)));
    steps.push(await shrink(nodes, operator, three, options));
    log(describe(steps.at(-1)));
  } finally {
    await load.stop();
  }
  return { steps, ...(await load.audit(log)) };
}

async function grow(
  nodes: Cluster,
  operator: Operator,
  names: readonly string[],
  options: GrowthOptions,
): Promise<Step> {
  await operator.until("the new nodes are up", async () => {
    const up = (await operator.nodes()).filter(({ liveness }) => liveness === "up");
    return up.length === names.length;
  });
  const plan = await operator.dryRun("rebalance");
  return await step(nodes, operator, names, plan.eta_ms, options, async () => {
    const id = await operator.begin("rebalance", { plan: plan.plan });
    await operator.configure({ rebalance_enabled: true });
    await operator.end(id);
  });
}

async function shrink(
  nodes: Cluster,
  operator: Operator,
  names: readonly string[],
  options: GrowthOptions,
): Promise<Step> {
  const leaving = nodes.members.map(({ name }) => name).filter((name) => !names.includes(name));
  const plans = await Promise.all(leaving.map((name) => operator.dryRun(`nodes/${name}/decommission`)));
  const plannedMs = Math.max(...plans.map(({ eta_ms }) => eta_ms));
  return await step(nodes, operator, names, plannedMs, options, async () => {
    // Both are decommissioned at once, so that neither receives the other's replicas.
    const ids = [];
    for (const name of leaving) ids.push(await operator.begin(`nodes/${name}/decommission`));
    await operator.configure({ rebalance_enabled: true });
    for (const id of ids) await operator.end(id);
  });
}

/** @param names - the nodes that hold all replicas afterwards */
async function step(
  nodes: Cluster,
  operator: Operator,
  names: readonly string[],
  plannedMs: number,
  { shards, bytesOf }: GrowthOptions,
  run: () => Promise<void>,
): Promise<Step> {
  const before = await operator.shards();
  const traffic = new Traffic(() => nodes.hosts);
  await traffic.start();
  const startedMs = performance.now();
  await run();
  await operator.untilHealthy(shards);
  const calmMs = await operator.untilIdle();
  const seconds = (performance.now() - startedMs - calmMs) / 1000;
  await traffic.stop();
  await operator.configure({ rebalance_enabled: false });
  const after = await operator.shards();
  return {
    from: holders(before).size,
    to: names.length,
    seconds,
    plannedSeconds: plannedMs / 1000,
    moves: countMoves(before, after),
    movedBytes: traffic.sentBytes,
    leastBytes: leastToMove(held(before, bytesOf), names),
    peakBytesPerS: traffic.peakBytesPerS,
    bytesSpread: spreadOver(names, held(after, bytesOf)),
    replicasSpread: spreadOver(names, held(after, undefined)),
    leadersSpread: spreadOver(names, led(after)),
  };
}

function holders(shards: readonly ShardRow[]): ReadonlySet<string> {
  return new Set(shards.flatMap(({ replicas }) => replicas.map(({ node }) => node)));
}

/** Bytes per node, or replicas per node if `bytesOf` is undefined. */
function held(
  shards: readonly ShardRow[],
  bytesOf: ReadonlyMap<number, number> | undefined,
): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  for (const { id, replicas } of shards) {
    const weight = bytesOf === undefined ? 1 : (bytesOf.get(id) ?? 0);
    for (const { node } of replicas) sums.set(node, (sums.get(node) ?? 0) + weight);
  }
  return sums;
}

function led(shards: readonly ShardRow[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { leader } of shards) if (leader != null) counts.set(leader, (counts.get(leader) ?? 0) + 1);
  return counts;
}

function countMoves(before: readonly ShardRow[], after: readonly ShardRow[]): number {
  const had = new Set(before.flatMap(({ id, replicas }) => replicas.map(({ node }) => `${id}/${node}`)));
  const has = after.flatMap(({ id, replicas }) => replicas.map(({ node }) => `${id}/${node}`));
  return has.filter((place) => !had.has(place)).length;
}

/** The bytes that nodes lack for an equal share. Any plan must move at least this much. */
export function leastToMove(held: ReadonlyMap<string, number>, names: readonly string[]): number {
  const total = [...held.values()].reduce((sum, bytes) => sum + bytes, 0);
  const share = total / names.length;
  return names.reduce((sum, name) => sum + Math.max(0, share - (held.get(name) ?? 0)), 0);
}

/** (max − min) / mean */
export function spreadOver(names: readonly string[], values: ReadonlyMap<string, number>): number {
  const all = names.map((name) => values.get(name) ?? 0);
  const mean = all.reduce((sum, value) => sum + value, 0) / all.length;
  return (Math.max(...all) - Math.min(...all)) / mean;
}

function describe(step: Step | undefined): string {
  if (step === undefined) return "";
  const mib = (bytes: number): string => `${Math.round(bytes / 2 ** 20)} MiB`;
  const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
  return `${step.from} to ${step.to} nodes: ${step.seconds.toFixed(1)} s (planned ${step.plannedSeconds.toFixed(1)} s), ${step.moves} moves, ${mib(step.movedBytes)} moved, minimum ${mib(step.leastBytes)}; peak ${mib(step.peakBytesPerS)}/s; spread of bytes ${percent(step.bytesSpread)}, replicas ${percent(step.replicasSpread)}, leaders ${percent(step.leadersSpread)}`;
}
