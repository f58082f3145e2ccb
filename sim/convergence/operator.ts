import { type AdminResponse, areNeighbours } from "#proto";
import { Violation } from "../checker/violation.ts";
import { pickOne } from "../workload/choices.ts";
import { canHoldNewShard } from "./checks/truth.ts";
import { breakNode } from "./faults.ts";
import { type Action, nodeSpecOf } from "./plan.ts";
import type { Scenario } from "./scenario.ts";

/** Placement has noticed an outside change after this time. */
const noticedAfterMs = 3_000;

/** Performs an action on a random node or shard. Placement may reject it, except for a new keyspace. */
export function act(scenario: Scenario, action: Action): void {
  const { cluster, random } = scenario;
  const node = pickOne(random, [...cluster.nodes.values()]);
  const shard = pickOne(random, cluster.shards);
  const { id } = shard;
  const holder = `n${pickOne(random, shard.on)}`;
  const actions: Record<Action, () => unknown> = {
    join: () => join(scenario),
    decommission: () => request(scenario, "nodes.decommission", { name: node.name }),
    drain: () => request(scenario, "nodes.drain", { name: node.name }),
    kill: () => node.isReachable && breakNode(scenario, node, "kill", Number.POSITIVE_INFINITY),
    createKeyspace: () => createKeyspace(scenario),
    deleteKeyspace: () => request(scenario, "keyspaces.delete", { name: createKeyspace(scenario) }),
    rebalance: () => request(scenario, "rebalance", {}),
    move: () => {
      const to = [node, ...cluster.nodes.values()].find((other) => !shard.on.includes(other.id));
      return request(scenario, "shards.move", { id, from: holder, to: to?.name });
    },
    scatter: () => request(scenario, "shards.scatter", { id }),
    transfer: () => request(scenario, "shards.transferLeader", { id, to: holder }),
    split: () => request(scenario, "shards.split", { id, ways: 2 + random.below(3) }),
    merge: () => {
      const neighbour = cluster.shards.find(({ descriptor }) => areNeighbours(descriptor, shard.descriptor));
      return request(scenario, "shards.merge", { id, with: neighbour?.id });
    },
    setReplicas: () => {
      const setting = pickOne(random, ["replicas", "placement_replicas"] as const);
      const changes = { [setting]: cluster.log.state.settings[setting] === 3 ? 5 : 3 };
      return request(scenario, "config.set", { changes });
    },
    none: () => {},
  };
  actions[action]();
}

function request(scenario: Scenario, operation: string, parameters: Record<string, unknown>): AdminResponse {
  scenario.disturb(`${operation} ${JSON.stringify(parameters)}`);
  const response = scenario.cluster.admin(operation, parameters);
  scenario.disturb(response.kind === "error" ? `rejected: ${response.detail}` : "accepted");
  if (response.kind !== "error") scenario.count(operation);
  return response;
}

function join(scenario: Scenario): void {
  const { cluster, plan, random } = scenario;
  for (let left = pickOne(random, [1, 1, 2, 3]); left > 0; left--) {
    const { name } = cluster.join(nodeSpecOf(plan, cluster.nodes.size));
    scenario.disturb(`${name} joins`);
  }
}

/** @returns the keyspace's name */
function createKeyspace(scenario: Scenario): string {
  const { cluster, random } = scenario;
  const name = `k${scenario.events.length}`;
  cluster.run(noticedAfterMs);
  const isSteady = Math.max(scenario.disturbedMs, scenario.scheduledMs) <= scenario.nowMs - noticedAfterMs;
  const { scheduledMs } = scenario;
  const partition = pickOne(random, ["hash", "range"]);
  const response = request(scenario, "keyspaces.create", { name, partition, shards: 1 + random.below(8) });
  const hasMetFault = scenario.scheduledMs !== scheduledMs;
  if (response.kind === "error" && isSteady && !hasMetFault && canHoldNewShard(cluster))
    throw new Violation("a quorum suffices for a new keyspace", response.detail);
  return name;
}
