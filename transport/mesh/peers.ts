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
  noResponders: number;
  firstNoRespondersMs: number;
}

/**
 * A superseded process is reinstated if it still sends and its successor has been silent for this long.
 * Otherwise a single packet with a wrong boot id would lock it out permanently (R40). Packets of a dead
 * process arrive sooner, if at all.
 */
const reinstateAfterMs = 500;

/** Superseded boot ids kept per address. The network never buffers packets from more processes than this. */
const retiredMax = 8;

export interface AbsenceRule {
  /** "No responders" must persist for the lease duration, so that the absent node's leases have expired. */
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
    peer.noResponders = 0;
    return up ? "up" : "same";
  }

  /**
   * Records a "no responders" reply for `address`.
   * @param sentMs - when the last heartbeat was sent; the reply's latency does not count as time of absence
   * @param connectedForMs - age of our connection
   * @returns true if the peer has just become absent, which happens once until it is seen again
   */
  noResponders(address: Address, sentMs: number, epoch: number, connectedForMs: number): boolean {
    const peer = this.#peers.get(address);
    if (peer === undefined || peer.absent) return false;
    if (peer.seenEpoch !== epoch || connectedForMs < this.#rule.minConnectionAgeMs) return false;
    if (peer.noResponders === 0) peer.firstNoRespondersMs = sentMs;
    peer.noResponders++;
    if (peer.noResponders < 3 || sentMs - peer.firstNoRespondersMs < this.#rule.leaseMs) return false;
    peer.absent = true;
    return true;
  }

  /** Resets the "no responders" counts, which are meaningless on a new connection. */
  resetAbsence(): void {
    for (const peer of this.#peers.values()) peer.noResponders = 0;
  }

  sender(address: Address): Sender | undefined {
    return this.#peers.get(address)?.sender;
  }

  lastSeenMs(address: Address): number | undefined {
    return this.#peers.get(address)?.lastSeenMs;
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
      noResponders: 0,
      firstNoRespondersMs: 0,
    };
    this.#peers.set(address, peer);
    return peer;
  }
}
