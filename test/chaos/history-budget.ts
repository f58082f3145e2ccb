/**
 * Runs three nodes with the settings of `npm start`, each on a file system of 1 GiB. An application writes
 * three times that size without an operator, and no call may fail (R119). The disks are then filled with live
 * data, on which renewals must stop no node, and a purge must bring the writes back (R36).
 * @module
 */
import { randomBytes } from "node:crypto";
import { statfsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Kvorum } from "#client";
import { ApplicationLoad } from "#sim";
import { Cluster } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { runDrill, say } from "./drill.ts";
import { makeVolumes, type Volume } from "./environments/volume.ts";

const mebibyte = 2 ** 20;
const names = ["n1", "n2", "n3"];
const { values } = parseArgs({ options: { mib: { type: "string", default: "3072" } } });
const writtenBytes = Number(values.mib) * mebibyte;
if (!(writtenBytes > 0)) throw new Error("--mib must be a positive number");
/** The highest rate of the load. A disk would last for less than three minutes without a budget. */
const bytesPerSecond = 6 * mebibyte;
const application = { seed: 1, valueBytes: 200_000, users: 50, sessionTtlMs: 60_000 };
const concurrentRounds = 4;
const settingKeys = 1_000;
const large = { bytes: 300_000, renewedKeys: 50, renewals: 3_000 };

class SmallDisks {
  readonly #cluster: Cluster;
  readonly #volumes: readonly Volume[];
  readonly #kv: Kvorum;
  readonly #violations: string[] = [];

  constructor(cluster: Cluster, volumes: readonly Volume[]) {
    this.#cluster = cluster;
    this.#volumes = volumes;
    this.#kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url) });
  }

  /** @returns the violations */
  async run(): Promise<readonly string[]> {
    await this.#kv.admin.createKeyspace({ name: "settings" });
    const settings = this.#kv.keyspace("settings");
    await settings.putMany(Array.from({ length: settingKeys }, (_, i) => [`flags/${i}`, `${i}`] as const));
    // The mistake precedes the load, so that its history is the oldest in the cluster.
    await settings.deleteRange({ prefix: "flags/" }, { action: "mistake" });
    await this.#runApplication();
    say((await this.#kvorum("keyspaces")).out);
    await settings.undo({ prefix: "flags/" }, { action: "mistake" });
    const restored = await settings.count({ prefix: "flags/" });
    this.#expect(restored === settingKeys, `the undo restored ${restored} of ${settingKeys} keys`);
    await this.#fill();
    await this.#renew();
    await this.#free();
    return this.#violations;
  }

  async #runApplication(): Promise<void> {
    const load = new ApplicationLoad(this.#kv, application);
    const stop = new AbortController();
    const worker = load.work(stop.signal);
    const startMs = performance.now();
    let leastFreeBytes = Number.POSITIVE_INFINITY;
    let reportedBytes = 0;
    while (load.writtenBytes < writtenBytes && load.failedCalls === 0) {
      await Promise.all(Array.from({ length: concurrentRounds }, () => load.round()));
      leastFreeBytes = Math.min(leastFreeBytes, this.#freeBytes);
      await sleep(Math.max(0, startMs + (1_000 * load.writtenBytes) / bytesPerSecond - performance.now()));
      if (load.writtenBytes - reportedBytes < writtenBytes / 24) continue;
      reportedBytes = load.writtenBytes;
      say(`${mib(reportedBytes)} written; ${await this.#describe()}`);
    }
    stop.abort();
    await worker;
    say(`${mib(load.writtenBytes)} written; a disk had at least ${mib(leastFreeBytes)} free`);
    this.#expect(load.failedCalls === 0, `${load.failedCalls} calls failed: ${load.firstErrors.join("; ")}`);
  }

  /** Writes live data until the disks reject it, and history has nothing more to give. */
  async #fill(): Promise<void> {
    for (let key = 0, rejections = 0; rejections < 10;) {
      const isStored = await this.#isAccepted("PUT", `logs/${key}?ttl=1h`);
      key += Number(isStored);
      rejections = isStored ? 0 : rejections + 1;
      await sleep(isStored ? (1_000 * large.bytes) / bytesPerSecond : 5_000);
    }
    say(`the disks reject puts; ${await this.#describe()}`);
  }

  async #renew(): Promise<void> {
    let accepted = 0;
    for (let renewal = 0; renewal < large.renewals; renewal++)
      accepted += Number(
        await this.#isAccepted("POST", `logs/${renewal % large.renewedKeys}?touch=true&ttl=1h`),
      );
    say(`${accepted} of ${large.renewals} renewals were accepted; ${await this.#describe()}`);
    this.#cluster.assertAlive();
  }

  async #free(): Promise<void> {
    const command = ["del", "--prefix", "logs/", "--yes"];
    const plain = await this.#kvorum(...command);
    this.#expect(
      plain.code !== 0 && plain.err.includes("--purge"),
      `a delete did not name the purge: ${plain.err}`,
    );
    const purged = await this.#kvorum(...command, "--purge");
    this.#expect(purged.code === 0, `the purge failed: ${purged.err}`);
    say(purged.out.trimEnd());
    await until("writes return", () => this.#isAccepted("PUT", "after"));
    say(`writes have returned; ${await this.#describe()}`);
  }

  /**
   * Sends a write without the client's retries.
   * @throws Error for any failure but that of a full disk
   */
  async #isAccepted(method: "PUT" | "POST", target: string): Promise<boolean> {
    const options = method === "PUT" ? { body: randomBytes(large.bytes) } : {};
    const { status, body } = await this.#cluster
      .member("n1")
      .client.call(method, `/v1/kv/${target}`, options);
    if (status !== 200 && status !== 507) throw new Error(`${method} ${target}: ${body}`);
    return status === 200;
  }

  get #freeBytes(): number {
    const disks = this.#volumes.map(({ directory }) => statfsSync(directory));
    return Math.min(...disks.map(({ bavail, bsize }) => bavail * bsize));
  }

  async #describe(): Promise<string> {
    const node = await this.#kv.admin.getNode("n1");
    const history = `${mib(node.history_bytes)} of ${mib(node.history_budget_bytes)}`;
    const shards = (await this.#cluster.shards()).length;
    return `${mib(this.#freeBytes)} free, ${mib(node.bytes)} stored, history ${history}, ${shards} shards`;
  }

  #kvorum(...args: readonly string[]): ReturnType<typeof kvorum> {
    return kvorum([...args, "--url", this.#cluster.member("n1").client.url], this.#cluster.folder);
  }

  #expect(holds: boolean, violation: string): void {
    if (!holds) this.#violations.push(violation);
  }
}

function mib(bytes: number | null | undefined): string {
  return `${Math.round((bytes ?? Number.NaN) / mebibyte)} MiB`;
}

await runDrill("history-budget", async (scope: Scope) => {
  const folder = scope.folder();
  const defer = scope.defer.bind(scope);
  const volumes = await makeVolumes({ folder, names, defer });
  const cluster = await Cluster.startHealthy({
    folder,
    shards: 1,
    commonFlags: ["--bootstrap-expect", "3"],
    defer,
  });
  return new SmallDisks(cluster, [...volumes.values()]).run();
});
