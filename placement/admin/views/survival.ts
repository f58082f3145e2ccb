/** Whether every group, including placement, keeps its quorum after the loss of any host or zone. @module */
import type { ApiType, NodeId } from "#proto";
import { plural } from "#runtime";
import { placementVotersFor } from "../../checkers/membership.ts";
import { cohortsOf } from "../../model/cohorts.ts";
import { conditionOf } from "../../model/conditions.ts";
import { type GroupModel, halves, type Model } from "../../model/model.ts";

export const domainKinds = ["host", "zone"] as const;
type DomainKind = (typeof domainKinds)[number];

/** The name of each node's failure domain, such as "zone a". */
export type Domains = ReadonlyMap<NodeId, string>;

/** The voters of a group, or of one half of its joint configuration. */
export interface Voters {
  readonly all: readonly NodeId[];
  /** The voters that are up and make progress. */
  readonly live: readonly NodeId[];
}

/** The most domains that a text names. */
const namesMax = 3;

/** Returns the voters of each half of the group's configuration, starting with the incoming one. */
export function votersOf(model: Model, group: GroupModel): Voters[] {
  // After a split or an election, healthy replicas are missing from the reports for a moment.
  const isChanging = conditionOf(model, group) === "changing";
  return halves(group.descriptor).map((half) => {
    const live = half
      .filter(({ nodeId }) => model.nodes.get(nodeId)?.liveness === "up" && !group.unsound?.includes(nodeId))
      .filter(({ replicaId }) => isChanging || group.working.has(replicaId));
    return { all: half.map((r) => r.nodeId), live: live.map((r) => r.nodeId) };
  });
}

/** The live voters beyond a majority. Negative without a quorum. */
export function marginOf({ all, live }: Voters): number {
  return live.length - (Math.floor(all.length / 2) + 1);
}

function labelsOf({ nodes }: Model, kind: DomainKind): (string | undefined)[] {
  const members = [...nodes.values()].filter(({ row }) => row.membership !== "decommissioned");
  return members.map(({ row }) => row.labels[kind]);
}

function distinct(labels: readonly (string | undefined)[]): string[] {
  return [...new Set(labels.filter((label) => label !== undefined))];
}

/**
 * Returns undefined unless the labels name several domains, because no other cluster is meant to survive the
 * loss of one. A node without the label is a domain of its own, as it is for the planner.
 */
export function domainsOf(model: Model, kind: DomainKind): Domains | undefined {
  if (distinct(labelsOf(model, kind)).length < 2) return undefined;
  const names = [...model.nodes].map(([id, { row }]) => {
    const label = row.labels[kind];
    return [id, label === undefined ? `node ${row.name}` : `${kind} ${label}`] as const;
  });
  return new Map(names);
}

/** Returns the domain of each live voter without whose domain the group has no quorum. */
export function neededDomains(voters: Voters, domains: Domains): string[] {
  const margin = marginOf(voters);
  const held = voters.live.map((node) => domains.get(node) ?? "");
  return held.filter((domain) => held.filter((other) => other === domain).length > margin);
}

/** Collects the groups that depend on single domains, for one sentence about them. */
export class Exposure {
  /** The number of groups that each of these stands for. */
  readonly #groups = new Map<number, number>();
  readonly #losses = new Set<string>();

  /** @param losses - what the group cannot lose; without any, the group is not counted */
  add(group: GroupModel, losses: readonly string[], count = 1): void {
    if (losses.length > 0) this.#groups.set(group.id, count);
    for (const loss of losses) this.#losses.add(loss);
  }

  /** Undefined if no group is exposed. */
  get text(): string | undefined {
    if (this.#groups.size === 0) return undefined;
    const shards = [...this.#groups.keys()].filter((id) => id !== 0);
    const count = shards.reduce((sum, id) => sum + (this.#groups.get(id) ?? 0), 0);
    const groups = this.#groups.has(0) ? ["placement"] : [];
    if (count > 0) groups.push(count === 1 ? `shard ${shards[0]}` : plural(count, "shard"));
    const losses = [...this.#losses].sort().slice(0, namesMax);
    if (this.#losses.size > namesMax) losses.push(`one of ${this.#losses.size - namesMax} more`);
    return `${groups.join(" and ")} would not survive the loss of ${losses.join(" or ")}`;
  }
}

/** Visits each cohort once. */
export function survivalView(model: Model): Record<DomainKind, ApiType<"Survival">> {
  const checks = domainKinds.flatMap((kind) => {
    const domains = domainsOf(model, kind);
    return domains === undefined ? [] : [{ kind, domains, exposure: new Exposure(), lacksVoters: false }];
  });
  for (const { shard: group, count } of [{ shard: model.placement, count: 1 }, ...cohortsOf(model)]) {
    for (const voters of checks.length === 0 ? [] : votersOf(model, group)) {
      for (const check of checks) {
        const needed = marginOf(voters) < 0 ? [`any ${check.kind}`] : neededDomains(voters, check.domains);
        check.exposure.add(group, needed, count);
        check.lacksVoters ||= needed.length > 0 && voters.live.length < voters.all.length;
      }
    }
  }
  const viewOf = (kind: DomainKind): ApiType<"Survival"> => {
    const check = checks.find((one) => one.kind === kind);
    const labels = labelsOf(model, kind);
    const names = distinct(labels);
    if (check === undefined) {
      const reason = names.length === 0 ? `no node has a ${kind} label` : `${names[0]} is the only ${kind}`;
      return { survives: null, reason };
    }
    const risk = check.exposure.text;
    if (risk !== undefined)
      return { survives: false, reason: `${risk}: ${remedyOf(kind, names.length, check.lacksVoters)}` };
    const caveat = labels.includes(undefined) ? `, if no node without the label shares a ${kind}` : "";
    return {
      survives: true,
      reason: `every group keeps its quorum without any one of ${names.length} ${kind}s${caveat}`,
    };
  };
  return { host: viewOf("host"), zone: viewOf("zone") };
}

function remedyOf(kind: DomainKind, domains: number, lacksVoters: boolean): string {
  if (lacksVoters) return "restore the replicas that are down or lagging";
  if (domains < 3) return `add a node in a third ${kind}`;
  return `keep at least 3 replicas and enough nodes in each ${kind}, and run kvorum rebalance`;
}

/** Warns if placement has fewer voters than some shard should have: a node that starts needs it (R30). */
export function placementWarning(model: Model): string | undefined {
  const voters = halves(model.placement.descriptor)[0]?.length ?? 0;
  const replicas = [...model.state.keyspaces.values()].reduce((most, one) => Math.max(most, one.replicas), 0);
  if (voters >= replicas) return undefined;
  const settings = { ...model.settings, placement_replicas: replicas };
  const canGrow = placementVotersFor({ ...model, settings })?.size === replicas;
  const remedies = [
    ...(model.settings.placement_replicas < replicas
      ? [`run kvorum config set placement_replicas=${replicas}`]
      : []),
    ...(canGrow ? [] : [`have healthy nodes on ${plural(replicas, "host")}`]),
  ];
  // Without a remedy, the further voters are being added.
  return remedies.length === 0
    ? undefined
    : `${weakPlacementText(voters, replicas)}: ${remedies.join(", and ")}`;
}

export function weakPlacementText(voters: number, replicas: number): string {
  const tolerated = (size: number): number => Math.floor((size - 1) / 2);
  const comparison = `placement tolerates ${plural(tolerated(voters), "failure")}, but the data ${tolerated(replicas)}`;
  return `${comparison}; without placement, nothing is repaired and a restarted node serves nothing`;
}
