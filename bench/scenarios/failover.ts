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
   * From the kill until every shard had acknowledged a write that was sent after it. The shards that the dead
   * node led are written first.
   */
  readonly gapMs: number;
  /** The median wait among the shards that the dead node led. */
  readonly medianShardMs: number;
  /** From the kill until the node was back and every shard had all its replicas again, under load. */
  readonly recoveryMs: number;
}

export interface FailoverResult extends Audit {
  readonly kills: readonly Kill[];
  /**
   * The time that the same writes to all shards take without a kill. It is the probe's own share of a gap.
   */
  readonly probeMs: number;
}

/** With the pauses, at most 800 requests per second, which does not overload the cluster. */
const clients = 16;
const pauseMs = 20;
/** Longer than the server's own request timeout. */
const timeoutMs = 6000;
/** The wait before each kill, during which leaders are rebalanced. */
const calmMs = 3000;
/** Beyond this many shards, a connection writes to several shards in turn. */
const probeConnectionsMax = 1000;
/** The wait after the connections are opened, during which the servers accept them. */
const acceptMs = 1000;
const gapLimitMs = 60_000;
const probeRetryMs = 10;
/**
 * The interval between the writes to the other shards, because a thousand simultaneous writes would be a
 * load spike.
 */
const othersEveryMs = 0.25;

/** Repeatedly kills the node that leads the most shards, under load, and waits for it to return. */
export async function measureFailover(kvorum: Kvorum, options: FailoverOptions): Promise<FailoverResult> {
  const { kills, shards, log } = options;
  const admin = new Admin(kvorum);
  log("finding a key for every shard");
  const probes = await findProbeKeys(admin);
  const load = new Workload({ pattern: "readAfterWrite", servers: () => kvorum.clients, clients, pauseMs });
  load.start();
  const results: Kill[] = [];
  let probeMs: number;
  try {
    await untilHealthy(kvorum, admin, shards);
    const waits = await probeAll(kvorum.hosts.slice(1), probes, new Set(probes.keys()), () => {});
    probeMs = Math.max(...waits.map(({ ms }) => ms));
    log(`without a kill, a write to every shard takes ${Math.round(probeMs)} ms`);
    for (let number = 1; number <= kills; number++) {
      await delay(calmMs);
      const kill = await killOnce(kvorum, admin, probes);
      results.push(kill);
      log(`kill ${number}/${kills}: ${describe(kill)}`);
    }
  } finally {
    await load.stop();
  }
  return { kills: results, probeMs, ...(await load.audit(log)) };
}

/** One kill, under a load of its own. @throws Error if a write was lost or a read was stale */
export async function killUnderLoad(kvorum: Kvorum, log: FailoverOptions["log"]): Promise<Kill> {
  const admin = new Admin(kvorum);
  const probes = await findProbeKeys(admin);
  const load = new Workload({ pattern: "readAfterWrite", servers: () => kvorum.clients, clients, pauseMs });
  load.start();
  const kill = await killOnce(kvorum, admin, probes).finally(() => load.stop());
  const { lost, staleReads } = await load.audit(log);
  if (lost + staleReads > 0) throw new Error(`${lost} writes were lost, and ${staleReads} reads were stale`);
  return kill;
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
  const survivors = kvorum.hosts.filter(({ port }) => !victim.http.endsWith(`:${port}`));
  const led = new Set(shards.filter(({ leader }) => leader === victim.name).map(({ id }) => id));
  let startedMs = 0;
  const gaps = await probeAll(survivors, probes, led, () => {
    startedMs = performance.now();
    process.kill(own.pid, "SIGKILL");
  });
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

interface Gap {
  readonly shard: number;
  readonly ms: number;
}

/** Calls `start`, and then writes to every shard, beginning with those in `led`. */
async function probeAll(
  hosts: readonly HostPort[],
  probes: ReadonlyMap<number, string>,
  led: ReadonlySet<number>,
  start: () => void,
): Promise<readonly Gap[]> {
  const queue = [...probes].toSorted(([a], [b]) => Number(led.has(b)) - Number(led.has(a)));
  const callers = await openCallers(hosts, Math.min(queue.length, probeConnectionsMax));
  const startedMs = performance.now();
  start();
  const gaps: Gap[] = [];
  let next = callers.length;
  await Promise.all(
    callers.map(async (caller, at) => {
      if (at >= led.size) await delay((at - led.size + 1) * othersEveryMs);
      for (let probe = queue[at]; probe !== undefined; probe = queue[next++]) {
        const [shard, key] = probe;
        gaps.push({ shard, ms: await gapOf(caller, key, startedMs) });
      }
    }),
  );
  for (const caller of callers) caller.close();
  return gaps;
}

/** Connects before the kill, so that the gap excludes connection time. */
async function openCallers(survivors: readonly HostPort[], count: number): Promise<readonly Caller[]> {
  const callers = Array.from({ length: count }, (_, at) => new Caller(survivors, at, timeoutMs));
  await Promise.all(callers.map((caller) => caller.open()));
  await delay(acceptMs);
  return callers;
}

/** Retries a write until it succeeds, as a client would. @returns the time since the kill */
async function gapOf(caller: Caller, key: string, startedMs: number): Promise<number> {
  for (;;) {
    const reply = await caller.call("PUT", `/v1/kv/${key}`, "probe");
    const ms = performance.now() - startedMs;
    if (reply.kind === "answer" && reply.status === 200) return ms;
    if (ms > gapLimitMs)
      throw new Error(`no write of ${key} succeeded within ${gapLimitMs} ms after the kill`);
    await delay(probeRetryMs);
  }
}
