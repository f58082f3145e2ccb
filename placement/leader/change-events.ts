import type { GroupId, NodeId } from "#proto";
import { isJoining } from "../model/conditions.ts";
import type { Liveness } from "../model/liveness.ts";
import { type Model, nameOf } from "../model/model.ts";
import { type Steps, visitInSteps } from "../model/steps.ts";
import type { EventRing } from "../state/events.ts";

/** Emits an event for each change of a node's liveness or a shard's leader. The log records neither. */
export class ChangeEvents {
  readonly #ring: EventRing;
  readonly #liveness = new Map<NodeId, Liveness>();
  readonly #leaders = new Map<GroupId, NodeId>();

  constructor(ring: EventRing) {
    this.#ring = ring;
  }

  *emit(model: Model, rebuilt: Iterable<GroupId>): Steps {
    this.#emitLiveness(model);
    yield* visitInSteps(rebuilt, (id) => this.#emitLeader(model, id));
  }

  #emitLiveness(model: Model): void {
    for (const [id, node] of model.nodes) {
      const { liveness, reported, row } = node;
      const before = this.#liveness.get(id);
      if (before === liveness || isJoining(model, node)) continue;
      this.#liveness.set(id, liveness);
      // At the start of a term, a node that is up is not an event.
      if (before === undefined && liveness === "up") continue;
      const silentMs = Math.round(
        reported === undefined ? (model.ages.nodes.get(id) ?? 0) : model.nowMs - reported.lastSeenMs,
      );
      const isDisconnected = silentMs < model.settings.suspect_after_ms;
      const silence = isDisconnected ? "has disconnected" : `has not reported for ${silentMs} ms`;
      const reason = `${row.name} ${liveness === "up" ? "is reporting again" : silence}`;
      this.#ring.add({ atMicros: model.wallMicros, kind: `node_${liveness}`, reason, node: id });
    }
  }

  #emitLeader(model: Model, id: GroupId): void {
    if (!model.shards.has(id)) this.#leaders.delete(id);
    const leader = model.shards.get(id)?.leader;
    if (leader === undefined) return;
    const before = this.#leaders.get(id);
    if (before === leader.nodeId) return;
    this.#leaders.set(id, leader.nodeId);
    if (before === undefined) return;
    const reason = `the leader changed from ${nameOf(model, before)} to ${nameOf(model, leader.nodeId)} in term ${leader.term}`;
    this.#ring.add({
      atMicros: model.wallMicros,
      kind: "leader_change",
      reason,
      shard: id,
      node: leader.nodeId,
    });
  }
}
