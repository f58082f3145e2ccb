import type { NodeId, ReplicaId } from "#proto";
import type { Entry, Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import { bytesOf, type Outbox } from "../io/outbox.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { Quiescing } from "../liveness/quiescing.ts";

/** A deferred message is sent after all if the first follower has not responded for this long. */
export const hedgeMs = 5;
/**
 * A resting node looks for late responses whenever it works, and sets a timer only for this time. Node wakes
 * the process even for a cancelled timer, so one of `hedgeMs` would cost nearly every request a wake-up.
 */
export const restingHedgeMs = 25;
/** Both followers get an exchange at once this often, so that the faster one becomes the first. */
const raceEveryMs = 1_000;
/** A node that serves reads as a follower gets entries at once for this long, because reads wait for them. */
const readerMs = 1_000;
/** The limit on the deferred appends for one node. */
const deferredBytesMax = 64 * 1024;

/** The followers of a group with three voters. The leader and `first` form the quorum. */
export interface Pair {
  readonly first: ReplicaId;
  readonly firstNode: NodeId;
  readonly second: ReplicaId;
  readonly secondNode: NodeId;
}

/** Which of two nodes responded first most recently. All groups with followers on both share it. */
interface Order {
  firstNode: NodeId;
  racedMs: number;
}

interface Deferred {
  readonly group: Group;
  readonly pair: Pair;
  readonly message: Message;
  readonly sinceMs: number;
  isSent: boolean;
}

interface Peer {
  appends: Deferred[];
  bytes: number;
  /** When the node last requested a read index. */
  readMs: number;
  /** The order of each pair of followers, by the other node of the pair, if that has the higher id. */
  readonly orders: Map<NodeId, Order>;
}

interface DeferralParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly outbox: Outbox;
  readonly liveness: Liveness;
  readonly quiescing: Quiescing;
}

/**
 * Defers the messages that a quorum does not need (ADR 62). A leader with two followers sends each append and
 * each read confirmation to the faster one. The other gets the appends in one batch at the next tick, and the
 * confirmation not at all. If the first does not respond within `hedgeMs`, the other gets both.
 *
 * The core regards a deferred message as sent. Raft tolerates any delay or loss, so safety is not involved.
 */
export class Deferral {
  readonly #parts: DeferralParts;
  readonly #peers = new Map<NodeId, Peer>();
  /** The deferred messages whose copies the first follower may not have acknowledged, oldest first. */
  readonly #watched: Deferred[] = [];
  #isTimerSet = false;

  constructor(parts: DeferralParts) {
    this.#parts = parts;
  }

  /** @returns undefined if both followers must get this turn's messages at once */
  pairOf(group: Group): Pair | undefined {
    const { core, members } = group;
    if (!core.committedInTerm || core.transferTarget !== 0) return undefined;
    const one = otherVoter(group, 0);
    const other = otherVoter(group, one);
    const oneNode = members.nodeOf(one);
    const otherNode = members.nodeOf(other);
    if (one === 0 || oneNode === undefined || otherNode === undefined) return undefined;
    const { liveness, clock } = this.#parts;
    if (!liveness.isLive(oneNode) || !liveness.isLive(otherNode)) return undefined;
    const order = this.#orderOf(oneNode, otherNode);
    const nowMs = clock.nowMs();
    if (nowMs - order.racedMs >= raceEveryMs) {
      order.racedMs = nowMs;
      return undefined;
    }
    return order.firstNode === oneNode
      ? { first: one, firstNode: oneNode, second: other, secondNode: otherNode }
      : { first: other, firstNode: otherNode, second: one, secondNode: oneNode };
  }

  /**
   * Takes over a message for the second follower if the first gets a copy.
   * @param messages - all that the group sends in this turn
   */
  defers(group: Group, pair: Pair, message: Message, messages: readonly Message[]): boolean {
    if (message.to !== pair.second || !isDeferrable(message)) return false;
    if (!messages.some((other) => other.to === pair.first && isCopy(other, message))) return false;
    const sinceMs = this.#parts.clock.nowMs();
    const deferred: Deferred = { group, pair, message, sinceMs, isSent: false };
    if (message.kind === "append") {
      const peer = this.#peerOf(pair.secondNode);
      const bytes = peer.bytes + bytesOf(message);
      if (sinceMs - peer.readMs < readerMs || bytes > deferredBytesMax) return false;
      peer.appends.push(deferred);
      peer.bytes = bytes;
    }
    this.#watched.push(deferred);
    this.#setTimer(this.#parts.liveness.isResting ? restingHedgeMs : hedgeMs);
    return true;
  }

  /**
   * A resting leader defers the commit index for the first follower too. That follower would apply the
   * previous write while a request waits for its response, and it applies several at once for little more.
   */
  forFirst(group: Group, { first, firstNode }: Pair, message: Message): Message {
    const { clock, liveness } = this.#parts;
    if (!liveness.isResting || group.quiesced || !isDeferrable(message)) return message;
    if (clock.nowMs() - this.#peerOf(firstNode).readMs < readerMs) return message;
    group.core.noteCommitSent(first, 0);
    return { ...message, commit: 0 };
  }

  /** Keeps appends in order, and sends the entries for which a follower's read would wait. */
  beforeSend(node: NodeId, { kind }: Message): void {
    if (kind === "append" || kind === "readIndexResponse") this.#sendAppends(node);
  }

  /** Notes which follower responds first, and which nodes serve reads. */
  beforeStep(group: Group, node: NodeId, message: Message, nowMs: number): void {
    if (message.kind === "readIndex") this.#peerOf(node).readMs = nowMs;
    else if (message.kind === "appendResponse" || message.kind === "heartbeatResponse") {
      const other = otherVoter(group, message.from);
      const otherNode = isFirstResponse(group, other, message) ? group.members.nodeOf(other) : undefined;
      if (otherNode !== undefined) this.#orderOf(node, otherNode).firstNode = node;
    }
  }

  /**
   * Runs in each turn and with each confirmation of reads, after the received messages are stepped (R15).
   * @param allAppends - sends them even if the quorum does not need them
   */
  sendDue(allAppends: boolean): void {
    if (allAppends) for (const node of this.#peers.keys()) this.#sendAppends(node);
    if (this.#watched.length === 0) return;
    const dueMs = this.#parts.clock.nowMs() - hedgeMs;
    let ended = 0;
    for (const deferred of this.#watched) {
      if (isNeeded(deferred)) {
        if (deferred.sinceMs > dueMs) {
          this.#setTimer(Math.ceil(deferred.sinceMs - dueMs));
          break;
        }
        this.#hedge(deferred);
      }
      ended += 1;
    }
    this.#watched.splice(0, ended);
  }

  #hedge(deferred: Deferred): void {
    const { outbox, quiescing } = this.#parts;
    const { group, message, pair } = deferred;
    if (message.kind === "append") return this.#sendAppends(pair.secondNode);
    deferred.isSent = true;
    outbox.add(pair.secondNode, group.group, message, quiescing.flagOf(group, message));
  }

  /** All messages share one timer. It causes a turn only if a response is missing. */
  #setTimer(afterMs: number): void {
    if (this.#isTimerSet) return;
    this.#isTimerSet = true;
    this.#parts.clock.after(afterMs, () => {
      this.#isTimerSet = false;
      const oldest = this.#watched.find(isNeeded);
      if (oldest === undefined) return;
      const leftMs = oldest.sinceMs + hedgeMs - this.#parts.clock.nowMs();
      if (leftMs > 0) this.#setTimer(Math.ceil(leftMs));
      else this.#parts.scheduler.schedule();
    });
  }

  /** Sends one append per group, with the current commit index, so that the follower applies it at once. */
  #sendAppends(node: NodeId): void {
    const peer = this.#peers.get(node);
    if (peer === undefined || peer.bytes === 0) return;
    const { outbox } = this.#parts;
    const runs = new Map<Group, Run>();
    for (const deferred of peer.appends) {
      const { group, message } = deferred;
      deferred.isSent = true;
      if (!leadsStill(deferred)) continue;
      const run = runs.get(group);
      if (run !== undefined && continues(run, message)) run.entries.push(...(message.entries ?? []));
      else {
        if (run !== undefined) outbox.add(node, group.group, appendOf(group, run));
        runs.set(group, { head: message, entries: [...(message.entries ?? [])] });
      }
    }
    for (const [group, run] of runs) outbox.add(node, group.group, appendOf(group, run));
    peer.appends = [];
    peer.bytes = 0;
    outbox.flushEntries(node);
  }

  #peerOf(node: NodeId): Peer {
    const known = this.#peers.get(node);
    if (known !== undefined) return known;
    const peer: Peer = { appends: [], bytes: 0, readMs: Number.NEGATIVE_INFINITY, orders: new Map() };
    this.#peers.set(node, peer);
    return peer;
  }

  #orderOf(one: NodeId, other: NodeId): Order {
    const { orders } = this.#peerOf(Math.min(one, other));
    const known = orders.get(Math.max(one, other));
    if (known !== undefined) return known;
    const order: Order = { firstNode: one, racedMs: Number.NEGATIVE_INFINITY };
    orders.set(Math.max(one, other), order);
    return order;
  }
}

/** Consecutive appends of one group and term. */
interface Run {
  readonly head: Message;
  readonly entries: Entry[];
}

function continues({ head, entries }: Run, { to, index }: Message): boolean {
  return to === head.to && index === entries.at(-1)?.index;
}

function appendOf({ core }: Group, { head, entries }: Run): Message {
  const { from, to, term, index, logTerm, sentAtMs } = head;
  return { kind: "append", to, index, logTerm, entries, commit: core.commit, sentAtMs, from, term };
}

/** A voter other than this replica and `except`; 0 unless this replica leads exactly three voters. */
function otherVoter({ core, replica }: Group, except: ReplicaId): ReplicaId {
  const { voters, outgoing } = core.conf;
  if (core.role !== "leader" || voters.length !== 3 || outgoing.length > 0) return 0;
  if (except !== 0 && !voters.includes(except)) return 0;
  for (const voter of voters) if (voter !== replica && voter !== except) return voter;
  return 0;
}

/** A configuration change can make the second follower part of the quorum, so it is not deferred. */
function isDeferrable({ kind, context, entries }: Message): boolean {
  if (kind === "heartbeat") return context !== undefined;
  return entries !== undefined && entries.length > 0 && entries.every((entry) => entry.kind === "normal");
}

function isCopy(a: Message, b: Message): boolean {
  return (
    a.kind === b.kind &&
    a.index === b.index &&
    a.context === b.context &&
    a.entries?.length === b.entries?.length
  );
}

/** Whether a response acknowledges something that the follower `other` has not. */
function isFirstResponse({ core }: Group, other: ReplicaId, response: Message): boolean {
  const acknowledged = core.acknowledgedBy(other);
  if (acknowledged === undefined || response.reject === true) return false;
  const { index, context } = response;
  return context === undefined
    ? (index ?? 0) > acknowledged.match
    : Number(context) > acknowledged.confirmedRead;
}

/** The commit index of a later term says nothing about the entries of an earlier leader's append. */
function leadsStill({ group, message }: Deferred): boolean {
  return !group.closed && group.core.role === "leader" && group.core.term === message.term;
}

/** Whether the quorum still lacks the first follower's response to its copy. */
function isNeeded(deferred: Deferred): boolean {
  if (deferred.isSent || !leadsStill(deferred)) return false;
  const { index = 0, entries, context } = deferred.message;
  const acknowledged = deferred.group.core.acknowledgedBy(deferred.pair.first);
  if (acknowledged === undefined) return true;
  return entries === undefined
    ? acknowledged.confirmedRead < Number(context)
    : acknowledged.match < index + entries.length;
}
