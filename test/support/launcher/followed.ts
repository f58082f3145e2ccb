import { join } from "node:path";
import { until } from "../wait.ts";
import { type CommandResult, runCommand } from "./command.ts";
import { Dev, devPorts } from "./dev.ts";
import { killAll, ManagedProcess } from "./processes.ts";
import { kvorumMain } from "./root.ts";
import type { Scope } from "./scope.ts";

/** A cluster of one node, and the commands that archive it. */
export class FollowedCluster {
  readonly url: string;
  readonly #scope: Scope;
  readonly #folder: string;
  readonly #environment: Readonly<Record<string, string>>;
  readonly #dev: Dev;
  #followers = 0;

  private constructor(
    scope: Scope,
    dev: Dev,
    folder: string,
    url: string,
    environment: Readonly<Record<string, string>>,
  ) {
    this.#scope = scope;
    this.#dev = dev;
    this.#folder = folder;
    this.url = url;
    this.#environment = { ...environment, KVORUM_URL: url };
  }

  /** @param environment - for every command */
  static async start(
    scope: Scope,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<FollowedCluster> {
    const [folder, ports] = [scope.folder(), await devPorts(1)];
    const dev = new Dev({ folder, ports, flags: ["--nodes", "1", "--shards", "2"] });
    scope.defer(() => dev.close());
    await dev.untilReady();
    return new FollowedCluster(scope, dev, folder, `http://127.0.0.1:${ports.http}`, environment);
  }

  run(
    command: string,
    environment: Readonly<Record<string, string | undefined>> = {},
  ): Promise<CommandResult> {
    const options = { folder: this.#folder, environment: { ...this.#environment, ...environment } };
    return runCommand(process.execPath, [kvorumMain, ...command.split(" ")], options);
  }

  /** Kills all its processes at once. */
  kill(): Promise<void> {
    return killAll(this.#dev.pids());
  }

  follow(...args: readonly string[]): ManagedProcess {
    return this.#follow("backup", args);
  }

  /** Makes the cluster a standby. */
  standBy(...args: readonly string[]): ManagedProcess {
    return this.#follow("restore", args);
  }

  #follow(command: string, args: readonly string[]): ManagedProcess {
    const follower = new ManagedProcess({
      command: [process.execPath, kvorumMain, command, "--follow", ...args],
      environment: this.#environment,
      logPath: join(this.#folder, `follower-${++this.#followers}.log`),
    });
    this.#scope.defer(() => follower.kill());
    return follower;
  }

  /** @returns the revision, at which the key has this value */
  async put(key: string, value: string): Promise<number> {
    const response = await fetch(`${this.url}/v1/kv/${key}`, { method: "PUT", body: value });
    return ((await response.json()) as { revision: number }).revision;
  }

  /** Waits until an undamaged archive restores `time`. @returns the output of `backup verify --json` */
  untilArchived(archive: string, time: number): Promise<unknown> {
    const covers = async (): Promise<unknown> => {
      const { code, out, err } = await this.run(`backup verify ${archive} --json`);
      if (code !== 0) throw new Error(out + err);
      const report: { ranges: { to: number }[] } = JSON.parse(out);
      return report.ranges.some(({ to }) => to >= time) && report;
    };
    return until(`${archive} restores ${time}`, covers, { everyMs: 500 });
  }

  /** The values of `default` at `time`, by a restore into a new keyspace. */
  async restored(archive: string, time: number): Promise<Readonly<Record<string, string>>> {
    const restore = await this.run(`restore ${archive} --at ${time} --keyspace default --into at-${time}`);
    if (restore.code !== 0) throw new Error(restore.err);
    return this.values(`at-${time}`);
  }

  async values(keyspace = "default"): Promise<Readonly<Record<string, string>>> {
    const response = await fetch(`${this.url}/v1/ks/${keyspace}/scan`);
    const { items } = (await response.json()) as { items: { key: string; value: string }[] };
    return Object.fromEntries(items.map(({ key, value }) => [key, value]));
  }
}
