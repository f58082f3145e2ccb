/**
 * Grows the cluster of `npm start` from three nodes to nine and shrinks it to three again, with the commands
 * of the manual. Plain HTTP requests without retries and a bank run throughout, and none of them may fail.
 * @module
 */
import { randomBytes } from "node:crypto";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { isCaughtUp, nodesOf, shardsOf, underLoad } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { kvorum } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Bank } from "../support/workload/bank.ts";
import { Workload } from "../support/workload/workload.ts";
import { runDrill, say } from "./drill.ts";

const nodesMax = 9;
/** The nodes that remain. Two founders leave, so the placement group must move too. */
const keptNodes = ["n1", "n5", "n9"];
/** Each prefix has stored keys and a workload, so that the load reaches all parts of the keyspace. */
const prefixes = [..."acegikmoqsuw"];
const keysPerPrefix = 5_000;
const valueBytes = 1_000;

class Growth {
  readonly #folder: string;
  readonly #dev: Dev;
  readonly #first: HttpClient;
  readonly #violations: string[] = [];
  /** The nodes that receive requests, as a load balancer would list them. */
  #servers: readonly HttpClient[];

  constructor(folder: string, dev: Dev) {
    this.#folder = folder;
    this.#dev = dev;
    this.#first = dev.clients[0] as HttpClient;
    this.#servers = dev.clients.slice(0, 3);
  }

  /** @returns the violations */
  async run(): Promise<readonly string[]> {
    const kv = new Kvorum(this.#first.url);
    for (const prefix of prefixes) {
      const keys = Array.from({ length: keysPerPrefix }, (_, at) => `${prefix}/stored/${at}`);
      await kv.putMany(keys.map((key) => [key, randomBytes(valueBytes)] as const));
    }
    const servers = (): readonly HttpClient[] => this.#servers;
    const loads = prefixes.map((prefix) => new Workload({ servers, prefix, clients: 2, pauseMs: 60 }));
    const bank = new Bank(kv, seededRandom("growth"), { pauseMs: 1_000, snapshotEveryMs: 3_000 });
    await bank.start();
    for (const load of loads) load.start();
    try {
      await this.#grow();
      await this.#shrink();
    } finally {
      await Promise.all(loads.map((load) => load.stop()));
      this.#violations.push(...(await bank.finish()));
    }
    await this.#checkRequests(loads);
    const { committed, notApplied, unknown } = bank.counts;
    say(`${committed} transfers were committed`);
    if (notApplied + unknown > 0) this.#violations.push(`${notApplied + unknown} transfers failed`);
    for (const prefix of prefixes) {
      const keys = await kv.count({ prefix: `${prefix}/stored/` });
      if (keys !== keysPerPrefix) this.#violations.push(`${prefix} has ${keys} of ${keysPerPrefix} keys`);
    }
    return this.#violations;
  }

  async #grow(): Promise<void> {
    for (const client of this.#dev.clients.slice(this.#servers.length)) {
      await this.#kvorum("dev", "add", "--data", this.#dev.data);
      this.#servers = [...this.#servers, client];
    }
    await this.#admin("rebalance", "--split");
    await this.#checkReplicas();
  }

  async #shrink(): Promise<void> {
    for (const { name } of this.#dev.clients.filter((client) => !keptNodes.includes(client.name))) {
      this.#servers = this.#servers.filter((client) => client.name !== name);
      await this.#admin("nodes", "decommission", name);
      await this.#admin("nodes", "rm", name);
      await until(`${name} has exited`, () =>
        this.#dev.lines.some((line) => line.startsWith(`${name} is no`)),
      );
    }
    await this.#checkReplicas();
  }

  /** Checks that the cluster consists of the servers, and that each of them holds data. */
  async #checkReplicas(): Promise<void> {
    await until("all shards have caught up", async () => isCaughtUp(await shardsOf(this.#first), underLoad));
    const shards = await shardsOf(this.#first);
    const nodes = await nodesOf(this.#first);
    if (nodes.length !== this.#servers.length) this.#violations.push(`the cluster has ${nodes.length} nodes`);
    for (const { name } of nodes) {
      const held = shards.filter(({ replicas }) => replicas.some(({ node }) => node === name));
      const bytes = held.reduce((sum, shard) => sum + (shard.bytes ?? 0), 0);
      say(`${name} has ${held.length} of ${shards.length} shards, with ${Math.round(bytes / 1e6)} MB`);
      if (bytes === 0) this.#violations.push(`${name} is empty`);
    }
  }

  async #checkRequests(loads: readonly Workload[]): Promise<void> {
    for (const load of loads) {
      for (const [what, count] of Object.entries(load.failures()))
        this.#violations.push(`${count} requests failed: ${what}`);
      await load.recorder.readAll(this.#servers);
      this.#violations.push(...load.recorder.verdict());
    }
    const results = loads.flatMap((load) => load.results);
    const slowestMs = results.reduce((most, { ms }) => Math.max(most, ms), 0);
    say(`${results.length} requests; the slowest took ${Math.round(slowestMs)} ms`);
  }

  #admin(...args: readonly string[]): Promise<void> {
    return this.#kvorum(...args, "--url", this.#first.url);
  }

  async #kvorum(...args: readonly string[]): Promise<void> {
    const { code, out, err } = await kvorum(args, this.#folder);
    if (code !== 0) throw new Error(`kvorum ${args.join(" ")} exited with ${code}: ${out}${err}`);
    say(out.trimEnd().split("\n").at(-1) ?? "");
  }
}

await runDrill("growth", async (scope: Scope) => {
  const folder = scope.folder();
  const flags = ["--history", "off", "--no-restart", "--memory", "512MiB"];
  const dev = new Dev({ folder, ports: await devPorts(nodesMax), flags });
  scope.defer(() => dev.close());
  await dev.untilReady();
  return new Growth(folder, dev).run();
});
