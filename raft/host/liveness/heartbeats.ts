import type { NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { Registry } from "../group/registry.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Writer } from "../io/writer.ts";
import type { Failover } from "./failover.ts";
import type { Health } from "./health.ts";
import { encodeBeat, type Liveness } from "./liveness.ts";

/** This node's heartbeats: to every node that has a member of one of its groups. */
export class Heartbeats {
  readonly #nodeId: NodeId;
  readonly #clock: Clock;
  readonly #registry: Registry;
  readonly #liveness: Liveness;
  readonly #failover: Failover;
  readonly #health: Health;
  readonly #writer: Writer;
  readonly #failStop: FailStop;

  constructor(parts: {
    readonly nodeId: NodeId;
    readonly clock: Clock;
    readonly registry: Registry;
    readonly liveness: Liveness;
    readonly failover: Failover;
    readonly health: Health;
    readonly writer: Writer;
    readonly failStop: FailStop;
  }) {
    this.#nodeId = parts.nodeId;
    this.#clock = parts.clock;
    this.#registry = parts.registry;
    this.#liveness = parts.liveness;
    this.#failover = parts.failover;
    this.#health = parts.health;
    this.#writer = parts.writer;
    this.#failStop = parts.failStop;
  }

  /** Once a tick. */
  refreshIfChanged(): void {
    if (this.#registry.membersChanged) this.refresh();
  }

  /** Beats at once, and from now on with the nodes that share a group with this one now. */
  refresh(): void {
    this.#registry.noteMembersRead();
    const peers = new Set<NodeId>();
    for (const group of this.#registry.all()) {
      for (const replica of group.members.all()) {
        const node = group.members.nodeOf(replica);
        if (node !== undefined && node !== this.#nodeId) peers.add(node);
      }
      // A new replica knows no members yet. Its leader sends it a state only if it hears that there is room (ADR 12).
      if (!group.initialised && group.leaderNode !== undefined) peers.add(group.leaderNode);
    }
    this.#liveness.setPeers(peers, () => this.#beat());
  }

  /** R8: a node whose disk does not answer keeps silent, so that others take over. */
  #beat(): Uint8Array | undefined {
    if (this.#failStop.stopped || this.#writer.isSlow) return undefined;
    const { sinceSyncMs } = this.#writer;
    const { draining } = this.#failover;
    const { ailment, syncMs } = this.#health;
    return encodeBeat({ wallMicros: this.#clock.wallMicros(), sinceSyncMs, draining, ailment, syncMs });
  }
}
