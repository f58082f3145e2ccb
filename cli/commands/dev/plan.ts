import type { Partition } from "#node/config";
import { UsageError } from "../../args/setting.ts";

/** The flags of `kvorum dev`. Undefined selects the default. */
export interface DevWishes {
  readonly nodes: number | undefined;
  readonly shards: number | undefined;
  readonly replicas: number | undefined;
  readonly partition: Partition | undefined;
  readonly httpPort: number;
  readonly natsPort: number;
}

/** The cluster that earlier runs left in the data directory. */
export interface HeldData {
  readonly nodes: number;
  readonly shards: number;
  readonly replicas: number;
  readonly partition: Partition;
}

/** The cluster that will run. */
export interface DevPlan {
  readonly nodes: number;
  readonly shards: number;
  readonly replicas: number;
  readonly partition: Partition;
  readonly httpPort: number;
  readonly natsPort: number;
  /** One line for each flag that is ignored. */
  readonly notes: readonly string[];
}

const defaultNodes = 3;
const defaultShards = 16;

/** The largest odd number up to 3 that does not exceed `nodes`. A group never stays at an even size (R10). */
export function defaultReplicas(nodes: number): number {
  return nodes >= 3 ? 3 : 1;
}

/** @throws UsageError if the flags conflict with each other or with the existing cluster */
export function planDev(wishes: DevWishes, held: HeldData | undefined): DevPlan {
  const nodes = wishes.nodes ?? Math.max(defaultNodes, held?.nodes ?? 0);
  if (held !== undefined && nodes < held.nodes) {
    throw new UsageError(
      `--nodes ${nodes}: the existing cluster has ${held.nodes} nodes: pass --nodes ${held.nodes}, or --fresh to start over`,
    );
  }
  const replicas = held?.replicas ?? wishes.replicas ?? defaultReplicas(nodes);
  for (const count of [replicas, wishes.replicas ?? replicas]) {
    if (count > nodes) throw new UsageError(`--replicas ${count}: the cluster has only ${nodes} nodes`);
  }
  checkPorts(wishes, nodes);
  return {
    nodes,
    shards: held?.shards ?? wishes.shards ?? defaultShards,
    replicas,
    partition: held?.partition ?? wishes.partition ?? "hash",
    httpPort: wishes.httpPort,
    natsPort: wishes.natsPort,
    notes: held === undefined ? [] : notesOn(wishes, held),
  };
}

function checkPorts(wishes: DevWishes, nodes: number): void {
  const last = wishes.httpPort + nodes - 1;
  if (last > 65_535)
    throw new UsageError(`--http-port ${wishes.httpPort}: ${nodes} nodes would need ports up to ${last}`);
  if (wishes.natsPort >= wishes.httpPort && wishes.natsPort <= last) {
    throw new UsageError(
      `--nats-port ${wishes.natsPort}: the nodes serve HTTP on ${wishes.httpPort} to ${last}`,
    );
  }
}

function notesOn(wishes: DevWishes, held: HeldData): readonly string[] {
  return (["shards", "replicas", "partition"] as const)
    .filter((what) => wishes[what] !== undefined && wishes[what] !== held[what])
    .map(
      (what) =>
        `--${what} ${wishes[what]} is ignored: the existing cluster was created with ${held[what]} (pass --fresh to start over)`,
    );
}

/** Exponential back-off for a node that keeps crashing at start-up. A node that ran for a while gets the base delay. */
export function restartDelayMs(livedMs: number, deathsInARow: number): number {
  const first = 2000;
  return livedMs > 5000 ? first : Math.min(30_000, first * 2 ** Math.max(0, deathsInARow - 1));
}
