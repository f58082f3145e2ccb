import { type Ailment, addressOf, ailments, encode, FieldReader, type NodeId, nodeOf } from "#proto";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { HostTiming } from "../config.ts";

/** What a node says of itself in every heartbeat. */
export interface Beat {
  readonly wallMicros: number;
  /** Time since its last completed sync, ms (R8). */
  readonly sinceSyncMs: number;
  /** It is giving its leaderships away, perhaps to stop at once: nobody should give it one (R35). */
  readonly draining: boolean;
  readonly ailment?: Ailment | undefined;
  /** What a sync took it lately, ms. */
  readonly syncMs?: number | undefined;
}

/** Of a node that drains (R35): more than any ailment. */
export const mostReluctant: number = ailments.length + 1;

/**
 * How little a node wants to lead: 0 gladly, more with a slow disk and yet more with a full one (R39), most while it
 * drains. Leaderships go from where that is more to where it is less.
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
 * Which peers this node believes to be gone: silent for an election timeout, or absent in NATS's own words
 * under the conditions of R21. Liveness is between nodes; groups only ask here.
 */
export class Liveness {
  readonly #clock: Clock;
  readonly #transport: Transport;
  readonly #timing: HostTiming;
  readonly #peers: Set<NodeId> = new Set();
  /** Suspected since, monotonic ms. */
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

  /** The last beat of a peer, with our own clock when it came. */
  beat(node: NodeId): (Beat & { readonly atMs: number }) | undefined {
    return this.#beats.get(node);
  }

  /** One that is no peer is not listened to: what it said would stand long after it has changed. */
  onBeat(node: NodeId, beat: Beat): void {
    if (!this.#peers.has(node)) return;
    this.#beats.set(node, { ...beat, atMs: this.#clock.nowMs() });
    if (beat.ailment === "no_space") this.#withoutSpace.add(node);
    else this.#withoutSpace.delete(node);
  }

  /** As it last said; gladly where it has said nothing yet. */
  reluctance(node: NodeId): number {
    const beat = this.#beats.get(node);
    return beat === undefined ? 0 : reluctanceOf(beat);
  }

  /** Whether the disk of any peer is full. */
  get anyWithoutSpace(): boolean {
    return this.#withoutSpace.size > 0;
  }

  /** What a sync takes the peers that are live and have said so, ms. */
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

  /** Is the node known, and not believed gone? This one always is live. */
  isLive(node: NodeId | undefined): boolean {
    return node !== undefined && !this.#suspected.has(node);
  }

  /** By its heartbeats, not by any packet: a node whose disk hangs keeps those back (R8). */
  lastHeardMs(node: NodeId): number | undefined {
    return this.#beats.get(node)?.atMs;
  }

  /** Nobody listens at this address. @returns the node when that is news */
  absent(address: string): NodeId | undefined {
    const node = nodeOf(address);
    if (node === undefined || !this.#peers.has(node) || this.#suspected.has(node)) return undefined;
    this.#suspected.set(node, this.#clock.nowMs());
    return node;
  }

  /** Judged after the poll (R15). @returns who became suspected, and who was heard again */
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
