import {
  type ByteWriter,
  type ChangesRequest,
  type ChangesResult,
  changesRequestCodec,
  encodeChangesResult,
  encodeKeepHistory,
  encodeNoop,
  type GroupId,
  type KeepHistory,
  type NodeId,
  type Position,
} from "#proto";
import type { GroupHost, ReadOutcome } from "#raft/host";
import { type Clock, type StepLimits, StepTimeout } from "#runtime";
import { type Fetches, whenFetched } from "#storage";
import type { Responder } from "#transport";
import { isExtensionDue, waitMsMax } from "../../change-log/retention.ts";
import { LongPolls, type Waiter } from "../../changes/long-polls.ts";
import { lagging, readAdopted, readChanges, resolvePosition } from "../../changes/reader.ts";
import type { LocalShards, ReadyShard } from "../replicas/local-shards.ts";
import { type Proposer, plainProposal, type Undecided } from "../replicas/proposer.ts";

/** The timeout of ReadIndex. The caller has its own deadline. */
const readLimits: StepLimits = { name: "the read of a watch", firstMs: 2_000, maxMs: 18_000 };
/** Limits the memory of all long polls on this node. Each counts `waiterBytes` plus its keys and filter. */
const waitingBytesMax = 32 * 2 ** 20;
const waiterBytes = 500;
/** Limits the polls of one shard that wait for the entry that starts or extends its retention. */
const extensionWaitersMax = 16_384;

/** The node state that the handler depends on. */
export interface ChangesGate {
  readonly clock: Clock;
  readonly fetches: Fetches;
  /** The configured retention. */
  retention(): KeepHistory;
  /** A node with a skewed clock cannot judge the age of a change (R25). */
  clockBad(): boolean;
}

interface Poll extends Waiter {
  readonly request: ChangesRequest;
  readonly responder: Responder;
  readonly number: number;
  /** The position to continue after; undefined for the shard's clock at the first check. */
  after: Position | undefined;
}

/**
 * Serves the long polls of watchers from the applied state of any replica. Only starting or extending
 * retention needs the leader, because that takes a log entry (ADR 10).
 */
export class ChangesHandler {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #proposer: Proposer;
  readonly #gate: ChangesGate;
  readonly #polls: LongPolls<Poll>;
  /** The shards whose polls are checked after this turn. */
  readonly #due: Set<GroupId> = new Set();
  /** The shards with a retention entry in flight, each with the later polls that need it too. */
  readonly #extending: Map<GroupId, Poll[]> = new Map();
  readonly #readTimeout: StepTimeout;
  #closed = false;

  constructor(host: GroupHost, shards: LocalShards, proposer: Proposer, gate: ChangesGate) {
    this.#host = host;
    this.#shards = shards;
    this.#proposer = proposer;
    this.#gate = gate;
    this.#readTimeout = new StepTimeout(gate.clock, readLimits);
    this.#polls = new LongPolls(gate.clock, (poll) => this.#check(poll));
  }

  close(): void {
    this.#closed = true;
    this.#polls.close();
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const request = changesRequestCodec.decode(message.subarray(start, end));
    const waitMs = Math.min(request.waitMs, waitMsMax);
    const poll = {
      request,
      responder,
      number,
      after: request.after,
      group: request.shard,
      deadlineMs: this.#gate.clock.nowMs() + waitMs,
      bytes: waiterBytes + request.start.length + request.end.length + (request.filter?.bits.length ?? 0),
    };
    const { log } = request;
    const serve = (): void => (log === request.shard ? this.#prepare(poll) : this.#serveAdopted(poll, log));
    if (!this.#needsReadIndex(request)) return serve();
    const attempt = this.#readTimeout.begin();
    this.#host.read(request.shard, { lease: false, timeoutMs: attempt.limitMs }, (outcome) => {
      attempt.end(outcome.kind === "ready");
      if (outcome.kind === "ready") serve();
      else respond(poll, this.#readIndexFailed(poll, outcome));
    });
  }

  /**
   * A lagging replica does not know the present revision, the shard's range at a later revision than its own,
   * or whether the shard has adopted a log.
   */
  #needsReadIndex(request: ChangesRequest): boolean {
    const machine = this.#shards.get(request.shard)?.machine;
    if (request.after === undefined) return true;
    if (machine === undefined) return false;
    if (request.log !== request.shard) return machine.changeLog.adopted.find(request.log) === undefined;
    return request.after.revision > machine.clockMicros;
  }

  #serveAdopted(poll: Poll, source: GroupId): void {
    this.#whenFetched(poll, () => this.#adoptedResult(poll, source));
  }

  #adoptedResult(poll: Poll, source: GroupId): ChangesResult {
    const { request, group } = poll;
    const shard = this.#shards.get(group);
    if (shard === undefined) return this.#redirect(poll);
    if (this.#isInstalling(group)) return installing;
    if (this.#gate.clockBad()) return skewed;
    const { machine, descriptor } = shard;
    const log = machine.changeLog.adopted.find(source);
    const { version } = descriptor.epoch;
    if (log !== undefined) return readAdopted(machine, log, request, this.#gate.clock.wallMicros());
    if (version < request.version) return lagging;
    if (version > request.version) return { kind: "epoch_mismatch", current: [descriptor] };
    return { kind: "no_log", version };
  }

  /** A snapshot install has already deleted some rows (R4). */
  #isInstalling(group: GroupId): boolean {
    return this.#host.view(group)?.installing !== false;
  }

  /** Schedules a check of a shard's polls. The rows of the current turn are readable only at its end. */
  changesReady(group: GroupId): void {
    if (!this.#polls.has(group) || this.#due.has(group)) return;
    this.#due.add(group);
    this.#host.afterWrite(() => {
      this.#due.delete(group);
      if (this.#closed) return;
      for (const poll of this.#polls.take(group)) this.#check(poll);
    });
  }

  /** Extends retention if that is due, or advances the shard's clock if the request asks for it. */
  #prepare(poll: Poll): void {
    const { clock, retention, clockBad } = this.#gate;
    const { request, group } = poll;
    const shard = this.#shards.get(group);
    if (shard === undefined) return respond(poll, this.#redirect(poll));
    if (clockBad()) return respond(poll, skewed);
    const { machine } = shard;
    // A router takes the response as proof of its routes, but a frozen shard may have been merged already.
    if (request.after === undefined && machine.frozen !== undefined)
      return respond(poll, notNow("the shard is being merged"));
    const wanted = { ...retention(), isTimed: request.resolvedMicros !== undefined };
    // Retention lapses by the shard's clock, which may have been raised far above the wall clock (R95).
    const nowMicros = Math.max(clock.wallMicros(), machine.clockMicros);
    const isDue = isExtensionDue(machine.changeLog.retention, wanted, nowMicros);
    const { floorMicros } = request;
    const needsNoop = request.floor || machine.clockMicros < (floorMicros ?? 0);
    if (!isDue && !needsNoop) return this.#check(poll);
    if (!machine.leadership.isLeader) return respond(poll, redirectToLeader(shard));
    if (isDue) return this.#extend(poll, wanted);
    this.#proposer.propose(group, plainProposal(encodeNoop(floorMicros)), (outcome) => {
      if ("clockMicros" in outcome) this.#check(poll);
      else respond(poll, notApplied(outcome));
    });
  }

  /** Polls that arrive together share one entry, so that a burst of watches cannot fill the log. */
  #extend(poll: Poll, wanted: KeepHistory): void {
    const { group } = poll;
    const earlier = this.#extending.get(group);
    if (earlier !== undefined) {
      if (earlier.length < extensionWaitersMax) earlier.push(poll);
      else respond(poll, tooMany);
      return;
    }
    const waiters: Poll[] = [];
    this.#extending.set(group, waiters);
    this.#proposer.propose(group, plainProposal(encodeKeepHistory(wanted)), (outcome) => {
      this.#extending.delete(group);
      if ("kind" in outcome) {
        for (const failed of [poll, ...waiters]) respond(failed, notApplied(outcome));
        return;
      }
      this.#check(poll);
      // A waiter may need more than this entry gave: commit times, or a higher clock.
      for (const waiter of waiters) this.#prepare(waiter);
    });
  }

  /** Responds to the poll or leaves it waiting. */
  #check(poll: Poll): void {
    this.#whenFetched(poll, () => this.#resultOf(poll));
  }

  /** @param check - runs again after a fetch (R101); returns undefined if the poll must wait */
  #whenFetched(poll: Poll, check: () => ChangesResult | undefined): void {
    whenFetched(this.#gate.fetches, `changes ${poll.group}`, check, (result) => {
      if (result !== undefined) respond(poll, result);
      else if (!this.#closed) this.#wait(poll);
    });
  }

  #resultOf(poll: Poll): ChangesResult | undefined {
    const { request, deadlineMs } = poll;
    const local = this.#shards.get(poll.group);
    if (local === undefined) return this.#redirect(poll);
    if (this.#isInstalling(poll.group)) return installing;
    const { machine: shard, descriptor } = local;
    const { retention, chunks, purges } = shard.changeLog;
    const { clockMicros } = shard;
    if (retention === undefined || retention.untilMicros < clockMicros) return redirectToLeader(local);
    const isOrdered = request.resolvedMicros !== undefined;
    if (isOrdered && poll.after === undefined && retention.timedFrom === undefined)
      return redirectToLeader(local);
    const after = poll.after ?? { revision: clockMicros };
    // Checked each time: the poll may have waited for a split that another replica had already passed.
    const place = resolvePosition({ shard, descriptor, retention }, request, after);
    if (typeof place !== "number") return place;
    const { clock } = this.#gate;
    const log = {
      retention,
      chunks,
      purges,
      clockMicros,
      resolvedMicros: isOrdered ? shard.resolvedMicros : 0,
    };
    const batch = readChanges(log, request, place, clock.wallMicros());
    if (batch.kind !== "changes") return batch;
    const { changes, upTo, more, isLast } = batch;
    poll.after = { revision: upTo };
    // A merge target continues from the end of the source's history, so a frozen shard reports that position.
    const isEnd = isLast || (shard.frozen !== undefined && upTo > place);
    const hasResolved = (batch.resolvedMicros ?? 0) > (request.resolvedMicros ?? 0);
    const isAtOnce = request.after === undefined || request.floor || hasResolved;
    const result = descriptor.epoch.version === request.version ? batch : { ...batch, shard: descriptor };
    if (changes.length > 0 || more || isEnd || isAtOnce) return result;
    if (clock.nowMs() < deadlineMs) return undefined;
    const { isLeader, leaderNode } = shard.leadership;
    if (isLeader || leaderNode !== undefined) return result;
    return notNow("this replica has no leader and may be stale");
  }

  #wait(poll: Poll): void {
    if (this.#polls.bytes + poll.bytes <= waitingBytesMax) this.#polls.add(poll);
    else respond(poll, tooMany);
  }

  #redirect({ request }: Poll): ChangesResult {
    return this.#shards.redirect(request.version, request.keyspace, request.start);
  }

  #readIndexFailed(poll: Poll, rejected: Extract<ReadOutcome, { kind: "refused" }>): ChangesResult {
    if (rejected.reason === "no_replica") return this.#redirect(poll);
    return notNow("could not obtain a read index", rejected.leaderNode);
  }
}

const installing = notNow("this replica is installing a snapshot");
const skewed = notNow("this node's clock is skewed");
const tooMany = notNow("too many watchers on this node");

function notNow(detail: string, leader?: NodeId): ChangesResult {
  return { kind: "not_now", detail, leader };
}

function notApplied(outcome: Undecided): ChangesResult {
  return notNow(outcome.kind === "refused" ? outcome.reason : "leadership was lost");
}

function redirectToLeader({ machine }: ReadyShard): ChangesResult {
  return notNow("only the shard's leader can start or extend its change log", machine.leadership.leaderNode);
}

function respond({ responder, number }: Poll, result: ChangesResult): void {
  const bytes = encodeChangesResult(result);
  responder.respond(number, bytes, appendBytes, bytes.length);
}

function appendBytes(to: ByteWriter, bytes: Uint8Array): void {
  to.bytes(bytes);
}
