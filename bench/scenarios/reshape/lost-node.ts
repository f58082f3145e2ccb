/** Repair after the permanent loss of a node. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Audit, type Cluster, Workload } from "#test/support";
import { Admin, busiestLeader } from "../../servers/admin.ts";
import { Operator } from "./operator.ts";
import { loadClients, loadPauseMs } from "./work.ts";

export interface LostNodeResult extends Audit {
  readonly downAfterMs: number;
  /** The number of replicas on the lost node. */
  readonly replicas: number;
  /** Their size, by the leaders' estimates. */
  readonly bytes: number;
  /** The estimate of a decommission dry run before the kill. */
  readonly plannedMs: number;
  /** From the kill until every shard had three voters on live nodes again. */
  readonly recoveryMs: number;
}

const downAfterMs = 3000;

/** Kills the node that leads the most shards. */
export async function measureLostNode(nodes: Cluster, log: (line: string) => void): Promise<LostNodeResult> {
  const operator = new Operator(new Admin(nodes));
  await operator.configure({ down_after_ms: downAfterMs, rebalance_enabled: true });
  const shards = await operator.shards();
  await operator.untilHealthy(shards.length);
  const victim = busiestLeader(await operator.nodes(), shards).name;
  const held = shards.filter(({ replicas }) => replicas.some(({ node }) => node === victim));
  const plan = await operator.dryRun(`nodes/${victim}/decommission`);
  if (plan.blockers.length > 0) throw new Error(plan.blockers.map(({ reason }) => reason).join("; "));
  let servers = nodes.clients;
  const load = new Workload({
    pattern: "readAfterWrite",
    servers: () => servers,
    clients: loadClients,
    pauseMs: loadPauseMs,
    prefix: "lost",
  });
  load.start();
  let recoveryMs = Number.NaN;
  try {
    await delay(downAfterMs);
    const startedMs = performance.now();
    await nodes.member(victim).kill();
    await operator.until("no shard has a replica on the dead node", async () =>
      (await operator.shards()).every(({ replicas }) => replicas.every(({ node }) => node !== victim)),
    );
    await operator.untilHealthy(shards.length);
    recoveryMs = performance.now() - startedMs;
  } finally {
    await load.stop();
  }
  const bytes = held.reduce((sum, shard) => sum + (shard.bytes ?? 0), 0);
  log(
    `${victim} was killed with ${held.length} replicas; the cluster was healthy after ${Math.round(recoveryMs)} ms`,
  );
  servers = nodes.hosts;
  const audit = await load.audit(log);
  return { downAfterMs, replicas: held.length, bytes, plannedMs: plan.eta_ms, recoveryMs, ...audit };
}
