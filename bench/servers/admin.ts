/** A client of the admin API. `kvorum demo` ships it, so it must not import `#test/support`. @module */
import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { type ApiType, slotAt, slotOf } from "#proto";
import { plural } from "#runtime";
import { type RunningSystem, urlOf } from "./served.ts";

const attemptsMax = 10;
const recoveryLimitMs = 180_000;

export interface AdminResponse {
  readonly status: number;
  readonly body: string;
}

export type NodeRow = ApiType<"Node">;
export type ShardRow = ApiType<"Shard">;

/** The target cluster. Its hosts may change. */
export type AdminTarget = Pick<RunningSystem, "hosts" | "assertAlive">;

/** Calls the admin API through any node that responds. */
export class Admin {
  readonly #kvorum: AdminTarget;
  #next = 0;

  constructor(kvorum: AdminTarget) {
    this.#kvorum = kvorum;
  }

  nodes(): Promise<readonly NodeRow[]> {
    return this.#list("/v1/admin/nodes");
  }

  shards(): Promise<readonly ShardRow[]> {
    return this.#list("/v1/admin/shards");
  }

  /** @throws Error if no node responds with success */
  async get<T>(path: string): Promise<T> {
    return (await this.#get(path)) as T;
  }

  /** Tries the nodes in turn until one responds. An idempotency key makes the retries safe. */
  async send(method: "POST" | "PATCH", path: string, body?: unknown): Promise<AdminResponse> {
    const key = { "Idempotency-Key": randomUUID() };
    const json = { headers: { ...key, "Content-Type": "application/json" }, body: JSON.stringify(body) };
    for (let attempt = 1; ; attempt++) {
      const { hosts } = this.#kvorum;
      const host = hosts[this.#next++ % hosts.length];
      if (host === undefined) throw new Error("the cluster has no hosts");
      const init = { method, signal: AbortSignal.timeout(10_000) };
      try {
        const sent = body === undefined ? { ...init, headers: key } : { ...init, ...json };
        const response = await fetch(`${urlOf(host)}${path}`, sent);
        const result = { status: response.status, body: await response.text() };
        if (response.status < 500 || attempt === attemptsMax) return result;
      } catch (error) {
        this.#kvorum.assertAlive();
        if (attempt === attemptsMax) throw error;
      }
    }
  }

  async #list<T>(path: string): Promise<readonly T[]> {
    const items: T[] = [];
    let cursor: string | null = null;
    do {
      const query: string = cursor === null ? "" : `?cursor=${encodeURIComponent(cursor)}`;
      const page = (await this.#get(`${path}${query}`)) as { items: T[]; cursor: string | null };
      items.push(...page.items);
      cursor = page.cursor;
    } while (cursor !== null);
    return items;
  }

  /** @throws Error if no node responds with success */
  async #get(path: string): Promise<unknown> {
    let last = "";
    for (const host of this.#kvorum.hosts) {
      try {
        const response = await fetch(`${urlOf(host)}${path}`, { signal: AbortSignal.timeout(5000) });
        const text = await response.text();
        if (response.ok) return JSON.parse(text);
        last = `${response.status} ${text}`;
      } catch (error) {
        last = error instanceof Error ? error.message : String(error);
      }
    }
    this.#kvorum.assertAlive();
    throw new Error(`GET ${path}: ${last}`);
  }
}

const noSplits = { split_bytes: 2 ** 40, split_qps: 10_000_000 };

export function disableSplits(kvorum: AdminTarget): Promise<void> {
  return changeSettings(kvorum, noSplits);
}

/** Disables splits and rebalancing, which would distort the results at some sizes only. */
export function disableReshaping(kvorum: AdminTarget): Promise<void> {
  return changeSettings(kvorum, { ...noSplits, rebalance_enabled: false });
}

async function changeSettings(kvorum: AdminTarget, settings: object): Promise<void> {
  const { status, body } = await new Admin(kvorum).send("PATCH", "/v1/admin/config", settings);
  if (status !== 200) throw new Error(`the settings were rejected: ${status} ${body}`);
}

/** A sentence on what automatic splits have made of the default keyspace's one shard. */
export async function describeSplits(kvorum: AdminTarget): Promise<string> {
  const shards = (await new Admin(kvorum).shards()).filter(({ keyspace }) => keyspace === "default");
  const leaders = new Set(shards.map(({ leader }) => leader)).size;
  return `The range keyspace ends with ${plural(shards.length, "shard")}, led by ${plural(leaders, "node")}.`;
}

/** Returns the node that leads the most shards. @throws Error if there are no nodes */
export function busiestLeader<Node extends Pick<NodeRow, "name">>(
  nodes: readonly Node[],
  shards: readonly Pick<ShardRow, "leader">[],
): Node {
  const count = (node: Node): number => shards.filter(({ leader }) => leader === node.name).length;
  const [most] = nodes.toSorted((a, b) => count(b) - count(a));
  if (most === undefined) throw new Error("the cluster lists no nodes");
  return most;
}

/** @returns one key for each shard of the default keyspace, by shard id */
export async function findProbeKeys(admin: Admin): Promise<ReadonlyMap<number, string>> {
  const keyspaces = await admin.get<{ items: ApiType<"Keyspace">[] }>("/v1/admin/keyspaces");
  const slots = keyspaces.items.find(({ name }) => name === "default")?.slots;
  if (slots === undefined) throw new Error("the default keyspace must be partitioned by hash");
  const shards = (await admin.shards()).filter(({ keyspace }) => keyspace === "default");
  const byFirstSlot = new Map(shards.map(({ id, start }) => [slotAt(Buffer.from(start, "hex")), id]));
  const found = new Map<number, string>();
  for (let number = 0; found.size < byFirstSlot.size; number++) {
    const key = `probe/${number}`;
    let slot = slotOf(Buffer.from(key), slots);
    while (slot > 0 && !byFirstSlot.has(slot)) slot -= 1;
    const shard = byFirstSlot.get(slot);
    if (shard !== undefined) found.set(shard, key);
  }
  return found;
}

export async function untilHealthy(kvorum: AdminTarget, admin: Admin, shards: number): Promise<void> {
  const giveUpMs = performance.now() + recoveryLimitMs;
  while (!(await isHealthy(admin, shards))) {
    kvorum.assertAlive();
    if (performance.now() > giveUpMs)
      throw new Error(`the cluster did not recover within ${recoveryLimitMs} ms`);
    await delay(250);
  }
}

/** Uses the summary, because listing thousands of shards would slow the recovery that is being timed. */
async function isHealthy(admin: Admin, count: number): Promise<boolean> {
  const { nodes, shards } = await admin.get<ApiType<"Cluster">>("/v1/admin/cluster");
  const isUp = nodes.up >= 3 && nodes.suspect + nodes.down === 0;
  return isUp && shards.total >= count && shards.healthy === shards.total;
}
