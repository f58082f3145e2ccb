/**
 * Splits and merges of modelled shards. The real state machine's validation decides which take effect.
 * @module
 */
import type { PlacementDependencies } from "#placement";
import {
  type MergeStep,
  mergedDescriptor,
  type ShardDescriptor,
  type SplitCommand,
  splitDescriptors,
} from "#proto";
import { invariant } from "#runtime";
import { validateMergeStep, validateSplit } from "#shard";
import { ModelledGroup, noLoad, type World } from "./group.ts";

type SplitKeyRequest = Parameters<PlacementDependencies["shards"]["suggestSplit"]>[1];

/** The length of a boundary. A range can be halved once for each of its bits. */
const boundaryBytes = { hash: 2, range: 32 };

/** Returns the boundaries that divide the range evenly, or none if it is too narrow. */
export function splitKeys(
  { start, end }: ShardDescriptor,
  { ways, partition, slots }: SplitKeyRequest,
): Uint8Array[] {
  const digits = 2 * boundaryBytes[partition];
  const numberOf = (key: Uint8Array): bigint =>
    BigInt(`0x${Buffer.from(key).toString("hex").padEnd(digits, "0").slice(0, digits)}`);
  const limit = partition === "hash" ? BigInt(slots) : 16n ** BigInt(digits);
  const width = ((end.length === 0 ? limit : numberOf(end)) - numberOf(start)) / BigInt(ways);
  if (width === 0n) return [];
  return Array.from({ length: ways - 1 }, (_, at) => {
    const boundary = numberOf(start) + width * BigInt(at + 1);
    return Buffer.from(boundary.toString(16).padStart(digits, "0"), "hex");
  });
}

/** Each part gets an equal share of the data, and of load that can be divided. */
export function applySplit(world: World, group: ModelledGroup, command: SplitCommand): void {
  if (group.frozen !== undefined || validateSplit(command, group.descriptor) !== undefined) return;
  const { parent, children } = splitDescriptors(command, group.descriptor);
  const ways = children.length + 1;
  const { load } = group;
  group.bytes = Math.round(group.bytes / ways);
  if (load !== noLoad && load.isOneKey !== true)
    group.load = { ...load, writes: load.writes / ways, reads: load.reads / ways };
  for (const descriptor of children) {
    const child = new ModelledGroup(world, descriptor);
    child.bytes = group.bytes;
    child.load = load.isOneKey === true ? noLoad : group.load;
    for (const replica of group.members)
      if (replica.descriptor !== undefined) child.createOn(replica.node.id);
    child.elect(group.leader?.node.id);
  }
  group.commit(parent);
  world.record({ kind: "split", group: group.id });
}

export function applyMergeStep(world: World, group: ModelledGroup, step: MergeStep): void {
  const { descriptor, lastIndex, term } = group;
  if (validateMergeStep(step, descriptor, group.frozen) !== undefined) return;
  if (step.kind === "freeze")
    group.frozen = {
      operation: step.operation,
      target: step.target,
      index: lastIndex + 1,
      term,
      clockMicros: 0,
    };
  if (step.kind === "thaw") group.frozen = undefined;
  if (step.kind === "merge") absorb(world, group, step);
  else group.commit({ ...descriptor, epoch: { ...descriptor.epoch, version: descriptor.epoch.version + 1 } });
  world.record({ kind: step.kind, group: group.id });
}

function absorb(world: World, target: ModelledGroup, step: Extract<MergeStep, { kind: "merge" }>): void {
  const source = world.groups.get(step.source.id);
  invariant(source?.frozen?.index === step.index, "the source of a merge is frozen");
  target.bytes += source.bytes;
  if (source.load !== noLoad) {
    const { writes, reads } = target.load;
    target.load = { ...source.load, writes: writes + source.load.writes, reads: reads + source.load.reads };
  }
  for (const replica of source.members) replica.destroy();
  source.leader = undefined;
  source.load = noLoad;
  world.groups.delete(source.id);
  target.commit(mergedDescriptor(step.source, target.descriptor));
}
