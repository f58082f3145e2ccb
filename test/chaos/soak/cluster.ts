import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { Kvorum } from "#client";
import { findNatsServer } from "#transport";
import { Member } from "../../support/launcher/cluster.ts";
import { ManagedProcess } from "../../support/launcher/processes.ts";
import { kvorumMain } from "../../support/launcher/root.ts";
import { SlowDisk } from "../../support/launcher/slow-disk.ts";
import { type UntilOptions, until } from "../../support/wait.ts";
import type { Preload } from "../environments/preload.ts";
import { Deployment, hosts, type Ports } from "./deployment.ts";

export const patience: UntilOptions = { limitMs: 30 * 60_000, everyMs: 1_000 };
const portsPerHost = 3;
export const portCount: number = portsPerHost * hosts.length;

export interface SoakClusterOptions {
  /** Holds the created `Deployment`, and receives the data. */
  readonly folder: string;
  readonly logFolder: string;
  /** The first of `portCount` free ports. */
  readonly firstPort: number;
  readonly memoryMib: number;
  /** Shift the nodes' wall clocks. There is one for each host, under its number. */
  readonly preloads: ReadonlyMap<string, Preload>;
}

/** The processes of a deployment: a node and a nats-server for each host. */
export class SoakCluster {
  readonly deployment: Deployment;
  readonly disk: SlowDisk;
  readonly urls: readonly string[];
  /** A client with the admin token. */
  readonly operator: Kvorum;
  /** All nodes in the order of their ids, including the replaced ones. */
  readonly members: Member[] = [];
  readonly natsServers: ManagedProcess[] = [];
  readonly #options: SoakClusterOptions;
  readonly #nodes = new Map<number, Member>();
  #memoryMib: number;

  constructor(options: SoakClusterOptions) {
    this.#options = options;
    this.#memoryMib = options.memoryMib;
    this.deployment = new Deployment(options.folder);
    this.disk = new SlowDisk(join(options.folder, "slow-disk"));
    this.urls = hosts.map((host) => `https://127.0.0.1:${this.#portsOf(host).http}`);
    this.operator = new Kvorum({ urls: this.urls, token: this.deployment.token("admin"), timeout: "1m" });
  }

  async start(): Promise<void> {
    this.#install();
    this.natsServers.push(...hosts.map((host) => this.#startNats(host)));
    await Promise.all(this.natsServers.map((server) => server.untilLogged(/Server is ready/)));
    for (const host of hosts) this.#startNode(host);
    await this.untilHealthy();
  }

  /** Restarts all nodes at once, with another memory budget. */
  async restart(memoryMib: number): Promise<void> {
    this.assertAlive();
    this.#memoryMib = memoryMib;
    await Promise.all([...this.#nodes.values()].map((member) => member.terminate()));
    for (const [host, member] of [...this.#nodes]) this.#startNode(host, this.members.indexOf(member) + 1);
    await this.untilHealthy();
  }

  async stop(): Promise<void> {
    for (const { client } of this.members) client.close();
    await Promise.all([...this.members, ...this.natsServers].map((server) => server.kill()));
  }

  nodeOf(host: number): Member {
    const member = this.#nodes.get(host);
    if (member === undefined) throw new Error(`host ${host} has no node`);
    return member;
  }

  /** Kills the host's node, and starts a new one on an empty directory. */
  async replaceNode(host: number): Promise<void> {
    await this.nodeOf(host).kill();
    await this.deployment.replace(host, this.members.length + 1);
    this.#install();
    for (const server of this.natsServers) server.signal("SIGHUP");
    this.#startNode(host);
  }

  /** Steps the wall clock of the host's node. The host's nats-server keeps the right time. */
  setClockOffset(host: number, offsetMs: number): void {
    this.#preloadOf(host).set("wallOffsetMicros", offsetMs * 1_000);
  }

  /** @returns the value of each series, by its name and labels */
  async metricsOf({ name, client }: Member): Promise<Readonly<Record<string, number>>> {
    const headers = { authorization: `Bearer ${this.deployment.token("metrics")}` };
    const { status, body } = await client.call("GET", "/metrics", { headers, timeoutMs: 5_000 });
    if (status !== 200) throw new Error(`the metrics of ${name} have the status ${status}`);
    const series = [...body.toString().matchAll(/^(kvorum_\S+) (\S+)$/gm)];
    return Object.fromEntries(series.map(([, key, value]) => [key, Number(value)]));
  }

  /** @throws Error if a process has exited by itself */
  assertAlive(): void {
    for (const server of this.natsServers) server.assertAlive();
    for (const { unexpectedExit } of this.members)
      if (unexpectedExit !== undefined) throw new Error(unexpectedExit);
  }

  /** Waits for a condition. @throws Error without waiting further if a node exits by itself */
  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const hasCrashed = (): boolean => this.members.some(({ unexpectedExit }) => unexpectedExit !== undefined);
    await until(what, () => hasCrashed() || holds(), patience);
    this.assertAlive();
  }

  untilHealthy(): Promise<void> {
    return this.until("all nodes are ready, and the cluster can lose one", async () => {
      for (const { name, client } of this.#nodes.values()) {
        const { status, body } = await client.call("GET", "/readyz");
        if (status !== 200) throw new Error(`${name}: ${body}`);
      }
      const { shards, can_lose: canLose } = await this.operator.admin.getCluster();
      return shards.total > 0 && shards.healthy === shards.total && canLose.nodes === 1;
    });
  }

  #portsOf(host: number): Ports {
    const http = this.#options.firstPort + portsPerHost * (host - 1);
    return { http, nats: http + 1, route: http + 2 };
  }

  #preloadOf(host: number): Preload {
    const preload = this.#options.preloads.get(`${host}`);
    if (preload === undefined) throw new Error(`host ${host} has no preloaded library`);
    return preload;
  }

  #environmentOf(host: number): Readonly<Record<string, string>> {
    const disk = this.disk.environment;
    const clock = this.#preloadOf(host).place.environment ?? {};
    // Both libraries define the syncs, and the first definition is used.
    const libraries = `${disk["LD_PRELOAD"]}:${clock["LD_PRELOAD"]}`;
    return { ...this.deployment.environmentOf(host), ...disk, ...clock, LD_PRELOAD: libraries };
  }

  #install(): void {
    for (const host of hosts) this.deployment.install(host, (other) => this.#portsOf(other));
  }

  #startNats(host: number): ManagedProcess {
    const configuration = join(this.deployment.filesOf(host), "nats-server.conf");
    return new ManagedProcess({
      command: [findNatsServer() ?? "nats-server", "-c", configuration],
      // The deployment guide advises this for hosts with few cores.
      environment: { GOMAXPROCS: "1" },
      logPath: join(this.#options.logFolder, `nats-${host}.log`),
    });
  }

  #startNode(host: number, id = this.members.length + 1): void {
    const { logFolder } = this.#options;
    const name = `n${id}`;
    const configuration = join(this.deployment.filesOf(host), "kvorum.json");
    const member = new Member(
      name,
      this.#portsOf(host).http,
      join(logFolder, `${name}.log`),
      [process.execPath, kvorumMain, "node", "--config", configuration, "--memory", `${this.#memoryMib}MiB`],
      readFileSync(this.deployment.authorityPath),
      { environment: this.#environmentOf(host) },
    );
    this.members[id - 1] = member;
    this.#nodes.set(host, member);
    member.start();
  }
}
