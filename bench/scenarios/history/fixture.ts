/** What the rows of the history benchmark share. @module */
import { join } from "node:path";
import { root, type Scope } from "#test/support";
import { versionOf } from "../../report/machine.ts";
import { disableReshaping } from "../../servers/admin.ts";
import { type Kvorum, type KvorumOptions, startKvorum } from "../../servers/kvorum.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import type { Round } from "../client/process.ts";
import { assertSuccess, type ThroughputOptions } from "../throughput.ts";

export const historyRows = ["plain", "put", "versions", "loss", "restore", "memory"] as const;
export type HistoryRow = (typeof historyRows)[number];

export interface HistoryOptions extends ThroughputOptions {
  readonly historyRows: readonly HistoryRow[];
  readonly historyTurns: number;
  readonly historyWarmUpSeconds: number;
  readonly historyVersions: number;
  readonly historyKeys: number;
  readonly clientKeys: number;
  readonly kills: number;
  readonly shards: number;
  /** A built checkout, in place of the release. */
  readonly baseline?: string;
  readonly directory: string;
  readonly scope: Scope;
}

/** The calls of one turn. */
export type Calls = Pick<Round, "call" | "inFlight" | "key">;

export interface Turn {
  readonly calls: number;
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
    const own = { directory: join(directory, `history-${name}`), version: versionOf(root) };
    const kvorum = await startKvorum({ ...own, shards, restart: false, ...shape }, scope);
    await disableReshaping(kvorum);
    return new Subject(kvorum, options);
  }

  /** @throws Error if calls fail, or if a transfer was not atomic */
  async turn(calls: Calls, measureMs: number, warmUpMs = 150): Promise<Turn> {
    const seed = `turn ${this.#turns++}`;
    const serverPids = this.kvorum.pids();
    const result = await this.#application.run({ ...calls, warmUpMs, measureMs, seed, serverPids });
    assertSuccess(this.kvorum, calls.call, { ...result, operations: result.calls });
    if (result.sum !== 0) throw new Error(`the accounts sum to ${result.sum}, not to 0`);
    const { calls: count, seconds, serverCpuUs } = result;
    return { calls: count, perSecond: count / seconds, serverCpuUs: serverCpuUs / count };
  }
}
