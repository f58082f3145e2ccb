/** Failover time after a node is killed. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Audit, Workload } from "#test/support";
import { Caller } from "../load/caller.ts";
import type { HostPort } from "../load/requests.ts";
import { type CoreUse, meterCores } from "../report/cores.ts";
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
  /** From the kill until each probed shard had acknowledged a write that was sent after it. */
  readonly gapMs: number;
  /** The time of the same writes just before, without a kill. It is the probe's own share of the gap. */
  readonly probeMs: number;
  /** From the kill until the node was back and every shard had all its replicas again, under load. */
  readonly recoveryMs: number;
}

export interface FailoverResult extends Audit {
  readonly kills: readonly Kill[];
  /** During the wait before each kill. */
  readonly cores: readonly CoreUse[];
}

/** With the pauses, at most 64 requests per second, which leaves the cores free. */
const clients = 16;
const pauseMs = 250;
/** Longer than the server's own request timeout. */
const timeoutMs = 6000;
/** The wait before the first kill, during which the load warms the request path. */
const warmUpMs = 10_000;
/** The wait before each kill, during which leaders are rebalanced. */
const calmMs = 5000;
/** A write to each of hundreds of idle shards would itself take longer than the failover. */
const probedShardsMax = 16;
/** The wait after the connections are opened, during which the servers accept them. */
const acceptMs = 1000;
const gapLimitMs = 60_000;
const probeRetryMs = 10;

/** Repeatedly kills the node that leads the most shards, under load, and waits for it to return. */
export async function measureFailover(kvorum: Kvorum, options: FailoverOptions): Promise<FailoverResult> {
  const { kills, shards, log } = options;
  const admin = new Admin(kvorum);
  log("finding a key for every shard");
  const probes = await findProbeKeys(admin);
  const load = new Workload({ pattern: "readAfterWrite", servers: () => kvorum.clients, clients, pauseMs });
  load.start();
  const results: Kill[] = [];
  const cores: CoreUse[] = [];
  try {
    await untilHealthy(kvorum, admin, shards);
    await delay(warmUpMs);
    for (let number = 1; number <= kills; number++) {
      // A node that is killed again and again would otherwise wait minutes for its leaders (R140).
      if (number > 1) await admin.send("POST", "/v1/admin/rebalance");
      const coresSince = meterCores();
      await delay(calmMs);
      cores.push(coresSince());
      const kill = await killOnce(kvorum, admin, probes);
      results.push(kill);
      log(`kill ${number}/${kills}: ${describe(kill)}`);
    }
  } finally {
    await load.stop();
  }
  return { kills: results, cores, ...(await load.audit(log)) };
}

/** @param probes - a key for each shard */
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
  const led = shards.filter(({ leader }) => leader === victim.name).flatMap(({ id }) => probes.get(id) ?? []);
  const keys = evenSample(led, probedShardsMax);
  const probeMs = await probe(survivors, keys, () => {});
  let killedMs = 0;
  const gapMs = await probe(survivors, keys, () => {
    killedMs = performance.now();
    process.kill(own.pid, "SIGKILL");
  });
  await untilHealthy(kvorum, admin, probes.size);
  return { led: led.length, gapMs, probeMs, recoveryMs: performance.now() - killedMs };
}

/** At most `count` items, at equal distances. */
function evenSample<T>(items: readonly T[], count: number): readonly T[] {
  const step = Math.ceil(items.length / count);
  return items.filter((_, at) => at % step === 0);
}

function describe({ led, gapMs, probeMs, recoveryMs }: Kill): string {
  const [gap, own, whole] = [gapMs, probeMs, recoveryMs].map(Math.round);
  return `led ${led}, gap ${gap} ms (${own} ms without a kill), recovered after ${whole} ms`;
}

/**
 * Opens a connection for each key, calls `start`, and writes all keys at once.
 * @returns the time from `start` until the last write has succeeded
 */
async function probe(
  hosts: readonly HostPort[],
  keys: readonly string[],
  start: () => void,
): Promise<number> {
  const writers = keys.map((key, at) => ({ key, caller: new Caller(hosts, at, timeoutMs) }));
  await Promise.all(writers.map(({ caller }) => caller.open()));
  await delay(acceptMs);
  const startedMs = performance.now();
  start();
  const gapsMs = await Promise.all(writers.map(({ key, caller }) => gapOf(caller, key, startedMs)));
  for (const { caller } of writers) caller.close();
  return Math.max(...gapsMs);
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
