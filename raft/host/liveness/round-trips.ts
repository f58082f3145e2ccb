import type { NodeId } from "#proto";
import { restFactor } from "#transport";
import type { Echo, RoundTripFields } from "./heartbeat-payload.ts";

/** All peers receive the same heartbeat, so they take turns, and its size does not grow with their number. */
export const echoesMax = 4;
/** The round trip of a window is the one that is reached during this share of it: the 90th percentile. */
const tailShare = 0.1;

interface Sample {
  readonly roundTripMs: number;
  /** The time since the previous heartbeat, which is the sample's weight. */
  readonly spanMs: number;
}

interface Peer {
  /** The `sentMs` of its latest heartbeat. */
  sentMs: number;
  receivedMs: number;
  /** The time within which its next heartbeat is due. */
  intervalMs: number;
  /** The round trip of its latest echo. */
  echoedMs: number | undefined;
  samples: Sample[];
}

/**
 * Measures the round trip to each peer with timestamps that heartbeats echo, as RTCP does. No message is
 * added, and no two clocks are compared. The wait for a late heartbeat counts as a round trip, because a
 * request would have waited as long for the pause or the loss that delayed it.
 */
export class RoundTrips {
  readonly #self: NodeId;
  readonly #heartbeatMs: number;
  /** In the order in which they get their next echo. */
  readonly #peers: Map<NodeId, Peer> = new Map();

  constructor(self: NodeId, heartbeatMs: number) {
    this.#self = self;
    this.#heartbeatMs = heartbeatMs;
  }

  onHeartbeat(node: NodeId, { sentMs, echoes, isSparse }: RoundTripFields, nowMs: number): void {
    if (sentMs === undefined) return this.forget(node);
    const intervalMs = this.#heartbeatMs * (isSparse === true ? restFactor : 1);
    const peer = this.#peers.get(node) ?? {
      sentMs,
      receivedMs: nowMs,
      intervalMs,
      echoedMs: undefined,
      samples: [],
    };
    this.#peers.set(node, peer);
    const spanMs = nowMs - peer.receivedMs;
    const lateMs = spanMs - peer.intervalMs;
    peer.intervalMs = intervalMs;
    peer.sentMs = sentMs;
    peer.receivedMs = nowMs;
    const echo = echoes?.find((one) => one.node === this.#self);
    // Clock drift can make the difference negative, and so can an echo for this node's previous process.
    if (echo !== undefined) peer.echoedMs = Math.max(0, nowMs - echo.sentMs);
    if (peer.echoedMs === undefined) return;
    peer.samples.push({ roundTripMs: Math.max(peer.echoedMs, lateMs), spanMs });
  }

  forget(node: NodeId): void {
    this.#peers.delete(node);
  }

  /**
   * The echoes for the next heartbeat. An echo is credited with at most one interval of waiting, so that a
   * peer also measures the loss of its own heartbeats.
   */
  nextEchoes(nowMs: number): readonly Echo[] {
    const due: [NodeId, Peer][] = [];
    for (const entry of this.#peers) {
      if (due.length === echoesMax) break;
      due.push(entry);
    }
    for (const [node, peer] of due) {
      this.#peers.delete(node);
      this.#peers.set(node, peer);
    }
    return due.map(([node, { sentMs, receivedMs, intervalMs }]) => ({
      node,
      sentMs: Math.floor(sentMs + Math.min(nowMs - receivedMs, intervalMs)),
    }));
  }

  /** The latest round trip to the nearer half of the peers, which make a majority with this node. */
  get majorityMs(): number {
    const echoedMs = [...this.#peers.values()].flatMap((peer) => peer.echoedMs ?? []).sort((a, b) => a - b);
    return echoedMs[Math.ceil(echoedMs.length / 2) - 1] ?? 0;
  }

  /** Ends a window. @returns its round trip to each peer that was measured in it, in ms */
  takeWindow(): ReadonlyMap<NodeId, number> {
    const roundTripsMs = new Map<NodeId, number>();
    for (const [node, peer] of this.#peers) {
      const roundTripMs = tailOf(peer.samples);
      if (roundTripMs !== undefined) roundTripsMs.set(node, roundTripMs);
      peer.samples = [];
    }
    return roundTripsMs;
  }
}

function tailOf(samples: readonly Sample[]): number | undefined {
  let leftMs = tailShare * samples.reduce((sumMs, { spanMs }) => sumMs + spanMs, 0);
  for (const { roundTripMs, spanMs } of samples.toSorted((a, b) => b.roundTripMs - a.roundTripMs)) {
    leftMs -= spanMs;
    if (leftMs <= 0) return Math.round(roundTripMs);
  }
  return undefined;
}
