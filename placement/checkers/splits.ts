import { consulKeyspace, equalBytes, isSameEpoch, type ShardDescriptor, slotsOf } from "#proto";
import { loadOf } from "../model/load.ts";
import { ageOf, type Checker, type GroupModel, isIdle, type Model } from "../model/model.ts";
import { beginSplit } from "../operators/create.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow, Step } from "../state/records.ts";

/** The maximum number of concurrent splits. Each one opens a new group on every node of the shard. */
const splitsMax = 4;
/** The delay before a failed split is retried. */
const failureCooldownMs = 300_000;

/** Records a split after the shard's leader reports the range that results from it. */
export const recordSplits: Checker = (model) => {
  const commands: Command[] = [];
  for (const { id, descriptor, lead } of model.shards.values()) {
    if (lead === undefined || lead.descriptor.epoch.version <= descriptor.epoch.version) continue;
    // A failed or cancelled operation counts too, because its split may already have been in the shard's log.
    const candidates = [...model.state.operations.values()].filter(
      (row) => row.group === id && isDoneBy(splitStep(row), descriptor, lead.descriptor),
    );
    // Attempts at the same boundary leave the same parent, so only the children show which one applied (R32).
    const operation = candidates.find((row) => candidates.length === 1 || hasReportedChild(model, row));
    if (operation !== undefined) commands.push({ name: "shards.split", id: operation.id });
  }
  return commands;
};

/**
 * Compares the ranges, because merges also raise the version. After a split, the parent ends at the first
 * boundary.
 */
function isDoneBy(
  step: ReturnType<typeof splitStep>,
  before: ShardDescriptor,
  after: ShardDescriptor,
): boolean {
  const [end] = step?.boundaries ?? [];
  return (
    step !== undefined &&
    isSameEpoch(step.expected, before.epoch) &&
    end !== undefined &&
    equalBytes(after.end, end) &&
    equalBytes(after.start, before.start)
  );
}

function hasReportedChild({ nodes }: Model, operation: OperationRow): boolean {
  const children = splitStep(operation)?.children ?? [];
  return [...nodes.values()].some(({ reported }) => children.some(({ id }) => reported?.replicas.has(id)));
}

function splitStep({ steps }: OperationRow): Extract<Step, { kind: "split" }> | undefined {
  return steps.find((step) => step.kind === "split");
}

/** Splits shards that have grown beyond `split_bytes`, or whose sustained load exceeds `split_qps`. */
export const checkSplits: Checker = (model) => {
  const { split_bytes: bytesMax, split_qps: rateMax } = model.settings;
  const running = [...model.state.operations.values()].filter(
    (row) => row.kind === "split" && row.state === "running",
  ).length;
  const commands: Command[] = [];
  for (const shard of model.shards.values()) {
    if (running + commands.length >= splitsMax) break;
    const { lead } = shard;
    if (lead === undefined || !isIdle(shard)) continue;
    const rate = loadOf(model, shard)?.sustainedPerSecond ?? 0;
    const isLarge = lead.bytes > bytesMax && lead.isOneKey !== true;
    if (!isLarge && rate <= rateMax) continue;
    if (isUnsplittable(shard) || failedRecently(model, shard)) continue;
    if (isLarge) {
      const reason = `shard ${shard.id} has ${lead.bytes} bytes, more than split_bytes (${bytesMax})`;
      commands.push(beginSplit(shard, reason, { kind: "suggest", by: "size", ways: 2 }));
    } else {
      const reason = `shard ${shard.id} serves ${Math.round(rate)} requests/s, more than split_qps (${rateMax})`;
      commands.push(beginSplit(shard, reason, { kind: "suggest", by: "load", ways: 2 }));
    }
  }
  return commands;
};

function failedRecently(model: Model, { id }: GroupModel): boolean {
  return [...model.state.operations.values()].some(
    (row) =>
      row.group === id &&
      row.kind === "split" &&
      row.state === "failed" &&
      ageOf(model, row) < failureCooldownMs,
  );
}

function isUnsplittable(shard: GroupModel): boolean {
  return isOneSlot(shard) || shard.keyspace?.name === consulKeyspace;
}

export function isOneSlot({ descriptor, keyspace }: GroupModel): boolean {
  if (keyspace?.partition !== "hash") return false;
  const { first, end } = slotsOf(descriptor, keyspace.slots);
  return end - first < 2;
}
