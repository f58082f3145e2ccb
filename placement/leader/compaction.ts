import {
  addressOf,
  encode,
  FieldReader,
  type GroupId,
  type NodeId,
  placementMethods,
  tryDecode,
} from "#proto";
import type { GroupHost } from "#raft/host";
import type { PlacementDependencies } from "../dependencies.ts";
import type { Model } from "../model/model.ts";

/**
 * Log compaction on request. The placement leader calls every node that holds a replica, and each node calls
 * its Raft host. Compaction is idempotent, so placement's log records only that it took place.
 * @module
 */

/** A node that does not respond within this time is not counted. */
const timeoutMs = 3_000;

/** Compacts the local logs of these groups. `done` receives the number of compacted replicas. */
export function compactHere(
  host: Pick<GroupHost, "compact">,
  groups: readonly GroupId[],
  done: (count: number) => void,
): void {
  let left = groups.length;
  let count = 0;
  if (left === 0) return done(0);
  for (const group of groups) {
    host.compact(group, (compacted) => {
      left -= 1;
      if (compacted) count += 1;
      if (left === 0) done(count);
    });
  }
}

/** Requests compaction of these shards from every node that is up. */
export function compactEverywhere(
  rpc: PlacementDependencies["rpc"],
  model: Model,
  shards: readonly GroupId[],
  done: (count: number) => void,
): void {
  const wanted = holders(model, shards);
  let left = wanted.size;
  let count = 0;
  if (left === 0) return done(0);
  for (const [node, groups] of wanted) {
    rpc.call(addressOf(node), placementMethods.compact, encode([groups]), timeoutMs, (result) => {
      left -= 1;
      if (result.ok) count += tryDecode(readCount, result.body) ?? 0;
      if (left === 0) done(count);
    });
  }
}

function holders(model: Model, shards: readonly GroupId[]): Map<NodeId, GroupId[]> {
  const held = new Map<NodeId, GroupId[]>();
  for (const id of shards) {
    for (const { nodeId } of model.shards.get(id)?.descriptor.replicas ?? []) {
      if (model.nodes.get(nodeId)?.liveness !== "up") continue;
      held.getOrInsert(nodeId, []).push(id);
    }
  }
  return held;
}

/** @throws ProtocolError */
function readCount(body: Uint8Array): number {
  return FieldReader.of(body, "compaction response").integer();
}

/** @throws ProtocolError */
export function readCompaction(body: Uint8Array): GroupId[] {
  return FieldReader.of(body, "compaction").list((id) => new FieldReader([id], "group").integer(1));
}
