/** What the rows of the history benchmark share. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity } from "age-encryption";
import { Commands, type Scope } from "#test/support";
import { disableReshaping } from "../../servers/admin.ts";
import { type Kvorum, type KvorumOptions, startKvorum } from "../../servers/kvorum.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import type { Round } from "../client/process.ts";
import { assertSuccess, type ThroughputOptions } from "../throughput.ts";

export const historyRows = ["put", "steady", "loss", "restore"] as const;
export type HistoryRow = (typeof historyRows)[number];

/** The workloads of the row `steady`. */
export const steadyCases = ["plain", "ttl", "uncached", "ascending", "skewed", "shards"] as const;
export type SteadyCase = (typeof steadyCases)[number];

export interface HistoryOptions extends ThroughputOptions {
  readonly historyRows: readonly HistoryRow[];
  readonly historyCases: readonly SteadyCase[];
  readonly historyTurns: number;
  readonly historyWarmUpSeconds: number;
  readonly historyKeys: number;
  readonly historyEncrypted: boolean;
  readonly baseline?: string;
  readonly kills: number;
  readonly shards: number;
  readonly directory: string;
  readonly scope: Scope;
}

/** The `kvorum` commands for a cluster, which get a new key if backups are to be encrypted. */
export async function commandsOf(
  { scope, historyEncrypted }: HistoryOptions,
  folder: string,
  urls: readonly string[],
): Promise<Commands> {
  if (!historyEncrypted) return new Commands(scope, folder, urls);
  const path = join(folder, "backup.key");
  writeFileSync(path, `${await generateX25519Identity()}\n`);
  return new Commands(scope, folder, urls, { environment: { KVORUM_ENCRYPTION_KEY_FILE: path } });
}

/** The calls of one turn. */
export type Calls = Pick<Round, "call" | "inFlight" | "order">;

export interface Turn {
  readonly perSecond: number;
  /** Per call, summed over the cluster's processes. */
  readonly serverCpuUs: number;
}

/** A cluster whose shards neither split nor move, and one application that calls it through the client. */
export class Subject {
  readonly kvorum: Kvorum;
  readonly urls: readonly string[];
  readonly #application: Application;
  #turns = 0;

  private constructor(kvorum: Kvorum, { keys, valueBytes, scope }: HistoryOptions) {
    this.kvorum = kvorum;
    this.urls = kvorum.hosts.map(urlOf);
    this.#application = new Application({ system: "kvorum", urls: this.urls, keys, valueBytes });
    scope.defer(() => this.#application.stop());
  }

  static async start(
    name: string,
    options: HistoryOptions,
    shape: Partial<KvorumOptions> = {},
  ): Promise<Subject> {
    const { shards, directory, scope } = options;
    const own = { directory: join(directory, `history-${name}`) };
    const kvorum = await startKvorum({ ...own, layout: "hash", shards, restart: false, ...shape }, scope);
    await disableReshaping(kvorum);
    return new Subject(kvorum, options);
  }

  /** @throws Error if calls fail */
  async turn(calls: Calls, measureMs: number, warmUpMs = 150): Promise<Turn> {
    const seed = `turn ${this.#turns++}`;
    const serverPids = this.kvorum.pids();
    const result = await this.#application.run({ ...calls, warmUpMs, measureMs, seed, serverPids });
    assertSuccess(this.kvorum, calls.call, { ...result, operations: result.calls });
    const { calls: count, seconds, serverCpuUs } = result;
    return { perSecond: count / seconds, serverCpuUs: serverCpuUs / count };
  }
}
