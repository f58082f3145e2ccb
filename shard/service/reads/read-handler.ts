import {
  appendReadRejection,
  type PastTime,
  type ReadRejection,
  type ShardDescriptor,
  type ShardReadParams,
} from "#proto";
import type { GroupHost, ReadOutcome } from "#raft/host";
import type { Cancel, Clock } from "#runtime";
import { type Engine, type Fetch, missed, readOrMiss } from "#storage";
import type { Responder } from "#transport";
import { type ReadState, stateAtCut, stateAtTime } from "../../apply/read-state.ts";
import type { OverdueReads } from "../../expiry/overdue-reads.ts";
import { type BlockedRead, blockerOfRead, type LockWait, type ReadWaits } from "../../locking/read-waits.ts";
import { routerUs } from "../../stats/work.ts";
import type { Footprint } from "../../transactions/footprint.ts";
import type { LocalShard, LocalShards } from "../replicas/local-shards.ts";
import { notLeader } from "../replicas/not-leader.ts";
import type { PastReads } from "./past-reads.ts";
import type { ReadThrottle } from "./read-throttle.ts";

/** A read request and the destination of its response. */
export interface PendingRead<Request> {
  readonly request: Request;
  readonly shard: LocalShard;
  readonly responder: Responder;
  readonly number: number;
  /** The leader has expired what was due when the request arrived. */
  readonly hasExpired?: true;
  /** Set once the read has waited for a lock. */
  readonly lockWait?: LockWait;
  /** Ends the reservation that the read holds after such a wait (R68). */
  readonly release?: Cancel;
  /** Set while the read waits for rows, and while it is served again after that. */
  rowFetch?: Fetch | undefined;
  /** The total duration of its fetches, which counts against its timeout. */
  fetchedMs: number;
}

/** What can delay a read after its consistency level is satisfied. */
export interface ReadDelays {
  readonly clock: Clock;
  readonly overdue: OverdueReads;
  readonly locks: ReadWaits;
  readonly past: PastReads;
}

/**
 * Base class of read handlers. Waits until the local replica satisfies the requested consistency level, then
 * calls the subclass to read the data (R17–R19).
 * - `linearizable`: ReadIndex, on the leader or a follower.
 * - `leader`: the leader's lease.
 * - `stale`: no wait; the response carries an upper bound on staleness.
 * - at a past time: no wait if the shard's clock has reached it; otherwise ReadIndex, and then a no-op (R76).
 */
export abstract class ReadHandler<Request extends ShardReadParams> {
  protected readonly engine: Engine;
  protected readonly clock: Clock;
  protected readonly throttle: ReadThrottle;
  /** Cold reads of different kinds wait in different queues, so a get does not wait behind scans. */
  protected abstract readonly kind: "get" | "scan" | "versions" | "dump";
  /** Whether a time before the shard's window is rejected. */
  protected readonly needsWindow: boolean = true;
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #overdue: OverdueReads;
  readonly #locks: ReadWaits;
  protected readonly past: PastReads;

  constructor(
    host: GroupHost,
    engine: Engine,
    shards: LocalShards,
    throttle: ReadThrottle,
    { clock, overdue, locks, past }: ReadDelays,
  ) {
    this.#host = host;
    this.engine = engine;
    this.clock = clock;
    this.throttle = throttle;
    this.#shards = shards;
    this.#overdue = overdue;
    this.#locks = locks;
    this.past = past;
  }

  /** @throws ProtocolError */
  protected abstract parse(message: Uint8Array, start: number, end: number): Request;
  /** The encoded key that the shard must hold. */
  protected abstract keyOf(request: Request): Uint8Array;
  /** Reads the data and responds. The shard holds the key, at the router's version. */
  protected abstract serve(
    read: PendingRead<Request>,
    shard: ShardDescriptor,
    stalenessMs: number | undefined,
  ): void;

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const request = this.parse(message, start, end);
    const shard = this.#shards.find(request.shard);
    const descriptor = shard?.machine.descriptor;
    if (shard === undefined || descriptor === undefined) {
      const result = this.#shards.redirect(request.version, request.keyspace, this.keyOf(request));
      responder.respond(number, { clockMicros: 0, result }, appendReadRejection);
      return;
    }
    const read = { request, shard, responder, number, rowFetch: undefined, fetchedMs: 0 };
    if (request.past !== undefined && this.past.hasReached(shard.machine, request.past))
      return this.#read(read, undefined);
    const stale = request.consistency === "stale" ? this.#host.stalenessMs(request.shard) : undefined;
    if (stale === undefined) this.#readConfirmed(read, descriptor);
    else this.#read(read, stale);
  }

  /**
   * Keeps a read from returning a key past its TTL, however far deletion or this replica lags (R26). A stale
   * read falls back to a confirmed one, a follower redirects to the leader, and the leader raises the
   * watermark and reads again.
   * @param expiresMs - the earliest expiry among the rows to be returned
   * @returns true if the request was taken over, and the caller must not respond
   */
  protected divertsForExpiry(
    read: PendingRead<Request>,
    expiresMs: number,
    stalenessMs: number | undefined,
  ): boolean {
    if (expiresMs === Number.POSITIVE_INFINITY || read.hasExpired === true) return false;
    // Time stands still in a snapshot, and in the past.
    if (read.request.cut !== undefined || read.request.past !== undefined) return false;
    if (stalenessMs !== undefined) {
      if (!this.#overdue.mayBeExpired(expiresMs)) return false;
      reject(read, { kind: "too_stale" });
      return true;
    }
    if (!this.#overdue.isOverdue(expiresMs)) return false;
    const { machine } = read.shard;
    this.#overdue.expire(machine.group, (mayRead) => {
      if (mayRead) this.#readAfterWait({ ...read, hasExpired: true, rowFetch: undefined }, undefined);
      else reject(read, notLeader(machine.leadership.leaderNode));
    });
    return true;
  }

  /**
   * Keeps a read from returning a key that a decided transaction has yet to write (R45). A stale read falls
   * back to a confirmed one, which waits for the parts that it meets and reads again. Callers skip this while
   * the shard has no locks.
   * @param range - set for a read that must not precede later parts either. If it meets one, the leader
   *   reserves this range for it, and a follower redirects it (R68).
   * @returns true if the request was taken over, and the caller must not respond
   */
  protected waitsForLocks(
    read: PendingRead<Request>,
    footprint: Footprint,
    stalenessMs: number | undefined,
    range?: Footprint,
  ): boolean {
    // A cut has no part of an unfinished transaction (R54).
    if (read.request.cut !== undefined) return false;
    const { machine } = read.shard;
    const { past } = read.request;
    // A part's commit time is above the clock at its prepare, so only earlier parts can precede a time (R76).
    const checkedMicros = past === undefined ? read.lockWait?.sinceMicros : past.micros - 1;
    const met = blockerOfRead(machine, footprint, checkedMicros);
    const reserves = met === undefined && past === undefined ? range : undefined;
    const part = reserves === undefined ? met : blockerOfRead(machine, footprint);
    if (part === undefined) return false;
    const { isLeader, leaderNode } = machine.leadership;
    if (stalenessMs !== undefined) reject(read, { kind: "too_stale" });
    else if (reserves !== undefined && !isLeader) reject(read, notLeader(leaderNode));
    else {
      const blocked: BlockedRead = {
        machine,
        footprint,
        reserves,
        timeoutMs: read.request.timeoutMs,
        reportsLock: read.request.reportsLock,
        earlier: read.lockWait,
        checkedMicros,
        resume: (lockWait, release) => this.#resume({ ...read, lockWait, rowFetch: undefined }, release),
        reject: (result) => reject(read, result),
      };
      this.#locks.wait(blocked, part);
    }
    return true;
  }

  /** Reads again after a wait. Its reservation lasts until then, so no part arrives while it is throttled. */
  #resume(read: PendingRead<Request>, release: Cancel): void {
    if (this.throttle.isSpent)
      return this.throttle.enqueue(read.request.timeoutMs, () => this.#resume(read, release));
    const resumed = { ...read, release };
    this.#readAfterWait(resumed, undefined);
    if (resumed.rowFetch === undefined) release();
  }

  /**
   * Reads rows if they are in memory. Otherwise it fetches them, and serves the request again with all its
   * checks, because the shard may have split, or its rows been locked or deleted (R101).
   * @param readRows - has no effect if it misses
   * @returns `missed` if the request was taken over, and the caller must not respond
   */
  protected readOrFetch<T>(
    read: PendingRead<Request>,
    stalenessMs: number | undefined,
    readRows: () => T,
  ): T | typeof missed {
    const rowFetch = read.rowFetch ?? this.engine.fetches.begin();
    const result = readOrMiss(rowFetch, readRows);
    if (result === missed) this.#waitForRows(read, rowFetch, stalenessMs);
    return result;
  }

  #waitForRows(read: PendingRead<Request>, rowFetch: Fetch, stalenessMs: number | undefined): void {
    const { shard, timeoutMs } = read.request;
    const sinceMs = this.clock.nowMs();
    const serveAgain = (): void => {
      const waitedMs = this.clock.nowMs() - sinceMs;
      read.fetchedMs += waitedMs;
      if (read.fetchedMs >= timeoutMs) reject(read, { kind: "timeout" });
      else this.#readAfterWait(read, stalenessMs === undefined ? undefined : stalenessMs + waitedMs);
      if (rowFetch.isWaiting) return;
      read.rowFetch = undefined;
      rowFetch.release();
      read.release?.();
    };
    read.rowFetch = rowFetch;
    rowFetch.wait(`${this.kind} ${shard}`, serveAgain, timeoutMs - read.fetchedMs);
  }

  /** The host does not know of this wait, so it may have started to delete the replica's rows meanwhile. */
  #readAfterWait(read: PendingRead<Request>, stalenessMs: number | undefined): void {
    if (this.#shards.hasRows(read.shard.machine, this.#host)) this.#read(read, stalenessMs);
    else reject(read, { kind: "no_replica" });
  }

  /**
   * @param missesBefore - the engine's count of cache misses before the rows were read
   * @param shardUs - the estimated cost of the read
   */
  protected countRead(read: PendingRead<Request>, missesBefore: number, shardUs: number): void {
    const isLocal = read.responder.address === this.#shards.address;
    read.shard.load.addRead({
      missedMemory: this.engine.caches.readMisses !== missesBefore,
      shardUs,
      routerUs: this.kind === "get" ? routerUs.read : routerUs.scan,
      isLocal,
      followsLeader: followsLeader(read, isLocal),
    });
  }

  /** The state that a request reads: that of its cut or time, if it names one, and otherwise the present. */
  protected stateOf({ request, shard: { machine } }: PendingRead<Request>): ReadState {
    if (request.past !== undefined)
      return stateAtTime(machine.versions.sourceOf(this.engine, request.keyspace), request.past.micros);
    const cut = request.cut === undefined ? undefined : machine.cuts.find(request.cut);
    if (cut === undefined)
      return { rows: this.engine, watermarkMs: machine.watermarkMs, clockMicros: machine.clockMicros };
    return stateAtCut(this.engine, request.keyspace, cut);
  }

  /** Also serves a stale read, with staleness 0, while the replica's staleness is unknown (R19). */
  #readConfirmed(read: PendingRead<Request>, descriptor: ShardDescriptor): void {
    const { shard: group, consistency, timeoutMs, version } = read.request;
    const { isLeader, leaderNode } = read.shard.machine.leadership;
    if (consistency === "leader" && !isLeader) {
      reject(read, notLeader(leaderNode));
      return;
    }
    // Reject an older version without waiting. A newer one may be a split that is applied during the wait.
    if (version < descriptor.epoch.version) {
      this.#read(read, undefined);
      return;
    }
    const { cut, past } = read.request;
    const readsOnePresentKey =
      this.kind === "get" && consistency !== "stale" && cut === undefined && past === undefined;
    const key = readsOnePresentKey ? this.keyOf(read.request) : undefined;
    this.#host.read(group, { lease: consistency === "leader", timeoutMs, key }, (outcome) => {
      if (outcome.kind === "refused") reject(read, resultOf(outcome));
      else this.#read(read, consistency === "stale" ? 0 : undefined);
    });
  }

  /** Checks the range against the applied state, after the wait (R18). */
  #read(read: PendingRead<Request>, stalenessMs: number | undefined): void {
    const { request, shard } = read;
    if (stalenessMs !== undefined && isTooStale(request, stalenessMs, shard)) {
      return reject(read, { kind: "too_stale" });
    }
    // A read that has fetched its rows has passed the throttle already.
    if (this.throttle.isSpent && read.rowFetch === undefined) {
      if (this.throttle.isBackedUp)
        return reject(read, {
          kind: "too_busy",
          rejectedBy: "read_throttle",
          detail: "too many large reads are waiting on the replica",
        });
      return this.throttle.enqueue(request.timeoutMs, (waitedMs) =>
        this.#readAfterWait(read, stalenessMs === undefined ? undefined : stalenessMs + waitedMs),
      );
    }
    const { descriptor } = shard.machine;
    if (descriptor === undefined) return reject(read, { kind: "no_replica" });
    const current = shard.machine.mismatch(request.version, request.keyspace, this.keyOf(request));
    if (current !== undefined) return reject(read, { kind: "epoch_mismatch", current });
    if (request.cut !== undefined && shard.machine.cuts.find(request.cut) === undefined)
      return reject(read, { kind: "no_cut" });
    if (request.past !== undefined && this.#divertsPast(read, request.past)) return;
    this.serve(read, descriptor, stalenessMs);
  }

  /**
   * Checks a read's time directly before its rows are read, because the window moves (R76, R77).
   * @returns true if the request was taken over, and the caller must not respond
   */
  #divertsPast(read: PendingRead<Request>, past: PastTime): boolean {
    const { machine } = read.shard;
    if (!this.past.hasReached(machine, past)) {
      this.past.advance(machine, past, (rejection) =>
        rejection === undefined ? this.#read(read, undefined) : reject(read, rejection),
      );
      return true;
    }
    const earliestMicros = this.past.earliestMicros(machine);
    if (past.micros >= earliestMicros || !this.needsWindow) return false;
    reject(read, { kind: "compacted", earliestMicros });
    return true;
  }
}

/**
 * Whether the router chose this replica because it leads. A router sends a linearizable read to the leader
 * only if its own node has no replica, and a stale read to the nearest replica.
 */
function followsLeader({ request, shard }: PendingRead<ShardReadParams>, isLocal: boolean): boolean {
  if (!shard.machine.leadership.isLeader || request.consistency === "stale") return false;
  return request.consistency === "leader" || !isLocal;
}

function isTooStale(request: ShardReadParams, stalenessMs: number, { machine }: LocalShard): boolean {
  const { maxStalenessMs, minRevision } = request;
  if (maxStalenessMs !== undefined && stalenessMs > maxStalenessMs) return true;
  return minRevision > machine.clockMicros;
}

function reject({ responder, number, shard }: PendingRead<unknown>, result: ReadRejection): void {
  responder.respond(number, { clockMicros: shard.machine.clockMicros, result }, appendReadRejection);
}

function resultOf(outcome: Exclude<ReadOutcome, { kind: "ready" }>): ReadRejection {
  switch (outcome.reason) {
    case "no_replica":
      return { kind: "no_replica" };
    case "timeout":
      return { kind: "timeout" };
    default:
      return notLeader(outcome.leaderNode);
  }
}
