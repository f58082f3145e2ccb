import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import type { ApiType } from "#proto";
import type { Random } from "#runtime";
import type { HttpClient } from "../../support/client/http.ts";
import type { Cluster, Member } from "../../support/launcher/cluster.ts";
import { Commands } from "../../support/launcher/commands.ts";
import type { ManagedProcess } from "../../support/launcher/processes.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { until } from "../../support/wait.ts";
import { bankSum, isExpectedUnderFaults, snapshotSum } from "../../support/workload/bank.ts";
import { pause } from "../faults.ts";
import type { Run } from "../run.ts";
import { keyspaces } from "./keyspaces.ts";
import type { PastReads } from "./past-reads.ts";
import { differenceOf, readState, type State, sumOf } from "./states.ts";

const restoresChecked = 10;
const auditEveryMs = 500;

export const copyCounts = {
  backup: "kill -9 of backup --follow",
  follower: "kill -9 of restore --follow",
  node: "kill -9 of the standby's node",
  advanced: "snapshots of the standby after it had advanced",
} as const;

type Follower = "backup" | "follower";

/** The archive of the primary, and a standby of one node that follows it (R80, R81, R82). */
export class Copies {
  readonly #run: Run;
  readonly #source: HttpClient;
  readonly #node: Member;
  readonly #archive: string;
  readonly #commands: Readonly<Record<"primary" | "standby", Commands>>;
  readonly #followers = new Map<Follower, ManagedProcess>();

  constructor(run: Run, scope: Scope, primary: Cluster, standby: Cluster) {
    const commandsOf = ({ folder, clients }: Cluster): Commands =>
      new Commands(
        scope,
        folder,
        clients.map(({ url }) => url),
      );
    this.#run = run;
    this.#source = primary.member("n1").client;
    this.#node = standby.member("n1");
    this.#archive = join(primary.folder, "archive");
    this.#commands = { primary: commandsOf(primary), standby: commandsOf(standby) };
  }

  /** Resolves when the standby has loaded the archive. */
  async start(): Promise<void> {
    this.#follow("backup");
    await this.#commands.primary.untilArchived(this.#archive, Date.now() * 1_000);
    this.#follow("follower");
    await until("the standby follows", async () => (await this.#status()).state === "following");
  }

  /** Kills both followers and the standby's node now and then, and sums the standby, until the run ends. */
  async disturb(random: Random): Promise<void> {
    const run = this.#run;
    const meanMs = Math.min(30_000, run.durationMs / 3);
    const kv = new Kvorum(this.#node.client.url);
    const killing = (["backup", "follower"] as const).map((name) => {
      const own = random.fork(name);
      return run.repeat(own, meanMs, async () => {
        await this.#running(name).kill();
        run.count(copyCounts[name]);
        await pause(own, 0, 2_000);
        this.#follow(name);
      });
    });
    const restarting = run.repeat(random.fork("node"), Math.min(90_000, run.durationMs / 2), async () => {
      await this.#node.kill();
      run.count(copyCounts.node);
      this.#node.start();
      await this.#node.untilReady();
    });
    let reached: number | undefined;
    const auditing = run.repeat(random.fork("audit"), auditEveryMs, async () => {
      const sum = await snapshotSum(kv, keyspaces).catch((error: unknown) => {
        if (!isExpectedUnderFaults(error)) throw error;
      });
      if (sum === undefined) return;
      const problem = sum === bankSum ? undefined : `the sum is ${sum}`;
      run.check("snapshots of the standby with the whole sum", "a snapshot of the standby", problem);
      const micros = (await this.#status().catch(() => undefined))?.position?.time;
      if (micros === undefined) return;
      if (reached !== undefined && micros > reached) run.count(copyCounts.advanced);
      if (reached !== undefined && micros < reached)
        run.violations.push(`the standby went back from ${reached} to ${micros}`);
      reached = micros;
    });
    await Promise.all([...killing, restarting, auditing]);
  }

  /** Switches to the standby as the guide describes. It must then have every key of the primary. */
  async promote(): Promise<void> {
    const { primary, standby } = this.#commands;
    const [backup, follower] = [this.#running("backup"), this.#running("follower")];
    const entered = await primary.json<{ until: number }>("standby", "enter", "--yes");
    const reached = async (): Promise<boolean> =>
      !backup.running || !follower.running || ((await this.#status()).position?.time ?? 0) >= entered.until;
    // `kvorum promote --until` would wait without a limit.
    await until("the standby has drained the archive", reached, { limitMs: 120_000, everyMs: 250 });
    backup.assertAlive();
    follower.assertAlive();
    await standby.json("promote", "--until", `${entered.until}`, "--yes");
    const [expected, found] = await Promise.all(
      [this.#source, this.#node.client].map((client) => readState(client, keyspaces)),
    );
    this.#compare("promoted standbys", "the promoted standby", expected, found);
    const exit = await Promise.race([follower.exited, delay(60_000, undefined, { ref: false })]);
    if (exit?.code !== 0) throw new Error(`restore --follow did not exit with 0: ${follower.logTail}`);
    await backup.stop();
  }

  /** Restores random times into the promoted standby: in turn over its data, and into new keyspaces. */
  async restore(past: PastReads): Promise<void> {
    const { standby } = this.#commands;
    const ranges = await standby.untilArchived(this.#archive, 0);
    const [range] = ranges;
    if (range === undefined || ranges.length > 1)
      throw new Error(`the archive has a gap; it restores ${JSON.stringify(ranges)}`);
    for (let number = 1; number <= restoresChecked; number++) {
      const at = await past.drawTime(range.from, range.to);
      const restore = ["restore", this.#archive, "--at", `${at}`];
      const suffix = number % 3 === 0 ? `-${number}` : "";
      if (suffix === "") await standby.json(...restore, "--overwrite", "--yes");
      else
        for (const name of keyspaces)
          await standby.json(...restore, "--keyspace", name, "--into", name + suffix);
      const expected = await readState(this.#source, keyspaces, { at });
      const found = await readState(this.#node.client, keyspaces, { suffix });
      this.#compare("restores", `the restore of ${at}`, expected, found);
    }
  }

  #compare(kind: string, subject: string, expected: State = new Map(), found: State = new Map()): void {
    const sum = sumOf(found);
    const problem = differenceOf(expected, found) ?? (sum === bankSum ? undefined : `the sum is ${sum}`);
    this.#run.check(`${kind} with the whole sum, and equal key by key`, subject, problem);
    this.#run.count(`keys compared in ${kind}`, expected.size);
  }

  #follow(name: Follower): void {
    const { primary, standby } = this.#commands;
    // Several bases, so that restores start from different ones.
    const baseEvery = `${Math.ceil(Math.max(10_000, this.#run.durationMs / 8))}ms`;
    const started =
      name === "backup"
        ? primary.start(name, ["backup", this.#archive, "--follow", "--base-every", baseEvery])
        : standby.start(name, ["restore", this.#archive, "--follow"]);
    this.#followers.set(name, started);
  }

  /** @throws Error if the follower has exited by itself */
  #running(name: Follower): ManagedProcess {
    const follower = this.#followers.get(name);
    if (follower === undefined) throw new Error(`${name} was never started`);
    follower.assertAlive();
    return follower;
  }

  #status(): Promise<ApiType<"Standby">> {
    return this.#node.client.json("/v1/admin/standby");
  }
}
