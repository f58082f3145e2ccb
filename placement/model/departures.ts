import type { GroupId, NodeId } from "#proto";
import type { PlacementState } from "../state/state.ts";

/** How long a departure is remembered. */
const keptMs = 60_000;

/** When balancing last took each shard's leadership from a node, on the monotonic clock. */
export type Departures = ReadonlyMap<GroupId, ReadonlyMap<NodeId, number>>;

/** The part of the model that the tracker needs. */
interface Observed {
  readonly nowMs: number;
  readonly state: PlacementState;
  readonly shards: ReadonlyMap<
    GroupId,
    { readonly leader?: { readonly nodeId: NodeId; readonly replicaId: number } | undefined }
  >;
}

/** Remembers the sources of background transfers, which their rows omit, during one placement term. */
export class DepartureTracker {
  readonly #departures = new Map<GroupId, Map<NodeId, number>>();

  update({ nowMs, state, shards }: Observed): Departures {
    for (const [group, nodes] of this.#departures) {
      for (const [node, leftMs] of nodes) if (nowMs - leftMs > keptMs) nodes.delete(node);
      if (nodes.size === 0) this.#departures.delete(group);
    }
    for (const row of state.operations.values()) {
      if (row.state !== "running" || row.background !== true) continue;
      const [step] = row.steps;
      const leader = shards.get(row.group)?.leader;
      if (step?.kind !== "transfer" || leader === undefined || leader.replicaId === step.to) continue;
      const nodes = this.#departures.get(row.group) ?? new Map<NodeId, number>();
      this.#departures.set(row.group, nodes.set(leader.nodeId, nowMs));
    }
    return this.#departures;
  }
}
