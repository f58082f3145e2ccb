import { type NodeId, tiers } from "#proto";
import { leaderLoadOf } from "../model/load.ts";
import {
  type Checker,
  type GroupModel,
  isCaughtUp,
  isIdle,
  isSendingSnapshot,
  type Model,
  nameOf,
} from "../model/model.ts";
import { groupsInCooldown, hasJustLeft, targetsInCooldown } from "../model/transfer-cooldowns.ts";
import { beginTransfer } from "../operators/create.ts";
import type { Command } from "../state/commands.ts";
import { tierOfNode } from "../state/tiers.ts";

/** A node is hot if its leaders serve at least this many requests per second, or half of `split_qps`, … */
const hotPerSecond = 500;
/** … and at least this multiple of the mean of all nodes. */
const hotFactor = 1.5;
/** The minimum fraction of the load gap that a transfer must close. */
const minimumGain = 0.2;
/** A leader stays for this long after any transfer, so that it does not follow short changes of the load. */
const cooldownMs = 60_000;

interface Led {
  readonly shard: GroupModel;
  /** The requests per second that move with the leadership. */
  readonly load: number;
  readonly isCoolingDown: boolean;
}

interface Swap {
  readonly hot: Led;
  /** A shard whose leader moves the other way, to keep the leader counts balanced. */
  readonly cold?: Led;
  readonly from: NodeId;
  readonly to: NodeId;
}

/**
 * Transfers the leader of a busy shard from a hot node to a less loaded one of its tier. If that would
 * unbalance the leader counts, the leader of a quiet shard moves the other way. Each step narrows the load
 * gap, so the process converges.
 */
export const balanceHotShards: Checker = (model) => {
  if (!model.settings.rebalance_enabled) return [];
  if ([...model.state.operations.values()].some((row) => row.state === "running")) return [];
  const failedTargets = targetsInCooldown(model);
  const settled = [...model.nodes.values()]
    .filter((node) => node.settled && !failedTargets.has(node.row.id))
    .map((node) => node.row.id);
  return tiers.flatMap((tier) =>
    relieveHottest(
      model,
      settled.filter((node) => tierOfNode(model.state, node) === tier),
    ),
  );
};

function relieveHottest(model: Model, nodes: readonly NodeId[]): Command[] {
  if (nodes.length < 2) return [];
  const led = new Map(nodes.map((node) => [node, [] as Led[]]));
  const loads = new Map<NodeId, number>();
  const load = (node: NodeId): number => loads.get(node) ?? 0;
  const coolingDown = groupsInCooldown(model, cooldownMs);
  for (const shard of model.shards.values()) {
    const node = shard.leader?.nodeId;
    if (node === undefined || !led.has(node)) continue;
    const entry = { shard, load: leaderLoadOf(model, shard), isCoolingDown: coolingDown.has(shard.id) };
    led.get(node)?.push(entry);
    loads.set(node, load(node) + entry.load);
  }
  const byLoad = [...nodes].sort((a, b) => load(b) - load(a) || a - b);
  const [from] = byLoad;
  if (from === undefined) return [];
  const mean = byLoad.reduce((sum, node) => sum + load(node), 0) / byLoad.length;
  const rateMin = Math.min(hotPerSecond, model.settings.split_qps / 2);
  if (load(from) < rateMin || load(from) < hotFactor * mean) return [];
  const peers = new Set(
    led.get(from)?.flatMap(({ shard }) => shard.descriptor.replicas.map((r) => r.nodeId)),
  );
  for (const to of byLoad.slice(1).reverse()) {
    if (!peers.has(to)) continue;
    const swap = bestSwap(model, led, from, to, load(from) - load(to));
    if (swap !== undefined) return commandsOf(model, swap, load(from), load(to));
  }
  return [];
}

function bestSwap(
  model: Model,
  led: ReadonlyMap<NodeId, readonly Led[]>,
  from: NodeId,
  to: NodeId,
  gap: number,
): Swap | undefined {
  const mine = led.get(from) ?? [];
  const theirs = led.get(to) ?? [];
  const numbers = [...led].map(
    ([node, shards]) => shards.length + (node === to ? 1 : node === from ? -1 : 0),
  );
  const needsSwap = Math.max(...numbers) - Math.min(...numbers) > 1;
  const hot = mine
    .filter((shard) => canLead(model, shard, to))
    .sort((a, b) => b.load - a.load || a.shard.id - b.shard.id);
  const quiet = theirs
    .filter((shard) => canLead(model, shard, from))
    .sort((a, b) => a.load - b.load || a.shard.id - b.shard.id);
  const [cold] = quiet;
  if (needsSwap && cold === undefined) return undefined;
  for (const shard of hot) {
    const moved = shard.load - (needsSwap && cold !== undefined ? cold.load : 0);
    // Too large a transfer only reverses the gap, and too small a transfer is not worth its pause.
    if (moved <= 0 || moved > gap * (1 - minimumGain) || 2 * moved < gap * minimumGain) continue;
    return { hot: shard, from, to, ...(needsSwap && cold !== undefined ? { cold } : {}) };
  }
  return undefined;
}

function canLead(model: Model, { shard, isCoolingDown }: Led, node: NodeId): boolean {
  if (isCoolingDown || hasJustLeft(model, shard.id, node) || isSendingSnapshot(shard)) return false;
  const replica = shard.descriptor.replicas.find((r) => r.nodeId === node && r.role === "voter");
  return replica !== undefined && isIdle(shard) && isCaughtUp(shard, replica.replicaId);
}

function commandsOf(
  model: Model,
  { hot, cold, from, to }: Swap,
  fromLoad: number,
  toLoad: number,
): Command[] {
  const rates = `${nameOf(model, from)} serves ${Math.round(fromLoad)} requests/s and ${nameOf(model, to)} serves ${Math.round(toLoad)}`;
  const reason = `${rates}: transfer the leader of hot shard ${hot.shard.id} (${Math.round(hot.load)} requests/s)`;
  const background = true;
  const away = beginTransfer(hot.shard, to, { reason, background });
  const back =
    cold === undefined
      ? undefined
      : beginTransfer(cold.shard, from, {
          reason: `${rates}: transfer the leader of shard ${cold.shard.id} in exchange for hot shard ${hot.shard.id}`,
          background,
        });
  return [away, back].filter((command) => command !== undefined);
}
