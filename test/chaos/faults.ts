import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";
import type { Cluster, Member } from "../support/launcher/cluster.ts";

/** A fault that can be injected into a cluster and then healed. */
export interface Fault {
  readonly name: string;
  /** The relative probability of being drawn. */
  readonly weight: number;
  /** Picks its targets. Two concurrent faults never share a target. */
  readonly pickTargets: (random: Random, cluster: Cluster) => readonly Target[];
  /** Breaks the targets, waits, and restores them. */
  readonly run: (random: Random, targets: readonly Target[], cluster: Cluster) => Promise<void>;
}

/** More shards than a watch token can list. */
const shardsMax = 80;

export type Target = Member | "nats";

export const pause = (random: Random, fromMs: number, toMs: number): Promise<void> =>
  delay(fromMs + random.below(toMs - fromMs + 1));

export function pick(random: Random, from: readonly Member[], count: number): Member[] {
  const rest = [...from];
  return Array.from({ length: count }, () => rest.splice(random.below(rest.length), 1)).flat();
}

export const one = (random: Random, { members }: Cluster): readonly Target[] => pick(random, members, 1);
export const membersOf = (targets: readonly Target[]): Member[] =>
  targets.filter((target): target is Member => target !== "nats");

async function killAndStart(random: Random, targets: readonly Target[]): Promise<void> {
  await Promise.all(membersOf(targets).map((member) => member.kill()));
  await pause(random, 0, 5000);
  for (const member of membersOf(targets)) member.start();
}

export const killFaults: readonly Fault[] = [
  { name: "kill -9", weight: 5, pickTargets: one, run: killAndStart },
  {
    name: "kill -9 of two at once",
    weight: 2,
    pickTargets: (random, cluster) => pick(random, cluster.members, 2),
    run: killAndStart,
  },
  {
    name: "kill -9 of everything",
    weight: 1,
    pickTargets: (_, cluster) => [...cluster.members, "nats"],
    run: async (random, targets, cluster) => {
      await cluster.killAll();
      await pause(random, 0, 1000);
      await cluster.nats.restart();
      for (const member of membersOf(targets)) member.start();
    },
  },
];

/** Faults that need only control over the processes. */
export const processFaults: readonly Fault[] = [
  ...killFaults,
  {
    name: "kill -9 during restart",
    weight: 2,
    pickTargets: one,
    run: async (random, targets) => {
      for (let i = 0; i < 3; i++) {
        await killAndStart(random, targets);
        await pause(random, 100, 1500);
      }
    },
  },
  {
    name: "SIGSTOP",
    weight: 4,
    pickTargets: one,
    run: async (random, targets) => {
      for (const member of membersOf(targets)) member.process.signal("SIGSTOP");
      // Pauses on the scale of the lease, of an election timeout, and of the time after which a node counts
      // as down.
      await pause(random, 50, [500, 2000, 12_000][random.below(3)] ?? 500);
      for (const member of membersOf(targets)) member.process.signal("SIGCONT");
    },
  },
  {
    name: "SIGSTOP, then kill -9",
    weight: 1,
    pickTargets: one,
    run: async (random, targets) => {
      for (const member of membersOf(targets)) member.process.signal("SIGSTOP");
      await pause(random, 100, 3000);
      await killAndStart(random, targets);
    },
  },
  {
    name: "SIGTERM",
    weight: 3,
    pickTargets: one,
    run: async (random, targets) => {
      await Promise.all(membersOf(targets).map((member) => member.terminate()));
      await pause(random, 0, 2000);
      for (const member of membersOf(targets)) member.start();
    },
  },
  {
    name: "NATS killed",
    weight: 3,
    pickTargets: () => ["nats"],
    run: async (random, _, { nats }) => {
      await nats.kill();
      await pause(random, 0, [50, 1000, 4000][random.below(3)] ?? 50);
      await nats.restart();
    },
  },
  {
    name: "a split",
    weight: 4,
    pickTargets: () => [],
    run: async (random, _, cluster) => {
      const shards = await cluster.shards().catch(() => []);
      const shard = shards[random.below(shards.length || 1)];
      const member = cluster.members.find(({ running }) => running);
      if (shard === undefined || member === undefined || shards.length >= shardsMax) return;
      // The split may be rejected because the shard is busy or has no leader. That is harmless.
      await member.client.call("POST", `/v1/admin/shards/${shard.id}/split`).catch(() => undefined);
    },
  },
];

/** Draws a fault by weight. */
export function drawFault(random: Random, faults: readonly Fault[]): Fault {
  const total = faults.reduce((sum, { weight }) => sum + weight, 0);
  let left = random.below(total);
  for (const fault of faults) {
    left -= fault.weight;
    if (left < 0) return fault;
  }
  throw new Error("no fault was drawn");
}
