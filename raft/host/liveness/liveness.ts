import { addressOf, type NodeId, nodeOf } from "#proto";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { HostTiming } from "../config.ts";
import {
  type Heartbeat,
  leaderPenaltyOf,
  type RetainedLog,
  type RoundTripFields,
  type RoundTripReport,
} from "./heartbeat-payload.ts";
import { RoundTrips } from "./round-trips.ts";
import type { RoundTripWindow } from "./slow-node.ts";

/**
 * A node with more groups than this tolerates a longer silence, by so much per further group. Its peers stall
 * for longer, and each false suspicion starts thousands of elections that cause the next one. Active groups
 * have their own timeouts, and "no responders" is not delayed.
 */
const promptGroupsMax = 1_000;
const silenceMsPerGroup = 0.4;
/** A longer round trip counts as this one. It also grows without end while a node's own packets are lost. */
const roundTripMsMax = 2_000;

/**
 * The failure detector. A peer is suspected after an election timeout without a heartbeat, or when NATS
 * reports no responders under the conditions of R21. Liveness is tracked per node, not per group.
 */
export class Liveness {
  readonly #clock: Clock;
  readonly #transport: Transport;
  readonly #timing: HostTiming;
  readonly #peers: Set<NodeId> = new Set();
  /** The monotonic time in ms since which each peer has been suspected. */
  readonly #suspected: Map<NodeId, number> = new Map();
  readonly #knownSinceMs: Map<NodeId, number> = new Map();
  readonly #heartbeats: Map<NodeId, Heartbeat & { readonly atMs: number }> = new Map();

  readonly #withoutSpace: Set<NodeId> = new Set();
  /** The rates of the peers that limit writes, in bytes per second. */
  readonly #writeRates: Map<NodeId, number> = new Map();
  /** The logs that each peer has announced since the last call of `takeRetainedLogs`. */
  readonly #retainedLogs: Map<NodeId, readonly RetainedLog[]> = new Map();
  readonly #roundTrips: RoundTrips;
  #isResting = false;
  /** This node and all its peers rest, so its heartbeats have the longer interval. */
  #isSparse = false;

  constructor(self: NodeId, clock: Clock, transport: Transport, timing: HostTiming) {
    this.#roundTrips = new RoundTrips(self, timing.heartbeatMs);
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
      this.#heartbeats.delete(node);
      this.#withoutSpace.delete(node);
      this.#writeRates.delete(node);
      this.#roundTrips.forget(node);
    }
    this.#followPeers();
    this.#transport.heartbeat([...peers].map(addressOf), body);
  }

  /** Whether this node needs no tick between its heartbeats (R143). */
  get isResting(): boolean {
    return this.#isResting;
  }

  beginRest(): void {
    this.#isResting = true;
    this.#followPeers();
  }

  /** The peers get a heartbeat at once, so that they restore their intervals too. */
  endRest(): void {
    this.#isResting = false;
    this.#isSparse = false;
    this.#transport.setResting(false);
  }

  #followPeers(): void {
    const isSparse =
      this.#isResting && this.#peers.values().every((node) => this.#heartbeats.get(node)?.isResting === true);
    if (isSparse === this.#isSparse) return;
    this.#isSparse = isSparse;
    this.#transport.setResting(isSparse);
  }

  /** Whether no peer is suspected, or can become so within this time. */
  arePeersLiveFor(ms: number): boolean {
    const sinceMs = this.#clock.nowMs() + ms - this.#timing.electionMinMs;
    const isRecent = (node: NodeId): boolean => (this.lastHeartbeatMs(node) ?? sinceMs) > sinceMs;
    return !this.anySuspected && this.#peers.values().every(isRecent);
  }

  /** Ignores nodes that are not peers: their heartbeats would not be refreshed and would go stale. */
  onHeartbeat(node: NodeId, heartbeat: Heartbeat): void {
    if (!this.#peers.has(node)) return;
    const atMs = this.#clock.nowMs();
    this.#heartbeats.set(node, { ...heartbeat, atMs });
    this.#roundTrips.onHeartbeat(node, heartbeat, atMs);
    if (heartbeat.ailment === "no_space") this.#withoutSpace.add(node);
    else this.#withoutSpace.delete(node);
    if (heartbeat.writeBytesPerS === undefined) this.#writeRates.delete(node);
    else this.#writeRates.set(node, heartbeat.writeBytesPerS);
    const { retainedLogs = [] } = heartbeat;
    if (retainedLogs.length > 0) this.#retainedLogs.set(node, retainedLogs);
    if (this.#isSparse !== (heartbeat.isResting === true)) this.#followPeers();
  }

  takeRetainedLogs(): readonly RetainedLog[] {
    const logs = [...this.#retainedLogs.values()].flat();
    if (logs.length > 0) this.#retainedLogs.clear();
    return logs;
  }

  /** Whether the peer is live, reports no disk condition, and accepts at least this rate of writes. */
  isHealthy(node: NodeId, bytesPerSMin: number): boolean {
    const hasCondition = this.#heartbeats.get(node)?.ailment !== undefined;
    return this.isLive(node) && !hasCondition && this.writeBytesPerS(node) >= bytesPerSMin;
  }

  /** The penalty from the node's latest heartbeat, or 0 if none has arrived. */
  leaderPenalty(node: NodeId): number {
    const heartbeat = this.#heartbeats.get(node);
    return heartbeat === undefined ? 0 : leaderPenaltyOf(heartbeat);
  }

  /** Whether the peer's latest heartbeat reported a full disk. */
  isWithoutSpace(node: NodeId): boolean {
    return this.#withoutSpace.has(node);
  }

  /** Whether the disk of any peer is full. */
  get anyWithoutSpace(): boolean {
    return this.#withoutSpace.size > 0;
  }

  /** The rate of writes that the peer's latest heartbeat accepts. */
  writeBytesPerS(node: NodeId): number {
    return this.#writeRates.get(node) ?? Number.POSITIVE_INFINITY;
  }

  get anyLimitsWrites(): boolean {
    return this.#writeRates.size > 0;
  }

  /**
   * Whether most live peers of one tier accept writes at this rate, and at most one does not. Two of them may
   * share an overloaded shard with this node.
   */
  mostAccept(bytesPerS: number, ofCold: boolean): boolean {
    const isOfTier = (node: NodeId): boolean => (this.#heartbeats.get(node)?.cold ?? false) === ofCold;
    const live = [...this.#peers].filter((node) => this.isLive(node) && isOfTier(node));
    const slow = live.filter((node) => this.writeBytesPerS(node) < bytesPerS).length;
    return slow <= 1 && 2 * slow < live.length;
  }

  /** The sync latencies that the live peers of one tier have reported, in ms. */
  syncsMs(ofCold: boolean): readonly number[] {
    const known: number[] = [];
    for (const [node, { syncMs, cold = false }] of this.#heartbeats) {
      if (syncMs !== undefined && cold === ofCold && !this.#suspected.has(node)) known.push(syncMs);
    }
    return known;
  }

  /** The fields by which the next heartbeat measures round trips. */
  nextRoundTripFields(): RoundTripFields {
    const nowMs = this.#clock.nowMs();
    return {
      sentMs: Math.floor(nowMs),
      echoes: this.#roundTrips.nextEchoes(nowMs),
      isSparse: this.#isSparse,
    };
  }

  /** Ends a window of round trips, and returns those to the peers of one tier. */
  takeRoundTrips(ofCold: boolean): RoundTripWindow {
    const measured = this.#roundTrips.takeWindow();
    const roundTripsMs: number[] = [];
    const reports: RoundTripReport[] = [];
    for (const [node, { roundTrips, cold = false }] of this.#heartbeats) {
      const measuredMs = measured.get(node);
      if (measuredMs === undefined || cold !== ofCold) continue;
      roundTripsMs.push(measuredMs);
      if (roundTrips !== undefined) reports.push(roundTrips);
    }
    return { roundTripsMs, reports };
  }

  /** The round trip to a majority of the nodes, for the limits that no retry can lengthen (R144). */
  get roundTripMs(): number {
    return Math.min(this.#roundTrips.majorityMs, roundTripMsMax);
  }

  get anySuspected(): boolean {
    return this.#suspected.size > 0;
  }

  isSuspected(node: NodeId): boolean {
    return this.#suspected.has(node);
  }

  /** For how long the node has been suspected; 0 if it is live. */
  suspectedMs(node: NodeId): number {
    const sinceMs = this.#suspected.get(node);
    return sinceMs === undefined ? 0 : this.#clock.nowMs() - sinceMs;
  }

  /** Whether the node is known and not suspected. The local node is always live. */
  isLive(node: NodeId | undefined): boolean {
    return node !== undefined && !this.#suspected.has(node);
  }

  /** Counts only heartbeats, because a node with a stalled disk still sends its other packets (R8). */
  lastHeartbeatMs(node: NodeId): number | undefined {
    return this.#heartbeats.get(node)?.atMs;
  }

  /**
   * Called when NATS reports no responders for `address`.
   * @returns the node, if it is a peer, even a suspected one
   */
  absent(address: string): NodeId | undefined {
    const node = nodeOf(address);
    if (node === undefined || !this.#peers.has(node)) return undefined;
    if (!this.#suspected.has(node)) this.#suspected.set(node, this.#clock.nowMs());
    return node;
  }

  /**
   * Must run after the sockets are polled (R15).
   * @param groups - the number of groups on this node
   * @returns the newly suspected and the recovered peers
   */
  check(groups: number): { readonly lost: readonly NodeId[]; readonly back: readonly NodeId[] } {
    const nowMs = this.#clock.nowMs();
    const silenceMsMax =
      this.#timing.electionMinMs + Math.max(0, groups - promptGroupsMax) * silenceMsPerGroup;
    const lost: NodeId[] = [];
    const back: NodeId[] = [];
    for (const node of this.#peers) {
      const lastSeenMs = this.lastHeartbeatMs(node) ?? this.#knownSinceMs.get(node) ?? nowMs;
      const sinceMs = this.#suspected.get(node);
      if (sinceMs !== undefined) {
        if (lastSeenMs > sinceMs) {
          this.#suspected.delete(node);
          back.push(node);
        }
      } else if (nowMs - lastSeenMs > silenceMsMax) {
        this.#suspected.set(node, lastSeenMs);
        lost.push(node);
      }
    }
    return { lost, back };
  }
}
