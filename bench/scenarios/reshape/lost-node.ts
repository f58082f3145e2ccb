/** Repair after the permanent loss of a node. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Audit, type Cluster, Load } from "#test/support";
import { Admin, leadsMost } from "../../servers/admin.ts";
import { Operator } from "./operator.ts";
import { loadClients, loadRestMs } from "./work.ts";

export interface LostNodeResult extends Audit {
  readonly downAfterMs: number;
  /** The number of replicas on the lost node. */
  readonly replicas: number;
  /** Their size, by the leaders' estimates. */
  readonly bytes: number;
  /** The estimate of a decommission dry run before the kill. */
  readonly plannedMs: number;
  /** From the kill until every shard had three voters on live nodes again. */
  readonly wholeMs: number;
}

const downAfterMs = 3000;

/** Kills the node that leads the most shards. */
export async function measureLostNode(nodes: Cluster, say: (line: string) => void): Promise<LostNodeResult> {
  const operator = new Operator(new Admin(nodes));
  await operator.configure({ down_after_ms: downAfterMs, rebalance_enabled: true });
  const shards = await operator.shards();
  await operator.untilWhole(shards.length);
  const victim = leadsMost(await operator.nodes(), shards).name;
  const held = shards.filter(({ replicas }) => replicas.some(({ node }) => node === victim));
  const plan = await operator.dryRun(`nodes/${victim}/decommission`);
  if (plan.blockers.length > 0) throw new Error(plan.blockers.map(({ reason }) => reason).join("; "));
  let servers = nodes.clients;
  const load = new Load({
    pattern: "readAfterWrite",
    servers: () => servers,
    clients: loadClients,
    pauseMs: loadRestMs,
    prefix: "lost",
  });
  load.start();
  let wholeMs = Number.NaN;
  try {
    await delay(downAfterMs);
    const startedMs = performance.now();
    await nodes.member(victim).kill();
    await operator.until("no shard has a replica on the dead node", async () =>
      (await operator.shards()).every(({ replicas }) => replicas.every(({ node }) => node !== victim)),
    );
    await operator.untilWhole(shards.length);
    wholeMs = performance.now() - startedMs;
  } finally {
    await load.stop();
  }
  const bytes = held.reduce((sum, shard) => sum + (shard.bytes ?? 0), 0);
  say(
    `${victim} was killed with ${held.length} replicas; the cluster was healthy after ${Math.round(wholeMs)} ms`,
  );
  servers = nodes.hosts;
  const audit = await load.audit(say);
  return { downAfterMs, replicas: held.length, bytes, plannedMs: plan.eta_ms, wholeMs, ...audit };
}
