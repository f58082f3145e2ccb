/** Kills three nodes of a release under load, until their stores hold the hard cases of a start. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as delay } from "node:timers/promises";
import { type HttpClient, NoReply } from "../support/client/http.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { type Request, send } from "./contents.ts";
import {
  type Change,
  hashShards,
  laggingNode,
  nodeNames,
  type ThreeNodes,
  type Write,
  writesFile,
} from "./three-nodes.ts";
import { inspectStores } from "./three-nodes-stores.ts";

/** The cluster versions that introduced transactions in one shard, and over several. */
const since = { transactions: 4, twoPhaseCommit: 5 };
const writers = { keys: 4, transactions: 2, twoPhaseCommit: 24 };
/** The acknowledged writes before the first kill, and again before the split and before the second kill. */
const writesPerPhase = 400;
const writesWithoutRouter = 30;
const lagEntriesMin = 50;
const attemptsMax = 10;
const pauseAfterFailureMs = 100;
const json = { "content-type": "application/json" };

/** @returns a folder of `scope`, with the data directories and `writesFile` */
export async function recordThreeNodes(scope: Scope, main: string): Promise<string> {
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const folder = scope.folder();
    const crash = await killUnderLoad(scope, folder, main);
    const recording: ThreeNodes = { ...crash, ...(await inspectStores(folder, crash.writes)) };
    const { lagEntries, undecided, unfinished } = recording;
    const found = `${undecided.length} undecided and ${unfinished.length} unfinished transactions`;
    process.stdout.write(`kill ${attempt}: a lag of ${lagEntries} entries, ${found}\n`);
    if (!hasHardCases(recording)) continue;
    writeFileSync(join(folder, writesFile), JSON.stringify(recording));
    return folder;
  }
  throw new Error(`none of ${attemptsMax} kills left a lagging replica and prepared transactions`);
}

export function hasHardCases(recording: ThreeNodes): boolean {
  const { clusterVersion, lagEntries, undecided, unfinished, writes } = recording;
  const hasPrepared = undecided.length > 0 && unfinished.length > 0;
  return (
    lagEntries >= lagEntriesMin &&
    writes.some(({ isAcknowledged }) => !isAcknowledged) &&
    (hasPrepared || clusterVersion < since.twoPhaseCommit)
  );
}

async function killUnderLoad(
  scope: Scope,
  folder: string,
  main: string,
): Promise<Pick<ThreeNodes, "recordedAtMs" | "clusterVersion" | "writes">> {
  const options = { folder, main, shards: hashShards };
  const cluster = await Cluster.startHealthy({ ...options, defer: (end) => scope.defer(end) });
  const { client } = cluster.member("n1");
  const status = () =>
    client.json<{ version: number; placement: { members: string[] } }>("/v1/admin/cluster");
  await until(
    "placement has all its members",
    async () => (await status()).placement.members.length === nodeNames.length,
  );
  await admin(client, "keyspaces", { name: "ranges", partition: "range", replicas: nodeNames.length });
  const shards = await cluster.untilCaughtUp();
  const ranges = shards.find(({ keyspace }) => keyspace === "ranges");
  const clusterVersion = (await status()).version;

  const router = cluster.router(1);
  router.start();
  await router.untilReady();

  const load = new Load(cluster, router, clusterVersion);
  try {
    await load.untilAdvanced();
    await cluster.member(laggingNode).kill();
    await load.untilAdvanced();
    // The lagging node must replay a split, in the shard's log and in that of placement.
    await admin(client, `shards/${ranges?.id}/split?wait=true`, { at: "m" });
    await load.untilAdvanced();
    // A router that lives decides within a moment. The parts of a dead one stay prepared for a while.
    await router.kill();
    await load.untilAdvanced(writesWithoutRouter);
  } finally {
    // Both take effect before any other response is read.
    await Promise.all([cluster.killAll(), load.stop()]);
  }
  return { recordedAtMs: Date.now(), clusterVersion, writes: load.writes };
}

async function admin(client: HttpClient, path: string, body: object): Promise<void> {
  const request = { method: "POST", path: `/v1/admin/${path}`, headers: json, body: JSON.stringify(body) };
  // Placement may be without a leader after a kill.
  await until(`POST ${request.path} succeeds`, async () => {
    const response = await send(client, request);
    if (response.status >= 300) throw new Error(response.body);
    return true;
  });
}

/** Concurrent writers, each with keys of its own. */
class Load {
  readonly writes: Write[] = [];
  readonly #servers: readonly Member[];
  readonly #writers: Promise<void>[] = [];
  #acknowledged = 0;
  #nextId = 0;
  #isOver = false;

  constructor(cluster: Cluster, router: Member, clusterVersion: number) {
    this.#servers = [...cluster.members, router];
    this.#start(writers.keys, (id) => this.#writeKey(id));
    if (clusterVersion >= since.transactions)
      this.#start(writers.transactions, (id) =>
        this.#write([put("default", `{${id}}a`), put("default", `{${id}}b`)]),
      );
    if (clusterVersion >= since.twoPhaseCommit)
      this.#start(writers.twoPhaseCommit, (id) =>
        this.#write([put("default", `t${id}`), put("ranges", rangeKey(id))]),
      );
  }

  async untilAdvanced(writes = writesPerPhase): Promise<void> {
    const target = this.#acknowledged + writes;
    await until("the load advances", () => this.#acknowledged >= target, { everyMs: 10 });
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#writers);
  }

  #start(count: number, write: (id: number) => Promise<boolean>): void {
    const run = async (): Promise<void> => {
      while (!this.#isOver) if (!(await write(this.#nextId++))) await delay(pauseAfterFailureMs);
    };
    this.#writers.push(...Array.from({ length: count }, run));
  }

  /** Creates a key. A third of the keys are then overwritten, and a third deleted. */
  async #writeKey(id: number): Promise<boolean> {
    const first = id % 2 === 0 ? put("default", `k${id}`) : put("ranges", rangeKey(id));
    if (!(await this.#write([first]))) return false;
    if (id % 3 === 0 || this.#isOver) return true;
    return await this.#write([{ ...first, value: id % 3 === 1 ? `${first.value} again` : null }]);
  }

  /** @returns whether the write was acknowledged */
  async #write(changes: readonly Change[]): Promise<boolean> {
    const running = this.#servers.filter((server) => server.running);
    const client = running[this.writes.length % running.length]?.client;
    if (client === undefined) return false;
    let isAcknowledged = false;
    try {
      isAcknowledged = (await send(client, requestOf(changes))).status < 300;
    } catch (error) {
      if (!(error instanceof NoReply)) throw error;
    }
    this.writes.push({ changes, isAcknowledged });
    if (isAcknowledged) this.#acknowledged += 1;
    return isAcknowledged;
  }
}

/** The keys lie on both sides of the split. */
const rangeKey = (id: number): string => `${id % 4 < 2 ? "a" : "z"}${id}`;

/** No value is a part of another key's, so that a search of the stored bytes finds only its own write. */
function put(keyspace: Change["keyspace"], key: string): Change {
  return { keyspace, key, value: `<${keyspace} ${key}>` };
}

function requestOf(changes: readonly Change[]): Request {
  const [only, second] = changes;
  if (only === undefined || second !== undefined) {
    // Cluster version 4 names no keyspace in an operation.
    const then = changes.map(({ keyspace, ...rest }) => ({
      put: keyspace === "default" ? rest : { keyspace, ...rest },
    }));
    return { method: "POST", path: "/v1/txn", headers: json, body: JSON.stringify({ then }) };
  }
  const path = `/v1/ks/${only.keyspace}/kv/${only.key}`;
  if (only.value === null) return { method: "DELETE", path };
  return { method: "PUT", path, headers: { "content-type": "text/plain" }, body: only.value };
}
