/** What an archiver costs an ordinary service, and how far it falls behind an overload. @module */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { Kvorum as Client } from "#client";
import { Commands, freePorts } from "#test/support";
import { formatNumber, markdownTable } from "../report/table.ts";
import { checkoutsOf, type Run, start } from "../run.ts";
import { disableReshaping } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { urlOf } from "../servers/served.ts";
import { Application } from "./client/application.ts";
import { serviceClients } from "./service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "./service/process.ts";
import { assertSuccess } from "./throughput.ts";

const perSecond = 100;
/** Unmeasured load after the archiver has started or stopped. */
const leadInMs = 4_000;
/** At this rate, a node compiles for three times the warm-up of the other services. */
const warmUpFactor = 3;
const overload = { call: "put", inFlight: 256, warmUpMs: 0, seed: "overload", serverPids: [] } as const;
/** No divisor of the archiver's interval, so that the samples meet all its phases. */
const lagEveryMs = 330;

export async function measureArchiver(run: Run): Promise<string> {
  const rows: string[][] = [];
  for (const shards of run.archiverShards) {
    for (const [name, checkout] of checkoutsOf(run)) {
      const row = [
        `${name}, ${formatNumber(shards)}`,
        ...(await measureCluster(run, name, checkout, shards)),
      ];
      run.log(row.join("; "));
      rows.push(row);
      await run.scope.end();
    }
  }
  const titles = [
    "cores without",
    "cores with",
    "ratio",
    "mean lag, s",
    "overload: PUTs/s",
    "highest lag, s",
  ];
  return markdownTable(
    [{ title: "build, shards", align: "left" }, ...titles.map((title) => ({ title }))],
    rows,
  );
}

/** The turns with the archiver come first and last, so that a drift of the machine favours neither. */
async function measureCluster(run: Run, name: string, checkout: string, shards: number): Promise<string[]> {
  const { scope, clientKeys: keys, valueBytes } = run;
  const [own, main] = [`${name}-${shards}`, join(checkout, "dist/node/main.js")];
  const kvorum = await start(run, own, { main, shards });
  await disableReshaping(kvorum);
  const spec = { system: "kvorum", urls: kvorum.hosts.map(urlOf), keys, valueBytes } as const;
  const service = new Application<ServiceRound, ServiceResult, ServiceSpec>(
    { ...spec, clients: serviceClients },
    "../service/process",
  );
  scope.defer(() => service.stop());
  const serve = async (durationMs: number): Promise<void> => {
    const result = await service.run({ perSecond, durationMs, seed: `${run.seed}/${durationMs}` });
    assertSuccess(kvorum, "service", { ...result, operations: result.calls });
  };
  const turnMs = run.archiverSeconds * 1000;
  const coresOf = async (pids: readonly number[]): Promise<number> => {
    const [beforeUs, startMs] = [cpuUs(pids), performance.now()];
    await serve(turnMs);
    const cores = (cpuUs(pids) - beforeUs) / 1000 / (performance.now() - startMs);
    run.log(`${own}: ${formatNumber(cores, 2)} cores in ${pids.length} processes`);
    return cores;
  };
  const folder = join(run.directory, own);
  const commands = new Commands(scope, folder, spec.urls, { main });
  const archiver = new Archiver(commands, join(folder, "archive"), kvorum);
  const lags: number[] = [];
  const coresWithArchiver = async (warmUpMs: number): Promise<number> => {
    const pid = await archiver.start();
    run.log(`${own}: the archiver has caught up`);
    await serve(warmUpMs);
    return await archiver.sampleLag(lags, coresOf([...kvorum.pids(), pid]));
  };
  await serve(1_000);
  const first = await coresWithArchiver(warmUpFactor * run.serviceWarmUpSeconds * 1000);
  await archiver.stop();
  await serve(leadInMs);
  const without = ((await coresOf(kvorum.pids())) + (await coresOf(kvorum.pids()))) / 2;
  const withArchiver = (first + (await coresWithArchiver(leadInMs))) / 2;

  const application = new Application(spec);
  scope.defer(() => application.stop());
  const overloadLags: number[] = [];
  const puts = await archiver.sampleLag(
    overloadLags,
    application.run({ ...overload, measureMs: 2 * turnMs }),
  );
  const meanLag = lags.reduce((sum, lag) => sum + lag, 0) / lags.length;
  return [
    ...[without, withArchiver, withArchiver / without, meanLag].map((figure) => formatNumber(figure, 2)),
    formatNumber(puts.calls / puts.seconds),
    formatNumber(Math.max(...overloadLags), 1),
  ];
}

/** `kvorum backup --follow` with its defaults, into a directory. */
class Archiver {
  readonly #commands: Commands;
  readonly #archive: string;
  readonly #kv: Client;
  #process: ReturnType<Commands["start"]> | undefined;
  #port = 0;

  constructor(commands: Commands, archive: string, { hosts }: Kvorum) {
    this.#archive = archive;
    this.#commands = commands;
    this.#kv = new Client(hosts.map(urlOf));
  }

  /** @returns its process id, once it has caught up */
  async start(): Promise<number> {
    this.#port = await freePorts(1);
    const args = ["backup", this.#archive, "--follow", "--metrics", `127.0.0.1:${this.#port}`];
    this.#process = this.#commands.start("archiver", args);
    await this.#commands.untilArchived(this.#archive, (await this.#kv.put("archived", "")).revision);
    return this.#process.pid;
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }

  /** Adds its lag in seconds to `lags`, again and again until `work` has ended. */
  async sampleLag<T>(lags: number[], work: Promise<T>): Promise<T> {
    const ended = work.then(() => true);
    while (!(await Promise.race([ended, pause(lagEveryMs, false)]))) lags.push(await this.#lagSeconds());
    return await work;
  }

  /** @throws Error if the archiver does not report it */
  async #lagSeconds(): Promise<number> {
    const page = await (await fetch(`http://127.0.0.1:${this.#port}/metrics`)).text();
    const value = /^kvorum_backup_lag_seconds(?:\{.*\})? (\S+)/m.exec(page)?.[1];
    if (value === undefined) throw new Error("the archiver reports no lag");
    return Number(value);
  }
}
