import type { Plan } from "./plan.ts";
import type { RunResult } from "./run.ts";

/** Summarizes a plan in one line. */
export function describePlan(plan: Plan): string {
  const { nodes, replicas, shards, partition, clients, keys, timing, faultKinds } = plan;
  const kinds = [...faultKinds, ...(plan.store?.faultKinds ?? [])];
  return `seed ${plan.seed}: ${nodes} nodes, ${replicas} replicas, ${shards} ${partition} shards, ${plan.statelessRouters} routers, ${clients} clients, ${keys} keys, election ${timing.electionMinMs} ms, faults ${kinds.join(" ") || "none"}${describeStore(plan)}${describeTiers(plan)}`;
}

function describeTiers({ tiers }: Plan): string {
  if (tiers === undefined) return "";
  return `; cold nodes ${tiers.coldNodes.join(" ")}, tiers ${tiers.changes.map(({ tier }) => tier).join(" ")}`;
}

function describeStore({ store }: Plan): string {
  if (store === undefined) return "";
  const clients = Object.entries(store.clients).filter(([, count]) => count > 0);
  return `; clients for ${clients.map(([name, count]) => `${name} ${count}`).join(", ")}${store.past === undefined ? "" : `; past ${JSON.stringify(store.past)}`}`;
}

const timelineLines = 60;

/**
 * Formats a failure: the seed, the violation, the preceding events and the command that replays the run.
 * @param flags - those that selected the plan
 */
export function describeFailure(result: RunResult, flags = ""): string {
  const { plan, violation, timeline, virtualMs } = result;
  return [
    `seed ${plan.seed} FAILED at ${virtualMs.toFixed(1)} ms: ${violation?.message ?? ""}`,
    `  ${describePlan(plan)}`,
    "  timeline (virtual ms):",
    ...timeline.slice(-timelineLines).map((line) => `  ${line}`),
    `  replay: npm run sim -- ${flags}--seeds 1 --from ${plan.seed}`,
  ].join("\n");
}
