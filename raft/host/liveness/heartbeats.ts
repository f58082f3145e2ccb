import type { NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { Registry } from "../group/registry.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Writer } from "../io/writer.ts";
import type { Failover } from "./failover.ts";
import type { Health } from "./health.ts";
import { heartbeatCodec, type RetainedLog } from "./heartbeat-payload.ts";
import type { Liveness } from "./liveness.ts";

interface HeartbeatsParts {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly health: Health;
  readonly writer: Writer;
  readonly failStop: FailStop;
  readonly retainedLogs: () => readonly RetainedLog[];
}

/** Sends this node's heartbeats to every node that shares a group with it. */
export class Heartbeats {
  readonly #parts: HeartbeatsParts;

  constructor(parts: HeartbeatsParts) {
    this.#parts = parts;
  }

  /** Runs on every tick. */
  refreshIfChanged(): void {
    if (this.#parts.registry.membersChanged) this.refresh();
  }

  /** Recomputes the set of peers and sends them a heartbeat immediately. */
  refresh(): void {
    this.#parts.registry.noteMembersRead();
    const peers = new Set<NodeId>();
    for (const group of this.#parts.registry.all()) {
      for (const replica of group.members.all()) {
        const node = group.members.nodeOf(replica);
        if (node !== undefined && node !== this.#parts.nodeId) peers.add(node);
      }
      // A new replica knows no members yet. Its leader sends a snapshot only once it knows that this node has
      // free space (ADR 12).
      if (!group.initialised && group.leaderNode !== undefined) peers.add(group.leaderNode);
    }
    this.#parts.liveness.setPeers(peers, () => this.#payload());
  }

  /** A node with a stalled disk sends no heartbeat, so that other nodes take over (R8). */
  #payload(): Uint8Array | undefined {
    if (this.#parts.failStop.stopped || this.#parts.writer.isSlow) return undefined;
    const { sinceSyncMs } = this.#parts.writer;
    const { draining } = this.#parts.failover;
    const { ailment, syncMs, cold, writeBytesPerS, roundTrips, slowness } = this.#parts.health;
    return heartbeatCodec.encode({
      wallMicros: this.#parts.clock.wallMicros(),
      sinceSyncMs,
      draining,
      ailment,
      syncMs,
      cold,
      writeBytesPerS: Number.isFinite(writeBytesPerS) ? writeBytesPerS : undefined,
      retainedLogs: this.#parts.retainedLogs(),
      ...this.#parts.liveness.nextRoundTripFields(),
      roundTrips,
      isSlow: slowness !== undefined,
      isResting: this.#parts.liveness.isResting,
    });
  }
}
