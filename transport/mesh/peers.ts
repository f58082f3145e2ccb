import type { Address, BootId } from "#proto";
import type { Sender } from "../transport.ts";

interface Peer {
  sender: Sender | undefined;
  /** Boot ids of the processes that preceded `sender.boot`, oldest first. */
  readonly retired: BootId[];
  lastSeenMs: number | undefined;
  /** The epoch of our own connection when this peer was last seen. */
  seenEpoch: number;
  absent: boolean;
  isSaturated: boolean;
  doubt: Doubt | undefined;
}

/** A run of "no responders" reports for one peer. Any packet from the peer ends it. */
export interface Doubt {
  /** The time from the first report until the earliest verdict. */
  readonly waitMs: number;
  reports: number;
  /** Whether `waitMs` has passed. */
  isDue: boolean;
}

const reportsMin = 3;
/** The reports must span this share of a lease, which is longer than a reconnect to NATS takes. */
const spanPerLease = 0.75;
/**
 * Voters ignore a campaign for 1.1 leases after their last contact (R17), so an earlier verdict is useless.
 */
const silencePerLease = 1.125;

/**
 * A superseded process is reinstated if it still sends and its successor has been silent for this long.
 * Otherwise a single packet with a wrong boot id would lock it out permanently (R40). Packets of a dead
 * process arrive sooner, if at all.
 */
const reinstateAfterMs = 500;

/** Superseded boot ids kept per address. The network never buffers packets from more processes than this. */
const retiredMax = 8;

export interface AbsenceRule {
  /** The duration of a leader's lease, from which the waits before a verdict are derived. */
  readonly leaseMs: number;
  /** Minimum age of our own connection. After a server restart, all peers briefly appear absent. */
  readonly minConnectionAgeMs: number;
}

export type PeerStatus =
  /** The packet is from the known process. */
  | "same"
  /** The first packet from this address, from a new process, or since the peer was declared absent. */
  | "up"
  /** The packet is from a superseded process and must be dropped. */
  | "stale";

/** Tracks the current process at each address, when it was last seen, and whether it is absent (R21). */
export class PeerTable {
  readonly #peers = new Map<Address, Peer>();
  readonly #rule: AbsenceRule;

  constructor(rule: AbsenceRule) {
    this.#rule = rule;
  }

  /**
   * Records a received packet.
   * @param epoch - the epoch of the connection that received it; undefined for the bulk connection, which R21
   *   ignores
   */
  onPacket(address: Address, boot: BootId, nowMs: number, epoch: number | undefined): PeerStatus {
    const peer = this.#peers.get(address) ?? this.#add(address);
    const before = peer.sender?.boot;
    if (before !== boot) {
      const retired = peer.retired.indexOf(boot);
      if (retired >= 0) {
        if (nowMs - (peer.lastSeenMs ?? nowMs) < reinstateAfterMs) return "stale";
        peer.retired.splice(retired, 1);
      }
      if (before !== undefined) peer.retired.push(before);
      if (peer.retired.length > retiredMax) peer.retired.shift();
      peer.sender = { address, boot };
    }
    const up = before !== boot || peer.absent;
    peer.lastSeenMs = nowMs;
    if (epoch !== undefined) peer.seenEpoch = epoch;
    peer.absent = false;
    peer.doubt = undefined;
    return up ? "up" : "same";
  }

  /**
   * Records a "no responders" report for `address`.
   * @param connectedForMs - age of our connection
   * @returns the run that the report belongs to; undefined if it does not count
   */
  noResponders(address: Address, nowMs: number, epoch: number, connectedForMs: number): Doubt | undefined {
    const peer = this.#peers.get(address);
    if (peer === undefined || peer.absent) return undefined;
    const { leaseMs, minConnectionAgeMs } = this.#rule;
    if (peer.seenEpoch !== epoch || connectedForMs < minConnectionAgeMs) return undefined;
    const silentMs = nowMs - (peer.lastSeenMs ?? nowMs);
    const waitMs = Math.max(spanPerLease * leaseMs, silencePerLease * leaseMs - silentMs);
    peer.doubt ??= { waitMs, reports: 0, isDue: false };
    peer.doubt.reports++;
    return peer.doubt;
  }

  /** Whether the run has not ended. */
  isOpen(address: Address, doubt: Doubt): boolean {
    return this.#peers.get(address)?.doubt === doubt;
  }

  /** @returns true if the peer has just become absent, which happens once until it is seen again */
  conclude(address: Address, doubt: Doubt): boolean {
    const peer = this.#peers.get(address);
    if (peer?.doubt !== doubt || doubt.reports < reportsMin) return false;
    peer.doubt = undefined;
    peer.absent = true;
    return true;
  }

  /** Ends all runs, which are meaningless on a new connection. */
  resetAbsence(): void {
    for (const peer of this.#peers.values()) peer.doubt = undefined;
  }

  sender(address: Address): Sender | undefined {
    return this.#peers.get(address)?.sender;
  }

  lastSeenMs(address: Address): number | undefined {
    return this.#peers.get(address)?.lastSeenMs;
  }

  setSaturated(address: Address, isSaturated: boolean): void {
    const peer = this.#peers.get(address);
    if (peer !== undefined) peer.isSaturated = isSaturated;
  }

  isSaturated(address: Address): boolean {
    return this.#peers.get(address)?.isSaturated === true;
  }

  forget(address: Address): void {
    this.#peers.delete(address);
  }

  #add(address: Address): Peer {
    const peer: Peer = {
      sender: undefined,
      retired: [],
      lastSeenMs: undefined,
      seenEpoch: -1,
      absent: false,
      isSaturated: false,
      doubt: undefined,
    };
    this.#peers.set(address, peer);
    return peer;
  }
}
