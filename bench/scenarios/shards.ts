/** The cost of many shards: time to ready, memory, idle CPU and failover. @module */
import { setTimeout as delay } from "node:timers/promises";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs, processTree, residentBytes } from "../servers/proc.ts";
import { type Bursts, measureBursts } from "./burst.ts";
import { type FailoverResult, measureFailover } from "./failover.ts";

export interface ShardsOptions {
  readonly shards: number;
  readonly kills: number;
  readonly idleMs: number;
  readonly log: (line: string) => void;
}

export interface ShardsResult {
  readonly shards: number;
  readonly readyMs: number;
  /** The resident memory of the node that uses the most. */
  readonly nodeResidentBytes: number;
  readonly natsResidentBytes: number;
  /** Mean over the nodes, in percent of one core. */
  readonly nodeIdlePercent: number;
  readonly natsIdlePercent: number;
  readonly bursts: Bursts;
  /** Undefined for a cluster that is too large for it. */
  readonly failover: FailoverResult | undefined;
}

/** The delay before the idle measurement, during which groups quiesce and caches and the JIT settle. */
const settleMs = 10_000;
/** Beyond this, each recovery would take minutes. */
const failoverShardsMax = 2_000;

export async function measureShards(kvorum: Kvorum, options: ShardsOptions): Promise<ShardsResult> {
  const { shards, kills, idleMs, log } = options;
  log(`ready after ${Math.round(kvorum.readyMs)} ms; idle for ${(settleMs + idleMs) / 1000} s`);
  await delay(settleMs);
  const idle = await measureIdle(kvorum, idleMs);
  log(
    `a node: ${Math.round(idle.nodeResidentBytes / 2 ** 20)} MiB, ${idle.nodeIdlePercent.toFixed(1)} % of a core; ` +
      `nats-server: ${Math.round(idle.natsResidentBytes / 2 ** 20)} MiB, ${idle.natsIdlePercent.toFixed(1)} %`,
  );
  const bursts = await measureBursts(kvorum, log);
  const failover =
    shards > failoverShardsMax ? undefined : await measureFailover(kvorum, { kills, shards, log });
  return { shards, readyMs: kvorum.readyMs, ...idle, bursts, failover };
}

type Idle = Pick<
  ShardsResult,
  "nodeResidentBytes" | "natsResidentBytes" | "nodeIdlePercent" | "natsIdlePercent"
>;

async function measureIdle(kvorum: Kvorum, idleMs: number): Promise<Idle> {
  const tree = processTree(kvorum.supervisor);
  const nats = tree.filter(({ name }) => name === "nats-server").map(({ pid }) => pid);
  const nodes = (await new Admin(kvorum).nodes()).flatMap(({ pid }) => pid ?? []);
  const percent = async (pids: readonly number[]): Promise<number> => {
    const before = cpuUs(pids);
    const startedMs = performance.now();
    await delay(idleMs);
    return (cpuUs(pids) - before) / (performance.now() - startedMs) / 10;
  };
  const [nodesPercent, natsIdlePercent] = await Promise.all([percent(nodes), percent(nats)]);
  return {
    nodeResidentBytes: Math.max(...nodes.map(residentBytes)),
    natsResidentBytes: Math.max(...nats.map(residentBytes)),
    nodeIdlePercent: nodesPercent / nodes.length,
    natsIdlePercent,
  };
}
