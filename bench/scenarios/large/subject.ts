/** A running store with its disk and its application. @module */
import { join, resolve } from "node:path";
import { Kvorum as Client } from "#client";
import { root, SlowDisk } from "#test/support";
import { type Run, start } from "../../run.ts";
import { disableReshaping } from "../../servers/admin.ts";
import { startMongo } from "../../servers/mongodb.ts";
import { urlOf } from "../../servers/served.ts";
import { Application } from "../client/application.ts";
import type { StoreName } from "./cases.ts";
import type { Metered } from "./meter.ts";
import type { LargeSpec } from "./process.ts";
import { splitEvenly, spreadLeaders } from "./shards.ts";
import type { DataSet, Task, TaskResult } from "./tasks.ts";

const shards = 6;

export type LargeApplication = Application<Task, TaskResult, LargeSpec>;

export interface Subject extends Metered {
  readonly name: StoreName;
  readonly application: LargeApplication;
  /** Returns the leaders that an earlier workload has displaced. */
  prepare(): Promise<void>;
}

export function startApplication({ scope, seed }: Run, spec: Omit<LargeSpec, "seed">): LargeApplication {
  const application: LargeApplication = new Application({ ...spec, seed: `${seed}` }, "../large/process");
  scope.defer(() => application.stop());
  return application;
}

export function startSubject(run: Run, name: StoreName, data: DataSet): Promise<Subject> {
  return name === "mongodb" ? startMongoSubject(run, data) : startKvorumSubject(run, name, data);
}

async function startKvorumSubject(run: Run, name: StoreName, data: DataSet): Promise<Subject> {
  const checkout = name === "baseline" ? resolve(run.baseline ?? "") : root;
  const main = join(checkout, "dist/node/main.js");
  const folder = join(run.directory, name);
  const disk = new SlowDisk(folder);
  const { environment } = disk;
  const servers = await start(run, name, {
    main,
    environment,
    layout: "range",
    shards: 1,
    memoryMib: run.largeMemoryMib,
  });
  const urls = servers.hosts.map(urlOf);
  const kv = new Client({ urls, timeout: "1m" });
  await disableReshaping(servers);
  await splitEvenly(kv, data.records, shards);
  const spec = { ...data, store: name, urls, client: join(checkout, "dist/client/mod.js") };
  return {
    name,
    disk,
    servers,
    application: startApplication(run, spec),
    prepare: () => spreadLeaders(kv),
  };
}

async function startMongoSubject(run: Run, data: DataSet): Promise<Subject> {
  const directory = join(run.directory, "mongodb");
  const disk = new SlowDisk(directory);
  const options = { directory, environment: disk.environment, cacheMib: run.largeMongodbCacheMib };
  const servers = await startMongo(options, run.scope);
  const spec = { ...data, store: "mongodb", urls: [servers.url] } as const;
  return {
    name: "mongodb",
    disk,
    servers,
    application: startApplication(run, spec),
    prepare: () => Promise.resolve(),
  };
}
