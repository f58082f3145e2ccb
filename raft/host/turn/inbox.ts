import { type GroupId, type NodeId, nodeOf } from "#proto";
import type { Message } from "#raft/core";
import type { Clock, Logger } from "#runtime";
import type { Sender, Transport, TransportEvent } from "#transport";
import type { HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { type QuiesceFlag, readMessages } from "../io/wire.ts";
import type { Writer } from "../io/writer.ts";
import type { Failover } from "../liveness/failover.ts";
import { heartbeatCodec } from "../liveness/heartbeat-payload.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { RemovedMembers } from "../membership/removed-members.ts";
import type { HostStats } from "../options.ts";
import { EarlyVotes } from "../replicas/early-votes.ts";
import type { Replicas } from "../replicas/replicas.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import type { SnapshotSender } from "../snapshots/send.ts";
import { type BulkMessage, bulkCodec } from "../snapshots/wire.ts";
import { confirmsReads } from "./confirmations.ts";
import type { Deferral } from "./deferral.ts";
import type { Ticks } from "./ticks.ts";
import { validateMessage } from "./validate-message.ts";

interface Incoming {
  readonly sender: Sender;
  readonly node: NodeId;
  readonly group: GroupId;
  readonly message: Message;
  readonly quiesce: QuiesceFlag;
}

interface InboxParts {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly timing: HostTiming;
  readonly logger: Logger;
  readonly stats: Pick<HostStats, "messagesRefused">;
  readonly failStop: FailStop;
  readonly writer: Pick<Writer, "pressure">;
  readonly scheduler: Scheduler;
  readonly replicas: Replicas;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly quiescing: Quiescing;
  readonly deferral: Deferral;
  readonly ticks: Ticks;
  readonly removed: RemovedMembers;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
}

/** Bounds the messages stepped in one turn, so that other work is not starved (R13). */
const messagesPerTurnMax = 4096;
/** Minimum interval between log lines about rejected messages. */
const logEveryMs = 1_000;

/**
 * Receives messages from other nodes. It steps those that confirm reads at once, and queues the other Raft
 * messages for the next turn. A decoding error propagates to the transport, which counts it and logs the
 * sender. A message that fails validation is rejected here (R40). Any other error is a local fault and stops
 * the node (R11).
 */
export class Inbox {
  readonly #parts: InboxParts;
  readonly #earlyVotes: EarlyVotes<Incoming> = new EarlyVotes();
  #waiting: Incoming[] = [];
  #nextLogMs = Number.NEGATIVE_INFINITY;

  constructor(parts: InboxParts) {
    this.#parts = parts;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Registers the handlers with the transport. */
  open(): void {
    const { transport, failStop, scheduler, liveness } = this.#parts;
    transport.handle("raft", (sender, body) => {
      const node = nodeOf(sender.address);
      if (failStop.stopped || node === undefined) return;
      for (const { group, message, quiesce } of readMessages(body)) {
        const incoming = { sender, node, group, message, quiesce };
        // No message overtakes another: a quiesce request that preceded its append would be declined.
        if (this.isEmpty && confirmsReads(message)) failStop.guarded(() => this.#step(incoming));
        else this.#waiting.push(incoming);
      }
      if (!this.isEmpty) scheduler.schedule();
    });
    transport.handle("bulk", (sender, body) => {
      const node = nodeOf(sender.address);
      if (failStop.stopped || node === undefined) return;
      const bulk = bulkCodec.decode(body);
      failStop.guarded(() => this.#onBulk(sender, node, bulk));
    });
    transport.onHeartbeat((sender, body) => {
      const node = nodeOf(sender.address);
      if (node !== undefined) liveness.onHeartbeat(node, heartbeatCodec.decode(body));
    });
    transport.onEvent((event) => failStop.guarded(() => this.#onEvent(event)));
  }

  clear(): void {
    this.#waiting = [];
  }

  /** Queues the vote requests that arrived before a split's child was opened (R5). */
  onSplitChild({ group, replica }: Group): void {
    this.#waiting.push(...this.#earlyVotes.take(group, replica, this.#parts.clock.nowMs()));
  }

  /** Steps the queued messages, up to the limit per turn. */
  stepWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = waiting.length > messagesPerTurnMax ? waiting.splice(messagesPerTurnMax) : [];
    for (const incoming of waiting) this.#step(incoming);
  }

  #step(incoming: Incoming): void {
    const { sender, node, group: id, message, quiesce } = incoming;
    const { replicas, receiver, removed, quiescing, clock, scheduler } = this.#parts;
    const group = replicas.forMessage(id, message.from, message.to, node, message.kind);
    if (group === undefined || group.installing) {
      // No replica will install the staged chunks.
      if (message.kind === "snapshot" && group === undefined) receiver.discard(id);
      if (group === undefined) this.#earlyVotes.keep(incoming, clock.nowMs());
      return;
    }
    // A leader whose quorum needs this node does not pause (R102).
    if (this.#parts.writer.pressure.isFull && bringsCommands(message)) return;
    const nowMs = clock.nowMs();
    if (this.#waitsForApply(group, incoming, nowMs)) return;
    const why = validateMessage(group, message);
    if (why !== undefined) return this.#reject(incoming, why);
    removed.onMessage(group, message);
    quiescing.wakeForMessage(group, message, quiesce, nowMs);
    this.#parts.deferral.beforeStep(group, node, message, nowMs);
    group.core.step({ kind: "message", message, nowMs });
    const { leader, term } = group.core;
    if (leader === message.from && term === message.term) group.leadership.noteLeaderBoot(sender.boot);
    // The core ignored the snapshot because its log is already up to date.
    if (message.kind === "snapshot" && !group.core.hasPendingSnapshot) receiver.finish(id);
    if (message.kind === "preVote") this.#parts.failover.queue.onPreVote(group, message);
    if (quiesce === "ask") quiescing.quiesceIfAgreed(group, message);
    if (confirmsReads(message)) scheduler.enqueueConfirmation(group);
    else scheduler.enqueue(group);
  }

  /** Whether a message is dropped or delayed because the group's entries wait for their rows (R101). */
  #waitsForApply({ backlog }: Group, incoming: Incoming, nowMs: number): boolean {
    const { message } = incoming;
    // The leader sends the entries again. If a quorum lags, its writers wait.
    if (message.kind === "append") return !backlog.admits(message, nowMs);
    if (message.kind !== "timeoutNow") return false;
    // The target of a transfer could not serve yet, nor campaign before a change of membership is applied.
    const { clock, timing } = this.#parts;
    return backlog.awaitDrain(() => {
      if (clock.nowMs() - nowMs < timing.electionMinMs) this.#waiting.push(incoming);
    });
  }

  #reject({ sender, group, message }: Incoming, why: string): void {
    const { clock, logger, stats, receiver } = this.#parts;
    stats.messagesRefused += 1;
    if (message.kind === "snapshot") receiver.discard(group);
    const nowMs = clock.nowMs();
    if (nowMs < this.#nextLogMs) return;
    this.#nextLogMs = nowMs + logEveryMs;
    const { kind, from, term } = message;
    logger.warn(
      { sender: sender.address, group, kind, from, term, why, total: stats.messagesRefused },
      "rejected an invalid Raft message",
    );
  }

  #onBulk(sender: Sender, node: NodeId, bulk: BulkMessage): void {
    const { replicas, receiver, scheduler } = this.#parts;
    if (bulk.kind !== "chunk") return this.#parts.sender.onMessage(bulk);
    if (bulk.sequence === 0 && this.#parts.writer.pressure.isFull) return;
    const group = replicas.forMessage(bulk.group, bulk.from, bulk.to, node, "snapshot");
    if (group === undefined) return;
    receiver.onChunk(group, node, bulk, (message) => {
      this.#waiting.push({ sender, node, group: bulk.group, message, quiesce: "none" });
      scheduler.schedule();
    });
  }

  #onEvent(event: TransportEvent): void {
    const { failover } = this.#parts;
    if (event.kind === "disconnected") return;
    if (event.kind === "connected") return this.#probe(() => true);
    if (event.kind === "peer_reconnected") return this.#probe((node) => node === nodeOf(event.address));
    // The other peers then send heartbeats too, and find an absent node as soon as this one does (R143).
    if (event.kind === "peer_doubted") return this.#parts.ticks.wake();
    if (event.kind === "peer_absent") return failover.addressAbsent(event.address);
    const node = nodeOf(event.peer.address);
    if (node !== undefined) failover.nodeRestarted(node, event.peer.boot);
  }

  /** Messages may be lost on any reconnect, local or remote, so leaders probe the affected followers. */
  #probe(isAffected: (node: NodeId | undefined) => boolean): void {
    for (const group of this.#parts.scheduler.active) {
      if (group.core.role !== "leader") continue;
      for (const id of group.members.all()) {
        if (id !== group.replica && isAffected(group.members.nodeOf(id)))
          group.core.step({ kind: "reportUnreachable", id });
      }
    }
    this.#parts.quiescing.wakeRecentlyQuiesced(this.#parts.clock.nowMs());
    this.#parts.ticks.wake();
  }
}

/**
 * True for every append but that of a new leader's empty entry, which reads wait for. An append without
 * entries counts, because its rejection would make the leader resend them.
 */
function bringsCommands({ kind, entries = [] }: Message): boolean {
  return kind === "append" && (entries.length === 0 || entries.some(({ data }) => data.length > 0));
}
