/** The replacement of n3 by n4, as an operator would run and watch it. @module */
import { Kvorum as Client } from "#client";
import type { ApiType } from "#proto";
import { type Cluster, until } from "#test/support";
import { formatNumber } from "../../report/table.ts";
import { Admin } from "../../servers/admin.ts";
import { urlOf } from "../../servers/served.ts";
import type { ReplaceCase } from "./cases.ts";
import { Operator } from "./operator.ts";

type Operation = ApiType<"Operation">;

export interface Replacement {
  /** From the start of n4's process until it has replaced n3 in every shard. */
  readonly seconds: number;
  /** Of all snapshots meanwhile. */
  readonly sentBytes: number;
  /** The remaining time over its estimate, when n4 had received a tenth. NaN if no poll saw that. */
  readonly timeOverEstimate: number;
}

const polling = { everyMs: 250, limitMs: 3_600_000 };
const downAfterMs = 3_000;
const pollsPerLogLine = 8;

/** Kills n3, and waits until placement would repair it if it had a node for that. */
export async function loseNode(cluster: Cluster): Promise<void> {
  const operator = new Operator(new Admin(cluster));
  await operator.configure({ down_after_ms: downAfterMs });
  await cluster.member("n3").kill();
  const isDown = async (): Promise<boolean> =>
    (await operator.nodes()).some(({ name, liveness }) => name === "n3" && liveness === "down");
  await until("n3 is down", isDown, { everyMs: 50 });
}

export async function replaceNode(
  cluster: Cluster,
  kind: ReplaceCase,
  neededBytes: number,
  log: (line: string) => void,
): Promise<Replacement> {
  const { admin } = new Client(cluster.hosts.map(urlOf));
  const sentBefore = await sentBytesOf(cluster);
  const startMs = Date.now();
  const secondsAt = (atMs: number): string => formatNumber((atMs - startMs) / 1000, 1);
  const n4 = await cluster.add();
  log(`n4 is ready after ${secondsAt(Date.now())} s`);
  const operator = new Operator(new Admin(cluster));
  if (kind === "replace") await until("n3 may leave", () => operator.begin("nodes/n3/decommission"));
  const watchedKind = kind === "replace" ? "decommission" : "repair";
  let atTenth: { readonly atMs: number; readonly operation: Operation } | undefined;
  let polls = 0;
  const hasEnded = async (): Promise<boolean> => {
    if (cluster.members.some(({ unexpectedExit }) => unexpectedExit !== undefined)) return true;
    const [operation] = (await admin.listOperations({ state: "running" }))
      .filter((running) => running.kind === watchedKind)
      .sort((a, b) => b.eta_ms - a.eta_ms);
    const atMs = Date.now();
    if (operation === undefined)
      return (await admin.listShards()).every(({ replicas }) => replicas.every(({ node }) => node !== "n3"));
    if (polls++ % pollsPerLogLine === 0)
      log(
        `${secondsAt(atMs)} s: ${Math.round(operation.progress * 100)} %, to end at ${secondsAt(atMs + operation.eta_ms)} s`,
      );
    if (atTenth !== undefined) return false;
    if ((await n4.metric("kvorum_raft_snapshot_bytes_received_total")) >= neededBytes / 10)
      atTenth = { atMs, operation };
    return false;
  };
  await until("n4 has replaced n3", hasEnded, polling);
  cluster.assertAlive();
  const seconds = (Date.now() - startMs) / 1000;
  let timeOverEstimate = Number.NaN;
  for (const { id, state, reason, started_at, finished_at = "" } of await admin.listOperations()) {
    const [fromMs, toMs] = [Date.parse(started_at), Date.parse(finished_at)];
    if (fromMs >= startMs) log(`${secondsAt(fromMs)} to ${secondsAt(toMs)} s, ${state}: ${reason}`);
    if (id === atTenth?.operation.id) timeOverEstimate = (toMs - atTenth.atMs) / atTenth.operation.eta_ms;
  }
  return { seconds, sentBytes: (await sentBytesOf(cluster)) - sentBefore, timeOverEstimate };
}

async function sentBytesOf({ members }: Cluster): Promise<number> {
  let bytes = 0;
  for (const member of members)
    if (member.running) bytes += await member.metric("kvorum_raft_snapshot_bytes_sent_total");
  return bytes;
}

/** Counts the keys of n4's own replicas, by making them the leaders. */
export async function countOnNewNode(cluster: Cluster): Promise<number> {
  await new Operator(new Admin(cluster)).configure({ rebalance_enabled: false });
  const kv = new Client({ urls: [urlOf(cluster.member("n4").client)], timeout: "1m" });
  const leadsAll = async (): Promise<boolean> => {
    const others = (await kv.admin.listShards({ keyspace: "default" })).filter(
      ({ leader }) => leader !== "n4",
    );
    await Promise.all(others.map(({ id }) => kv.admin.transferLeader(id, { to: "n4" })));
    return others.length === 0;
  };
  await until("n4 leads every shard", leadsAll, { everyMs: polling.everyMs });
  return kv.count({}, { consistency: "leader" });
}
