/** Failover time after a node is killed. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Audit, Workload } from "#test/support";
import { Caller } from "../load/caller.ts";
import type { HostPort } from "../load/requests.ts";
import { median } from "../report/statistics.ts";
import { Admin, busiestLeader, findProbeKeys, untilHealthy } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { processTree } from "../servers/proc.ts";

export interface FailoverOptions {
  readonly kills: number;
  readonly shards: number;
  readonly log: (line: string) => void;
}

export interface Kill {
  /** Shards that the dead node led. */
  readonly led: number;
  /**
   * The longest wait for a write, over all shards. Each shard that the dead node led gets one write at the moment of
   * the kill, and every other shard gets one soon after.
   */
  readonly gapMs: number;
  /** The median wait among the shards that the dead node led. */
  readonly medianShardMs: number;
  /** From the kill until the node was back and every shard had all its replicas again, under load. */
  readonly recoveryMs: number;
}

export interface FailoverResult extends Audit {
  readonly kills: readonly Kill[];
}

/** With the pauses, at most 800 requests per second, which does not overload the cluster. */
const clients = 16;
const pauseMs = 20;
/** Longer than the server's own request timeout. */
const timeoutMs = 6000;
/** The wait before each kill, during which leaders are rebalanced. */
const calmMs = 3000;
const gapLimitMs = 60_000;
const probeRetryMs = 10;
/** Writes to the other shards are spread over this time, because a thousand simultaneous writes would be a load spike. */
const othersSpreadMs = 250;

/** Repeatedly kills the node that leads the most shards, under load, and waits for it to return. */
export async function measureFailover(kvorum: Kvorum, options: FailoverOptions): Promise<FailoverResult> {
  const { kills, shards, log } = options;
  const admin = new Admin(kvorum);
  log("finding a key for every shard");
  const probes = await findProbeKeys(admin, shards);
  const load = new Workload({ pattern: "readAfterWrite", servers: () => kvorum.clients, clients, pauseMs });
  load.start();
  const results: Kill[] = [];
  try {
    await untilHealthy(kvorum, admin, shards);
    for (let number = 1; number <= kills; number++) {
      await delay(calmMs);
      const kill = await killOnce(kvorum, admin, probes);
      results.push(kill);
      log(`kill ${number}/${kills}: ${describe(kill)}`);
    }
  } finally {
    await load.stop();
  }
  return { kills: results, ...(await load.audit(log)) };
}

async function killOnce(kvorum: Kvorum, admin: Admin, probes: ReadonlyMap<number, string>): Promise<Kill> {
  const shards = await admin.shards();
  const nodes = await admin.nodes();
  const victim = busiestLeader(nodes, shards);
  // The process id comes from a response, so check that the process is ours before killing it.
  const own = processTree(kvorum.supervisor).find(({ pid }) => pid === victim.pid);
  if (own === undefined) {
    throw new Error(`process ${victim.pid} of ${victim.name} does not belong to the cluster`);
  }
  const survivors = kvorum.hosts.filter((_, at) => nodes[at]?.name !== victim.name);
  const led = new Set(shards.filter(({ leader }) => leader === victim.name).map(({ id }) => id));
  const callers = await openCallers(survivors, probes, led);
  const startedMs = performance.now();
  process.kill(own.pid, "SIGKILL");
  const gaps = await Promise.all(
    callers.map(async ({ shard, caller, key }, at) => {
      if (!led.has(shard)) await delay(((at - led.size + 1) / callers.length) * othersSpreadMs);
      return { shard, ms: await gapOf(caller, key) };
    }),
  );
  for (const { caller } of callers) caller.close();
  await untilHealthy(kvorum, admin, probes.size);
  const recoveryMs = performance.now() - startedMs;
  const ofLed = gaps.filter(({ shard }) => led.has(shard)).map(({ ms }) => ms);
  return {
    led: led.size,
    gapMs: Math.max(...gaps.map(({ ms }) => ms)),
    medianShardMs: median(ofLed),
    recoveryMs,
  };
}

function describe({ led, gapMs, medianShardMs, recoveryMs }: Kill): string {
  const [gap, middle, whole] = [gapMs, medianShardMs, recoveryMs].map(Math.round);
  return `led ${led}, gap ${gap} ms, median shard ${middle} ms, recovered after ${whole} ms`;
}

interface Probe {
  readonly shard: number;
  readonly key: string;
  readonly caller: Caller;
}

/** Connects before the kill, so that the gap excludes connection time. Shards that will lose their leader come first. */
async function openCallers(
  survivors: readonly HostPort[],
  probes: ReadonlyMap<number, string>,
  led: ReadonlySet<number>,
): Promise<readonly Probe[]> {
  const list = [...probes]
    .toSorted(([a], [b]) => Number(led.has(b)) - Number(led.has(a)))
    .map(([shard, key], at) => ({ shard, key, caller: new Caller(survivors, at, timeoutMs) }));
  await Promise.all(list.map(({ caller }) => caller.open()));
  return list;
}

/** Retries a write until it succeeds, as a client would. */
async function gapOf(caller: Caller, key: string): Promise<number> {
  const startedMs = performance.now();
  for (;;) {
    const reply = await caller.call("PUT", `/v1/kv/${key}`, "probe");
    const ms = performance.now() - startedMs;
    if (reply.kind === "answer" && reply.status === 200) return ms;
    if (ms > gapLimitMs)
      throw new Error(`no write of ${key} succeeded within ${gapLimitMs} ms after the kill`);
    await delay(probeRetryMs);
  }
}
