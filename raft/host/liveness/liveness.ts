import { type Ailment, addressOf, ailments, encode, FieldReader, type NodeId, nodeOf } from "#proto";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { HostTiming } from "../config.ts";

/** The payload of a node heartbeat. */
export interface Beat {
  readonly wallMicros: number;
  /** Time since its last completed sync, ms (R8). */
  readonly sinceSyncMs: number;
  /** The node is giving up its leaderships and may stop at any moment, so it must not receive new ones (R35). */
  readonly draining: boolean;
  readonly ailment?: Ailment | undefined;
  /** Its recent sync latency, ms. */
  readonly syncMs?: number | undefined;
}

/** The penalty of a draining node (R35), which is higher than that of any disk condition. */
export const mostReluctant: number = ailments.length + 1;

/**
 * How unsuitable a node is as a leader: 0 if healthy, higher with a slow disk, higher still with a full one (R39), and
 * highest while draining. Leaderships move to nodes with a lower penalty.
 */
export function reluctanceOf({ draining, ailment }: Pick<Beat, "draining" | "ailment">): number {
  if (draining) return mostReluctant;
  return ailment === undefined ? 0 : ailments.indexOf(ailment) + 1;
}

export function encodeBeat(beat: Beat): Uint8Array {
  const { wallMicros, sinceSyncMs, draining, ailment = null, syncMs = null } = beat;
  return encode([wallMicros, sinceSyncMs, draining, ailment, syncMs]);
}

/** @throws ProtocolError */
export function decodeBeat(body: Uint8Array): Beat {
  const f = FieldReader.of(body, "heartbeat");
  return {
    wallMicros: f.integer(),
    sinceSyncMs: f.number(),
    draining: f.boolean(),
    ailment: f.optional((r) => r.choice(ailments)),
    syncMs: f.optional((r) => r.number()),
  };
}

/**
 * The failure detector. A peer is suspected after an election timeout without a heartbeat, or when NATS reports no
 * responders under the conditions of R21. Liveness is tracked per node, not per group.
 */
export class Liveness {
  readonly #clock: Clock;
  readonly #transport: Transport;
  readonly #timing: HostTiming;
  readonly #peers: Set<NodeId> = new Set();
  /** The monotonic time in ms since which each peer has been suspected. */
  readonly #suspected: Map<NodeId, number> = new Map();
  readonly #knownSinceMs: Map<NodeId, number> = new Map();
  readonly #beats: Map<NodeId, Beat & { readonly atMs: number }> = new Map();

  readonly #withoutSpace: Set<NodeId> = new Set();

  constructor(clock: Clock, transport: Transport, timing: HostTiming) {
    this.#clock = clock;
    this.#transport = transport;
    this.#timing = timing;
  }

  setPeers(peers: ReadonlySet<NodeId>, body: () => Uint8Array | undefined): void {
    const nowMs = this.#clock.nowMs();
    this.#peers.clear();
    for (const node of peers) {
      this.#peers.add(node);
      if (!this.#knownSinceMs.has(node)) this.#knownSinceMs.set(node, nowMs);
    }
    for (const node of [...this.#knownSinceMs.keys()]) {
      if (peers.has(node)) continue;
      this.#knownSinceMs.delete(node);
      this.#suspected.delete(node);
      this.#beats.delete(node);
      this.#withoutSpace.delete(node);
    }
    this.#transport.heartbeat([...peers].map(addressOf), body);
  }

  /** A peer's latest heartbeat, with the local time of arrival. */
  beat(node: NodeId): (Beat & { readonly atMs: number }) | undefined {
    return this.#beats.get(node);
  }

  /** Ignores nodes that are not peers: their heartbeats would not be refreshed and would go stale. */
  onBeat(node: NodeId, beat: Beat): void {
    if (!this.#peers.has(node)) return;
    this.#beats.set(node, { ...beat, atMs: this.#clock.nowMs() });
    if (beat.ailment === "no_space") this.#withoutSpace.add(node);
    else this.#withoutSpace.delete(node);
  }

  /** The penalty from the node's latest heartbeat, or 0 if none has arrived. */
  reluctance(node: NodeId): number {
    const beat = this.#beats.get(node);
    return beat === undefined ? 0 : reluctanceOf(beat);
  }

  /** Whether the disk of any peer is full. */
  get anyWithoutSpace(): boolean {
    return this.#withoutSpace.size > 0;
  }

  /** The sync latencies that live peers have reported, in ms. */
  syncsMs(): readonly number[] {
    const known: number[] = [];
    for (const [node, { syncMs }] of this.#beats) {
      if (syncMs !== undefined && !this.#suspected.has(node)) known.push(syncMs);
    }
    return known;
  }

  get anySuspected(): boolean {
    return this.#suspected.size > 0;
  }

  isSuspected(node: NodeId): boolean {
    return this.#suspected.has(node);
  }

  /** Whether the node is known and not suspected. The local node is always live. */
  isLive(node: NodeId | undefined): boolean {
    return node !== undefined && !this.#suspected.has(node);
  }

  /** Counts only heartbeats, not other packets, because a node with a stalled disk withholds only heartbeats (R8). */
  lastHeardMs(node: NodeId): number | undefined {
    return this.#beats.get(node)?.atMs;
  }

  /** Called when NATS reports no responders for `address`. @returns the node, if it is newly suspected */
  absent(address: string): NodeId | undefined {
    const node = nodeOf(address);
    if (node === undefined || !this.#peers.has(node) || this.#suspected.has(node)) return undefined;
    this.#suspected.set(node, this.#clock.nowMs());
    return node;
  }

  /** Must run after the sockets have been polled (R15). @returns the newly suspected and the recovered peers */
  judge(): { readonly lost: readonly NodeId[]; readonly back: readonly NodeId[] } {
    const nowMs = this.#clock.nowMs();
    const lost: NodeId[] = [];
    const back: NodeId[] = [];
    for (const node of this.#peers) {
      const heardMs = this.lastHeardMs(node) ?? this.#knownSinceMs.get(node) ?? nowMs;
      const sinceMs = this.#suspected.get(node);
      if (sinceMs !== undefined) {
        if (heardMs > sinceMs) {
          this.#suspected.delete(node);
          back.push(node);
        }
      } else if (nowMs - heardMs > this.#timing.electionMinMs) {
        this.#suspected.set(node, heardMs);
        lost.push(node);
      }
    }
    return { lost, back };
  }
}
