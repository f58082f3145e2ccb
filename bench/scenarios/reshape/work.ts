/** How each kind of admin operation affects request latency. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Audit, type Cluster, isSuccess, Recorder, Workload } from "#test/support";
import { Admin } from "../../servers/admin.ts";
import { Operator } from "./operator.ts";
import { type Phase, Phases } from "./phases.ts";

export interface WorkOptions {
  readonly shards: number;
  /** The length of the baseline that is measured right before each operation. */
  readonly quietMs: number;
  readonly log: (line: string) => void;
}

export interface WorkRow {
  readonly name: string;
  readonly before: Phase;
  readonly during: Phase;
}

export interface WorkResult extends Audit {
  readonly rows: readonly WorkRow[];
}

export const loadClients = 32;
export const loadPauseMs = 20;
/** Keeps the aftermath of an operation out of the next baseline. */
const settleMs = 1500;

/** Needs four nodes, and leaves all of them in service. */
export async function measureWork(cluster: Cluster, options: WorkOptions): Promise<WorkResult> {
  const { log, quietMs } = options;
  const operator = new Operator(new Admin(cluster));
  const phases = new Phases();
  const recorder = new Recorder(({ call, ms, code, why }) => {
    phases.record(call.kind === "put" ? "write" : "read", ms * 1000, isSuccess(code));
    if (!isSuccess(code)) log(`a ${call.kind} failed after ${Math.round(ms)} ms: ${why ?? code}`);
  });
  const load = new Workload({
    pattern: "readAfterWrite",
    servers: () => cluster.clients,
    recorder,
    clients: loadClients,
    pauseMs: loadPauseMs,
    prefix: "work",
  });
  // Only the measured operations may move replicas.
  await operator.configure({ rebalance_enabled: false });
  load.start();
  const rows: WorkRow[] = [];
  try {
    await delay(quietMs);
    for (const { name, run } of works(operator)) {
      await delay(settleMs);
      phases.cut();
      await delay(quietMs);
      const before = phases.cut();
      await run();
      const row = { name, before, during: phases.cut() };
      log(describe(row));
      rows.push(row);
    }
  } finally {
    await load.stop();
  }
  await operator.configure({ rebalance_enabled: true });
  return { rows, ...(await load.audit(log)) };
}

interface Work {
  readonly name: string;
  readonly run: () => Promise<void>;
}

function works(operator: Operator): readonly Work[] {
  return [
    { name: "split 8 shards in two", run: () => splitAll(operator, 8) },
    { name: "transfer 16 leaders", run: () => transferAll(operator, 16) },
    { name: "move 8 replicas", run: () => moveAll(operator, 8) },
    { name: "scatter 8 shards", run: () => scatterAll(operator, 8) },
    { name: "rebalance", run: () => operator.work("rebalance") },
    { name: "drain a node", run: () => operator.work("nodes/n2/drain", { for: "10m" }) },
    { name: "undrain it, rebalance", run: () => undrain(operator) },
    { name: "decommission a node", run: () => operator.work("nodes/n4/decommission") },
    { name: "recommission it, rebalance", run: () => recommission(operator) },
  ];
}

/** Splits the first `count` shards, one at a time. */
async function splitAll(operator: Operator, count: number): Promise<void> {
  const shards = await operator.shards();
  for (const { id } of shards.slice(0, count)) await operator.work(`shards/${id}/split`);
}

async function transferAll(operator: Operator, count: number): Promise<void> {
  for (const { id, leader, replicas } of (await operator.shards()).slice(0, count)) {
    const to = replicas.find(({ node }) => node !== leader)?.node;
    await operator.work(`shards/${id}/transfer-leader`, { to });
  }
}

/** Always moves the leader's replica, which is the most expensive case. */
async function moveAll(operator: Operator, count: number): Promise<void> {
  const names = (await operator.nodes()).map(({ name }) => name);
  for (const { id, leader, replicas } of (await operator.shards()).slice(0, count)) {
    const to = names.find((name) => !replicas.some(({ node }) => node === name));
    await operator.work(`shards/${id}/move`, { from: leader, to });
  }
}

async function scatterAll(operator: Operator, count: number): Promise<void> {
  for (const { id } of (await operator.shards()).slice(0, count)) await operator.work(`shards/${id}/scatter`);
}

async function undrain(operator: Operator): Promise<void> {
  await operator.work("nodes/n2/undrain");
  await operator.work("rebalance");
}

async function recommission(operator: Operator): Promise<void> {
  await operator.work("nodes/n4/recommission");
  await operator.work("rebalance");
}

function describe({ name, before, during }: WorkRow): string {
  const p99 = (phase: Phase, kind: "reads" | "writes"): string =>
    (phase[kind].quantileUs(0.99) / 1000).toFixed(1);
  return `${name}: ${during.seconds.toFixed(1)} s, p99 of reads ${p99(before, "reads")} → ${p99(during, "reads")} ms, of writes ${p99(before, "writes")} → ${p99(during, "writes")} ms, ${during.failed} failed`;
}
