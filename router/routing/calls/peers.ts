import type { NodeId } from "#proto";
import type { Clock } from "#runtime";

/** For how long a node that was silent or gone is asked only when nobody else is left, ms. */
const suspectMs = 1_000;
/** For how long a measured round trip is believed; then the node is tried again, ms. */
const roundTripFreshMs = 10_000;
/**
 * Silent for this long a node is asked through another one that still names it as leader: after an election that would be
 * true no more, ms.
 */
const lostMs = 1_500;
/** For how long nobody tries whether a node is back that another one reaches, ms. */
const relayedMs = 10_000;

interface Peer {
  lastAnswerMs: number;
  /** Since when it has been suspect, and until when. */
  suspectSinceMs: number;
  suspectUntilMs: number;
  /** Since when nothing was heard of it, as far as suspicion tells. */
  lostSinceMs: number;
  /** Who reaches it meanwhile. */
  relay: NodeId | undefined;
  /** Smoothed, of reads that a single replica answers. */
  roundTripMs: number;
  measuredAtMs: number;
}

/** What this router has seen of the nodes: who is silent, who is near. Hints, never a verdict. */
export class Peers {
  readonly #clock: Clock;
  readonly #lastHeardMs: (node: NodeId) => number | undefined;
  readonly #peers = new Map<NodeId, Peer>();

  /** @param lastHeardMs - when anything at all came from a node */
  constructor(clock: Clock, lastHeardMs: (node: NodeId) => number | undefined) {
    this.#clock = clock;
    this.#lastHeardMs = lastHeardMs;
  }

  answered(node: NodeId): void {
    const peer = this.#peer(node);
    peer.lastAnswerMs = this.#clock.nowMs();
    peer.suspectUntilMs = 0;
  }

  /** It has answered what was sent at `sentAtMs`, without asking anybody else. */
  measured(node: NodeId, sentAtMs: number): void {
    const peer = this.#peer(node);
    const roundTripMs = this.#clock.nowMs() - sentAtMs;
    peer.roundTripMs = peer.measuredAtMs === 0 ? roundTripMs : peer.roundTripMs * 0.8 + roundTripMs * 0.2;
    peer.measuredAtMs = this.#clock.nowMs();
  }

  /** Its process is gone, or our way to it. */
  gone(node: NodeId): void {
    this.#suspect(node, this.#peer(node));
  }

  /** `relay` names `node` as a leader: it reaches a node that we may not. */
  reaches(relay: NodeId, node: NodeId): void {
    const peer = this.#peers.get(node);
    const nowMs = this.#clock.nowMs();
    if (peer === undefined || !this.isSuspect(node) || nowMs - peer.lostSinceMs < lostMs) return;
    peer.relay = relay;
    peer.suspectUntilMs = nowMs + relayedMs;
  }

  /** Who was to pass things on to a node does not reach it either. */
  noWay(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (peer !== undefined) peer.relay = undefined;
  }

  /** Whom to ask for a node: itself, or while it is suspect one that reaches it, if any is known. */
  wayTo(node: NodeId): NodeId | undefined {
    if (!this.isSuspect(node)) return node;
    const relay = this.#peers.get(node)?.relay;
    return relay === undefined || this.isSuspect(relay) ? undefined : relay;
  }

  /** A request sent at `sinceMs` has no answer: suspect, unless anything was heard of the node since (R42). */
  silent(node: NodeId, sinceMs: number): void {
    const peer = this.#peer(node);
    if (peer.lastAnswerMs <= sinceMs && (this.#lastHeardMs(node) ?? 0) <= sinceMs) this.#suspect(node, peer);
  }

  isSuspect(node: NodeId): boolean {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.suspectUntilMs === 0 || peer.suspectUntilMs <= this.#clock.nowMs())
      return false;
    return (this.#lastHeardMs(node) ?? 0) <= peer.suspectSinceMs;
  }

  /** Estimated round trip in ms; 0 for one not measured lately, so that it gets tried. */
  roundTripMs(node: NodeId): number {
    const peer = this.#peers.get(node);
    if (peer === undefined || this.#clock.nowMs() - peer.measuredAtMs > roundTripFreshMs) return 0;
    return peer.roundTripMs;
  }

  #suspect(node: NodeId, peer: Peer): void {
    const nowMs = this.#clock.nowMs();
    const heardMs = Math.max(peer.lastAnswerMs, this.#lastHeardMs(node) ?? 0);
    if (heardMs >= peer.lostSinceMs) {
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
        lastAnswerMs: -1,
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
