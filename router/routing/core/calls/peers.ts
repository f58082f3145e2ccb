import { ReadSpreader, saturatedMsMax } from "#client/shared";
import type { NodeId } from "#proto";
import type { Clock } from "#runtime";

/** How long an unresponsive or unreachable node is used only as a last resort. */
const suspectMs = 1_000;
/** How long a round-trip measurement stays valid. After that, the node is tried again. */
const roundTripFreshMs = 10_000;
/**
 * A leader is contacted through a relay only after this long without a packet from it. Had it failed, an
 * election would have replaced it by then, and its followers would no longer name it.
 */
const lostMs = 1_500;
/** How long a relay is used before the direct path is tried again. */
const relayedMs = 10_000;

interface Peer {
  lastResponseMs: number;
  /** Start and end of the current suspicion. */
  suspectSinceMs: number;
  suspectUntilMs: number;
  /** Start of the current run of suspicions with no packet in between. */
  lostSinceMs: number;
  /** A node that can still reach this one. */
  relay: NodeId | undefined;
  /** Moving average over reads that a single replica serves. */
  roundTripMs: number;
  measuredAtMs: number;
}

/**
 * Tracks which nodes are unresponsive, near or saturated. These are routing hints: correctness never depends
 * on them.
 */
export class PeerHints {
  readonly spreader: ReadSpreader<NodeId>;
  readonly #clock: Clock;
  readonly #lastSeenMs: (node: NodeId) => number | undefined;
  readonly #peers = new Map<NodeId, Peer>();

  /**
   * @param lastSeenMs - when the last packet of any kind arrived from a node
   * @param isSaturated - whether that packet has said that the node has no CPU time left
   */
  constructor(
    clock: Clock,
    lastSeenMs: (node: NodeId) => number | undefined,
    isSaturated: (node: NodeId) => boolean = () => false,
  ) {
    this.spreader = new ReadSpreader(
      (node, nowMs) => isSaturated(node) && nowMs - (lastSeenMs(node) ?? 0) < saturatedMsMax,
    );
    this.#clock = clock;
    this.#lastSeenMs = lastSeenMs;
  }

  recordResponse(node: NodeId): void {
    const peer = this.#peer(node);
    peer.lastResponseMs = this.#clock.nowMs();
    peer.suspectUntilMs = 0;
  }

  /** Records the round trip of a request that the node served without contacting other nodes. */
  recordRoundTrip(node: NodeId, sentAtMs: number): void {
    const peer = this.#peer(node);
    const roundTripMs = this.#clock.nowMs() - sentAtMs;
    peer.roundTripMs = peer.measuredAtMs === 0 ? roundTripMs : peer.roundTripMs * 0.8 + roundTripMs * 0.2;
    peer.measuredAtMs = this.#clock.nowMs();
  }

  /** The node's process is down, or there is no path to it. */
  recordUnreachable(node: NodeId): void {
    this.#suspect(node, this.#peer(node));
  }

  /** `relay` named `node` as a leader, so it can reach a node that this router perhaps cannot. */
  recordRelay(relay: NodeId, node: NodeId): void {
    const peer = this.#peers.get(node);
    const nowMs = this.#clock.nowMs();
    if (peer === undefined || !this.isSuspect(node) || nowMs - peer.lostSinceMs < lostMs) return;
    peer.relay = relay;
    peer.suspectUntilMs = nowMs + relayedMs;
  }

  /** The relay cannot reach `node` either. */
  clearRelay(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (peer !== undefined) peer.relay = undefined;
  }

  /** The node itself or, while it is suspect, its relay. Undefined if it then has no usable relay. */
  nextHop(node: NodeId): NodeId | undefined {
    if (!this.isSuspect(node)) return node;
    const relay = this.#peers.get(node)?.relay;
    return relay === undefined || this.isSuspect(relay) ? undefined : relay;
  }

  /** A request sent at `sinceMs` has no response. A node that has been silent since becomes suspect (R42). */
  recordTimeout(node: NodeId, sinceMs: number): void {
    const peer = this.#peer(node);
    if (peer.lastResponseMs <= sinceMs && (this.#lastSeenMs(node) ?? 0) <= sinceMs) this.#suspect(node, peer);
  }

  isSuspect(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.suspectUntilMs === 0 || peer.suspectUntilMs <= this.#clock.nowMs())
      return false;
    return (this.#lastSeenMs(node) ?? 0) <= peer.suspectSinceMs;
  }

  /** Whether a packet has arrived from the node lately, and no request to it has failed since. */
  isKnownUp(node: NodeId): boolean {
    const lastSeenMs = Math.max(this.#lastSeenMs(node) ?? -1, this.#peers.get(node)?.lastResponseMs ?? -1);
    return lastSeenMs >= 0 && this.#clock.nowMs() - lastSeenMs < suspectMs && !this.isSuspect(node);
  }

  /** The estimated round trip. 0 if there is no recent measurement, so that the node gets tried. */
  roundTripMs(node: NodeId): number {
    const peer = this.#peers.get(node);
    if (peer === undefined || this.#clock.nowMs() - peer.measuredAtMs > roundTripFreshMs) return 0;
    return peer.roundTripMs;
  }

  #suspect(node: NodeId, peer: Peer): void {
    const nowMs = this.#clock.nowMs();
    const lastSeenAtMs = Math.max(peer.lastResponseMs, this.#lastSeenMs(node) ?? 0);
    if (lastSeenAtMs >= peer.lostSinceMs) {
      peer.lostSinceMs = nowMs;
      peer.relay = undefined;
    }
    peer.suspectSinceMs = nowMs;
    peer.suspectUntilMs = nowMs + (peer.relay === undefined ? suspectMs : relayedMs);
  }

  #peer(node: NodeId): Peer {
    let peer = this.#peers.get(node);
    if (peer === undefined) {
      peer = {
        lastResponseMs: -1,
        suspectSinceMs: 0,
        suspectUntilMs: 0,
        lostSinceMs: 0,
        relay: undefined,
        roundTripMs: 0,
        measuredAtMs: 0,
      };
      this.#peers.set(node, peer);
    }
    return peer;
  }
}
