/**
 * How long the keys of expired leases remain: when many end together, and beside leases that wait for a dead
 * shard.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";

/** The target for every figure. */
export const cleanupMsMax = 3_000;
const giveUpMs = 60_000;
const pollMs = 50;
const ttlMsMin = 1_000;
const setUpInFlight = 64;
/**
 * Leases that never end during the run. They warm the nodes up, and show how long the others take to set up.
 */
const sampleLeases = 256;
const setUpMarginMs = 5_000;
/** When single leases end, after the others. */
const besideMs = 100;
const laterMs = 4_000;
/** For the failover of the shards that the killed node led. */
const failoverMs = 3_000;

export interface LeasesOptions {
  readonly leases: number;
  readonly blockedLeases: number;
  readonly log: (line: string) => void;
}

export interface Cleanup {
  readonly what: string;
  /** From the expiry until a linearizable read finds no key. */
  readonly ms: number;
}

/** Kills a node, so the cluster is of no use afterwards. */
export async function measureLeases(kvorum: RunningSystem, options: LeasesOptions): Promise<Cleanup[]> {
  const api = new LeaseApi(kvorum.hosts.map(urlOf));
  await api.attach("warm-up/", sampleLeases, Date.now() + 3_600_000);
  const startMs = Date.now();
  await api.attach("sample/", sampleLeases, startMs + 3_600_000);
  const perLeaseMs = (Date.now() - startMs) / sampleLeases;
  const endOf = (leases: number): number => Date.now() + setUpMarginMs + Math.ceil(2 * leases * perLeaseMs);
  const burst = await measureBurst(api, endOf(options.leases), options);
  return [...burst, ...(await measureBlocked(kvorum, endOf(options.blockedLeases) + failoverMs, options))];
}

async function measureBurst(
  api: LeaseApi,
  endMs: number,
  { leases, log }: LeasesOptions,
): Promise<Cleanup[]> {
  await api.attach("burst/", leases, endMs);
  await api.attach("leader/", 1, endMs + besideMs);
  log(`${formatNumber(leases)} leases end in ${formatNumber(leftMs(endMs) / 1000, 1)} s`);
  return Promise.all([
    api.timeCleanup(`all keys of ${formatNumber(leases)} leases that end together`, "burst/", endMs),
    api.timeCleanup(`the key of a lease that ends ${besideMs} ms after them`, "leader/", endMs + besideMs),
  ]);
}

async function measureBlocked(
  kvorum: RunningSystem,
  endMs: number,
  { blockedLeases, log }: LeasesOptions,
): Promise<Cleanup[]> {
  const admin = new Admin(kvorum);
  const created = await admin.send("POST", "/v1/admin/keyspaces", { name: "frail", shards: 1, replicas: 1 });
  if (created.status >= 300) throw new Error(`the keyspace was not created: ${created.body}`);
  const api = new LeaseApi(kvorum.hosts.map(urlOf));
  await api.attach("blocked/", blockedLeases, endMs, "frail");
  await api.attach("beside/", 1, endMs + besideMs);
  await api.attach("later/", 1, endMs + laterMs);
  const { leader } = (await admin.shards()).find(({ keyspace }) => keyspace === "frail") ?? {};
  const holder = (await admin.nodes()).find(({ name }) => name === leader);
  if (holder?.pid == null) throw new Error("the node of the keyspace is not known");
  process.kill(holder.pid, "SIGKILL");
  log(
    `killed ${holder.name}; its leases end in ${formatNumber((failoverMs + leftMs(endMs - failoverMs)) / 1000, 1)} s`,
  );
  const survivors = new LeaseApi(
    kvorum.hosts.filter(({ port }) => !holder.http.endsWith(`:${port}`)).map(urlOf),
  );
  const after = (ms: number): string =>
    `the key of a lease that ends ${formatNumber(ms)} ms after ${formatNumber(blockedLeases)} that wait for a dead shard`;
  const cleanups = await Promise.all([
    survivors.timeCleanup(after(besideMs), "beside/", endMs + besideMs),
    survivors.timeCleanup(after(laterMs), "later/", endMs + laterMs),
  ]);
  const backlog = await survivors.backlog();
  if (backlog < blockedLeases) throw new Error(`only ${backlog} of ${blockedLeases} leases were blocked`);
  return cleanups;
}

/** @throws Error if the time has passed */
function leftMs(untilMs: number): number {
  if (untilMs <= Date.now()) throw new Error("the machine is too slow to set the leases up before they end");
  return untilMs - Date.now();
}

/** Uses HTTP directly, because the client would renew its leases. Times are wall clock in ms since 1970. */
class LeaseApi {
  readonly #urls: readonly string[];
  #next = 0;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
  }

  /** Grants leases that end at `endMs`, or as much later as the grant takes, each with one key. */
  async attach(prefix: string, count: number, endMs: number, keyspace = "default"): Promise<void> {
    let next = 0;
    const work = async (): Promise<void> => {
      for (let at = next++; at < count; at = next++) {
        const ttl = `${ttlMsMin + leftMs(endMs - ttlMsMin)}ms`;
        const { id } = JSON.parse(await this.#send("POST", "/v1/leases", JSON.stringify({ ttl }))) as {
          id: string;
        };
        await this.#send("PUT", `/v1/ks/${keyspace}/kv/${prefix}${at}?lease=${id}`, "value");
      }
    };
    await Promise.all(Array.from({ length: setUpInFlight }, work));
  }

  async timeCleanup(what: string, prefix: string, endMs: number): Promise<Cleanup> {
    let key = await this.#lastKey(prefix);
    if (key === undefined) throw new Error(`${prefix} has no key before its leases end`);
    await delay(leftMs(endMs));
    // A scan reads every shard, and would take the CPU from the cleanup. It runs only after the key that it
    // found is gone.
    for (; key !== undefined; key = await this.#lastKey(prefix)) {
      while (await this.#exists(key)) {
        if (Date.now() > endMs + giveUpMs) throw new Error(`${what}: not deleted within ${giveUpMs} ms`);
        await delay(pollMs);
      }
    }
    return { what, ms: Date.now() - endMs };
  }

  /** The ended leases that the nodes still have to clean. */
  async backlog(): Promise<number> {
    const pages = await Promise.all(this.#urls.map(() => this.#send("GET", "/metrics")));
    const counts = pages.map((page) => /^kvorum_leases_cleanup_requests\S* (\d+)/m.exec(page)?.[1] ?? 0);
    return counts.reduce<number>((sum, count) => sum + Number(count), 0);
  }

  async #lastKey(prefix: string): Promise<string | undefined> {
    for (let from = ""; ; ) {
      const page = await this.#send("GET", `/v1/scan?prefix=${prefix}&limit=1&reverse=true${from}`);
      const { items, cursor } = JSON.parse(page) as { items: { key: string }[]; cursor: string | null };
      if (items.length > 0 || cursor === null) return items[0]?.key;
      from = `&cursor=${cursor}`;
    }
  }

  async #exists(key: string): Promise<boolean> {
    const { status } = await fetch(`${this.#nextUrl()}/v1/kv/${key}`, { method: "HEAD" });
    if (status !== 200 && status !== 404) throw new Error(`HEAD ${key}: ${status}`);
    return status === 200;
  }

  #nextUrl(): string | undefined {
    return this.#urls[this.#next++ % this.#urls.length];
  }

  /** Sends a request to the nodes in turn. */
  async #send(method: string, path: string, body?: string): Promise<string> {
    const url = this.#nextUrl();
    const headers = { "Content-Type": method === "POST" ? "application/json" : "text/plain" };
    const response = await fetch(
      `${url}${path}`,
      body === undefined ? { method } : { method, body, headers },
    );
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text;
  }
}

export function leasesReport(
  environment: Environment,
  { version, shards }: { readonly version: string; readonly shards: number },
  cleanups: readonly Cleanup[],
): string {
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} with ${shards} shards on three nodes; one key per lease; one remaining key is read every ${pollMs} ms`,
  ];
  const table = markdownTable(
    [{ title: "keys", align: "left" }, { title: "gone after, s" }],
    cleanups.map(({ what, ms }) => [what, formatNumber(ms / 1000, 2)]),
  );
  return `${about.join("\n")}\n\n${table}`;
}
