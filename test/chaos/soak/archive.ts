import { join } from "node:path";
import { Kvorum } from "#client";
import type { ApiType } from "#proto";
import { Cluster } from "../../support/launcher/cluster.ts";
import { runCommand } from "../../support/launcher/command.ts";
import { Commands } from "../../support/launcher/commands.ts";
import type { ManagedProcess } from "../../support/launcher/processes.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { until } from "../../support/wait.ts";
import { say } from "../drill.ts";
import { patience, type SoakCluster } from "./cluster.ts";
import { readState, type State } from "./state.ts";

export interface ArchiveOptions {
  readonly folder: string;
  readonly logFolder: string;
  readonly keepMs: number;
  readonly baseEveryMs: number;
}

/** A running archiver, and the restore of its archive (R80, R81). */
export class Archive {
  readonly archiver: ManagedProcess;
  readonly #scope: Scope;
  readonly #cluster: SoakCluster;
  readonly #path: string;

  constructor(
    scope: Scope,
    cluster: SoakCluster,
    { folder, logFolder, keepMs, baseEveryMs }: ArchiveOptions,
  ) {
    this.#scope = scope;
    this.#cluster = cluster;
    this.#path = join(folder, "archive");
    const { deployment, urls } = cluster;
    const environment = { KVORUM_TOKEN: deployment.token("read"), KVORUM_TLS_CA: deployment.authorityPath };
    const commands = new Commands(scope, logFolder, urls, { environment });
    const retention = ["--keep", `${keepMs}ms`, "--base-every", `${baseEveryMs}ms`];
    this.archiver = commands.start("archiver", ["backup", this.#path, "--follow", ...retention]);
  }

  async bytes(): Promise<number> {
    // `du` fails if an object is pruned meanwhile, but still prints the sum of the others.
    const { out } = await runCommand("du", ["-sk"], { folder: this.#path });
    return Number.parseInt(out, 10) * 1_024;
  }

  /** Stops the archiver after it has stored all earlier writes. @returns its report of that */
  async complete(): Promise<ApiType<"Archive">> {
    const nowMicros = Date.now() * 1_000;
    const reachesNow = async (): Promise<ApiType<"Archive"> | undefined> => {
      const archives = await this.#cluster.operator.admin.listArchives();
      return archives.find(({ restorable }) => !this.archiver.running || (restorable?.to ?? 0) >= nowMicros);
    };
    this.archiver.assertAlive();
    const report = await until("the archive has all writes", reachesNow, patience);
    this.archiver.assertAlive();
    await this.archiver.stop();
    return report;
  }

  /** Restores the latest time into a new cluster of one node. */
  async restore(): Promise<State> {
    const scope = this.#scope;
    const folder = scope.folder();
    const shape = { nodes: 1, replicas: 1, shards: 1, partition: "range" } as const;
    const { clients } = await Cluster.startHealthy({ ...shape, folder, defer: (end) => scope.defer(end) });
    const urls = clients.map(({ url }) => url);
    const commands = new Commands(scope, folder, urls, { environment: { TMPDIR: folder } });
    const { restored } = await commands.json<{ restored: number }>("restore", this.#path);
    say(`restored ${restored} keys`);
    return await readState(new Kvorum({ urls, timeout: "1m" }));
  }
}
