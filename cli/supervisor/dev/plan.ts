import type { Layout, Partition } from "#node/config";
import { plural } from "#runtime";
import { UsageError } from "../../args/setting.ts";

/** The flags of `kvorum dev`. Undefined selects the default. */
export interface DevSpec {
  readonly nodes: number | undefined;
  readonly shards: number | undefined;
  readonly replicas: number | undefined;
  readonly partition: Partition | undefined;
  /** What a new cluster gets: `shards` and `partition` with their defaults. */
  readonly layout: Layout;
  readonly historyMs?: number | undefined;
  readonly isClosed?: boolean;
  readonly httpPort: number;
  readonly natsPort: number;
}

/** The cluster that earlier runs left in the data directory. */
export interface ExistingCluster {
  readonly nodes: number;
  readonly shards: number;
  readonly replicas: number;
  readonly partition: Partition;
  /** Node 1 has created the cluster and must never bootstrap again, even with an emptied directory (R30). */
  readonly bootstrapped: boolean;
  /** As in `DevPlan`. Releases up to 0.10.0 do not record it. */
  readonly raisesReplicas?: boolean;
}

/** The cluster that will run. */
export interface DevPlan {
  readonly nodes: number;
  readonly shards: number;
  readonly replicas: number;
  readonly partition: Partition;
  /** The cluster began with one replica only for lack of nodes, so its third node raises that to three. */
  readonly raisesReplicas: boolean;
  /** These two apply only when the cluster is created. */
  readonly prefersRange?: true;
  readonly isClosed?: true;
  readonly httpPort: number;
  readonly natsPort: number;
  /** One line for each flag that is ignored. */
  readonly notes: readonly string[];
}

export const devClusterName = "dev";
const defaultNodes = 3;

/** The largest odd number up to 3 that does not exceed `nodes`. A group never stays at an even size (R10). */
export function defaultReplicas(nodes: number): number {
  return nodes >= 3 ? 3 : 1;
}

/** @throws UsageError if the flags conflict with each other or with the existing cluster */
export function planDev(spec: DevSpec, existing: ExistingCluster | undefined): DevPlan {
  const nodes = spec.nodes ?? Math.max(defaultNodes, existing?.nodes ?? 0);
  if (existing !== undefined && nodes < existing.nodes) {
    throw new UsageError(
      `--nodes ${nodes}: the existing cluster has ${plural(existing.nodes, "node")}: pass --nodes ${existing.nodes}, or --fresh to start over`,
    );
  }
  const replicas = existing?.replicas ?? spec.replicas ?? defaultReplicas(nodes);
  for (const count of [replicas, spec.replicas ?? replicas]) {
    if (count > nodes)
      throw new UsageError(`--replicas ${count}: the cluster has only ${plural(nodes, "node")}`);
  }
  checkPorts(spec, nodes);
  const raisesReplicas =
    spec.replicas !== 1 && (existing?.raisesReplicas ?? defaultReplicas(existing?.nodes ?? nodes) === 1);
  const { shards, partition } = existing ?? spec.layout;
  // An interrupted first run leaves an existing cluster that is yet to be created.
  const isSameLayout = shards === spec.layout.shards && partition === spec.layout.partition;
  return {
    nodes,
    shards,
    replicas,
    raisesReplicas,
    partition,
    ...(spec.layout.prefersRange === true && isSameLayout ? { prefersRange: true } : {}),
    ...(spec.isClosed === true && existing?.bootstrapped !== true ? { isClosed: true } : {}),
    httpPort: spec.httpPort,
    natsPort: spec.natsPort,
    notes:
      existing === undefined
        ? []
        : notesOn(spec, raisesReplicas ? { ...existing, replicas: defaultReplicas(nodes) } : existing),
  };
}

function checkPorts(spec: DevSpec, nodes: number): void {
  const last = spec.httpPort + nodes - 1;
  if (last > 65_535)
    throw new UsageError(`--http-port ${spec.httpPort}: ${nodes} nodes would need ports up to ${last}`);
  if (spec.natsPort >= spec.httpPort && spec.natsPort <= last) {
    throw new UsageError(`--nats-port ${spec.natsPort}: the nodes serve HTTP on ${spec.httpPort} to ${last}`);
  }
}

function notesOn(spec: DevSpec, existing: ExistingCluster): readonly string[] {
  const history =
    "--history applies only to a new cluster: change it with kvorum keyspaces set default --history";
  return (["shards", "replicas", "partition"] as const)
    .filter((what) => spec[what] !== undefined && spec[what] !== existing[what])
    .map(
      (what) =>
        `--${what} ${spec[what]} is ignored: the existing cluster was created with ${existing[what]} (pass --fresh to start over)`,
    )
    .concat(spec.historyMs === undefined ? [] : [history]);
}
