import { decodeMember, encodeMember, equalBytes, type LeaseId, type LeaseMember, leaseRowKey } from "#proto";
import { type Cancel, invariant, type StepLimits, StepTimeout } from "#runtime";
import type { Failure } from "../../core/outcome.ts";
import { type Procedure, rejection, run, wait } from "../../core/procedure.ts";
import { Calls, type LeaseBackend } from "./calls.ts";
import { type DeletionOutcome, Deletions, leasesPerTxnMax } from "./deletions.ts";
import { checkMember, checkMembers, type MemberFailure, type MemberList, readMembers } from "./members.ts";
import { NamedQueues } from "./named-queues.ts";
import type { SharedReads } from "./shared-reads.ts";

/** Leases that expire within this time share their reads and transactions. */
const startDelayMs = 50;
/** The router that has revoked a lease deletes its keys, so normally only the list is left to delete. */
const revokedDelayMs = 500;
const retryMs = 500;
/** No user waits for the deletion of a list, so it follows the keys of a whole burst. */
const listDelayMs = 3_000;
/** While more leases of a burst are being read, a shard's next transaction waits this long for them. */
const gatherMs = 100;
const callMsMax = 27_000;
/** The timeout of each call. The first is short, because other leases may share its queue or transaction. */
const callLimits: StepLimits = { name: "a step of the cleanup", firstMs: 1_000, maxMs: callMsMax };
/**
 * A deletion may take this many times as long as the read of its list. One that is abandoned leaves locks,
 * which delay the revoking router's own deletion until they are settled (R144).
 */
const readsPerDeletion = 16;
/** The timeout of a list's deletion. After a failure the lease is cleaned again. */
const listTimeoutMs = 3_000;
/** Limits of the attempts in progress: those that read their list, and the memory of all. */
const openingMax = 256;
const openBytesMax = 32 * 2 ** 20;
const attemptBytes = 4_096;
/** Blocked leases that read their blocking key at once: for one shard, and in all. */
const probesPerShardMax = 32;
const probesMax = 1_024;
/** A failed transaction's leases are repeated in groups of this size, then alone, to isolate the cause. */
const leasesPerRetryMax = 16;

interface Cleanup {
  readonly lease: LeaseId;
  /** The revocations that wait for it. */
  readonly waiters: Set<(failure?: Failure) => void>;
  /**
   * `new`: not queued yet. `repeated`: requested again during the attempt, which may have found the lease
   * alive.
   */
  phase: "new" | "waiting" | "attempting" | "repeated";
  /** What shards have reported. A reported lease is retried without a waiter too. `ended` is final (R61). */
  report: "none" | "suspected" | "ended";
  leasesPerTxn: number;
  readonly timeout: StepTimeout;
  /** Replaces the first limit of the timeout. */
  firstMs?: number;
  lastFailure?: Failure;
}

/**
 * Deletes the keys of ended leases, and retries until they are gone (R62). An attempt reads a lease's list
 * and keys, and then joins a transaction with other leases. A lease with an unreadable key leaves the
 * attempts, and waits in the queue of that key's shard, so any number of blocked leases delay no other. Any
 * number of routers may clean one lease at once.
 */
export class Reaper {
  readonly #backend: LeaseBackend;
  readonly #reads: SharedReads;
  readonly #deletions: Deletions;
  readonly #blocked: NamedQueues<{ readonly cleanup: Cleanup; readonly member: LeaseMember }>;
  readonly #cleanups = new Map<LeaseId, Cleanup>();
  /** One queue of the cleanups whose next attempt waits for the limits. */
  readonly #due: NamedQueues<Cleanup>;
  /** The places in `#due` of attempts that have read their list. They stay taken above the memory limit. */
  readonly #places: (() => void)[] = [];
  /** The actions that wait for each delay. One timer serves all that are added before it fires. */
  readonly #delayed = new Map<number, { readonly actions: (() => void)[]; readonly cancel: Cancel }>();
  #opening = 0;
  #openBytes = 0;
  #isClosed = false;

  constructor(backend: LeaseBackend, reads: SharedReads) {
    this.#backend = backend;
    this.#reads = reads;
    this.#deletions = new Deletions(backend, (resume) =>
      this.#isBurst && this.#opening > 0 ? this.#after(gatherMs, resume) : resume(),
    );
    this.#due = new NamedQueues(backend.clock, {
      perQueueMax: openingMax,
      totalMax: openingMax,
      run: ([cleanup], release) => this.#start(cleanup, release),
    });
    this.#blocked = new NamedQueues(backend.clock, {
      perQueueMax: probesPerShardMax,
      totalMax: probesMax,
      run: ([{ cleanup, member }], release) => this.#probe(cleanup, member, release),
    });
  }

  /** Ended leases whose keys are not known to be deleted. */
  get backlog(): number {
    return this.#cleanups.size;
  }

  /** More leases have ended than one transaction can take. */
  get #isBurst(): boolean {
    return this.backlog > leasesPerTxnMax;
  }

  /**
   * Reports a lease that may have ended. Only sets a timer, so it may be called while an entry is applied.
   * @param end - `suspected` unless a committed entry has removed the lease's row
   */
  add(lease: LeaseId, end: "expired" | "revoked" | "suspected" = "suspected"): void {
    if (this.#isClosed) return;
    const cleanup = this.#cleanupOf(lease);
    const delayMs = end === "revoked" ? revokedDelayMs : startDelayMs;
    if (cleanup.phase === "new") this.#after(delayMs, () => this.#queueIfNew(cleanup));
    if (cleanup.report !== "ended") cleanup.report = end === "suspected" ? end : "ended";
  }

  /**
   * Deletes the keys of an ended lease. `done` receives a failure if they may remain after the timeout.
   * @param stepMs - how long the caller expects a step to take. A shorter limit would only waste its time.
   */
  clean(lease: LeaseId, timeoutMs: number, done: (failure?: Failure) => void, stepMs = 0): void {
    if (this.#isClosed) return done(shuttingDown());
    const cleanup = this.#cleanupOf(lease);
    cleanup.firstMs = Math.max(callLimits.firstMs, stepMs);
    this.#queueIfNew(cleanup);
    const end = (failure?: Failure): void => {
      cancel();
      cleanup.waiters.delete(end);
      done(failure);
    };
    const cancel = this.#backend.clock.after(timeoutMs, () => {
      const failure = cleanup.lastFailure ?? rejection("unavailable", "the deadline has passed").failure;
      end({ ...failure, detail: cleanup.timeout.explain(failure.detail) });
    });
    cleanup.waiters.add(end);
  }

  close(): void {
    this.#isClosed = true;
    for (const { cancel } of this.#delayed.values()) cancel();
    for (const cleanup of this.#cleanups.values()) this.#end(cleanup, shuttingDown());
  }

  #cleanupOf(lease: LeaseId): Cleanup {
    const known = this.#cleanups.get(lease);
    if (known?.phase === "attempting") known.phase = "repeated";
    if (known !== undefined) return known;
    const leasesPerTxn = leasesPerTxnMax;
    const timeout = new StepTimeout(this.#backend.clock, callLimits);
    const cleanup: Cleanup = {
      lease,
      waiters: new Set(),
      phase: "new",
      report: "none",
      leasesPerTxn,
      timeout,
    };
    this.#cleanups.set(lease, cleanup);
    return cleanup;
  }

  /** A revocation does not wait for the delay that follows its own shard's report. */
  #queueIfNew(cleanup: Cleanup): void {
    if (cleanup.phase !== "new") return;
    cleanup.phase = "waiting";
    this.#due.add("", cleanup);
  }

  #start(cleanup: Cleanup, release: () => void): void {
    if (this.#isClosed) return release();
    invariant(cleanup.phase === "waiting", "a router makes one attempt at a time to clean a lease");
    cleanup.phase = "attempting";
    const attempt = cleanup.timeout.begin(Number.POSITIVE_INFINITY, cleanup.firstMs);
    run(this.#attempt(cleanup, attempt.limitMs, release), (outcome) => {
      if (outcome.kind === "failed") attempt.end(false);
      this.#releasePlaces();
      if (this.#isClosed) return;
      const isRepeated = cleanup.phase === "repeated";
      cleanup.phase = "waiting";
      if (outcome.kind === "failed") this.#retry(cleanup, outcome);
      else if (outcome.kind === "superseded" || (outcome.kind === "alive" && isRepeated))
        this.#due.add("", cleanup);
      else this.#end(cleanup);
    });
  }

  #releasePlaces(): void {
    if (this.#openBytes < openBytesMax) for (const release of this.#places.splice(0)) release();
  }

  *#attempt(
    cleanup: Cleanup,
    timeoutMs: number,
    release: () => void,
  ): Procedure<DeletionOutcome | { readonly kind: "alive" }> {
    const { lease, lastFailure } = cleanup;
    const reads = this.#reads.within(timeoutMs);
    const { clock } = this.#backend;
    let list: MemberList | undefined;
    let readMs: number;
    this.#opening += 1;
    try {
      // No attach succeeds after the end, so a list that is read afterwards is complete.
      if (cleanup.report !== "ended" && (yield* reads.read(leaseRowKey("lease", lease))) !== undefined)
        return { kind: "alive" };
      const startMs = clock.nowMs();
      list = yield* readMembers(reads, lease);
      readMs = clock.nowMs() - startMs;
    } finally {
      this.#opening -= 1;
      this.#places.push(release);
    }
    if (list === undefined) return { kind: "deleted" };
    const { lockDelayMs, members } = list;
    const bytes = members.reduce((sum, { length }) => sum + length, attemptBytes);
    this.#openBytes += bytes;
    this.#releasePlaces();
    try {
      // A key that has left an ended lease cannot join it again, so the transaction need not lock it. A
      // lease's only key holds up no other, and `evict` spares it if it has left (R63), so a burst saves that
      // read.
      const keys =
        this.#isBurst && lastFailure === undefined && members.length === 1 && lockDelayMs === 0
          ? members.map(decodeMember)
          : (yield* checkMembers(reads, lease, list)).filter(({ state }) => state === "attached");
      // A lock delay must start with the release, and only once. Other keys go first and without the list,
      // which takes one entry and no lock if they share a shard.
      const withList = lockDelayMs > 0 || keys.length === 0;
      return yield* wait<DeletionOutcome>((resume) => {
        const done = (outcome: DeletionOutcome, leases: number): void => {
          if (outcome.kind !== "deleted")
            cleanup.leasesPerTxn = leases > leasesPerRetryMax ? leasesPerRetryMax : 1;
          else if (!withList) this.#after(listDelayMs, () => this.#deleteList(lease));
          resume(outcome);
        };
        const leasesMax = cleanup.leasesPerTxn;
        const deletionMs = Math.max(timeoutMs, Math.min(readsPerDeletion * readMs, callMsMax));
        this.#deletions.add({ lease, keys, lockDelayMs, withList, leasesMax, timeoutMs: deletionMs, done });
      });
    } finally {
      this.#openBytes -= bytes;
    }
  }

  /** Deletes a list whose keys are gone. If this node fails first, the next leader finds the list (R62). */
  #deleteList(lease: LeaseId): void {
    const done = ({ kind }: DeletionOutcome): void => {
      if (kind !== "deleted") this.add(lease);
    };
    const limits = { leasesMax: leasesPerTxnMax, timeoutMs: listTimeoutMs };
    this.#deletions.add({ lease, keys: [], lockDelayMs: 0, withList: true, ...limits, done });
  }

  #retry(cleanup: Cleanup, failure: Failure | MemberFailure): void {
    cleanup.lastFailure = failure;
    this.#after(retryMs, () => {
      // The leader of the lease's shard remains responsible for a revocation that has timed out.
      if (cleanup.report === "none" && cleanup.waiters.size === 0) this.#end(cleanup);
      else if (!("member" in failure)) this.#due.add("", cleanup);
      else this.#blocked.add(this.#backend.shardOf(failure.member), { cleanup, member: failure.member });
    });
  }

  #probe(cleanup: Cleanup, member: LeaseMember, release: () => void): void {
    const attempt = cleanup.timeout.begin();
    run(readIfListed(new Calls(this.#backend, attempt.limitMs), cleanup.lease, member), (failure) => {
      if (failure !== undefined) attempt.end(false);
      // A failure at once would otherwise let all leases of the shard probe it in each period.
      if (failure?.isOverWaitBudget === true) this.#after(retryMs, release);
      else release();
      if (failure === undefined) this.#due.add("", cleanup);
      else this.#retry(cleanup, failure);
    });
  }

  #end(cleanup: Cleanup, failure?: Failure): void {
    const { lease, waiters } = cleanup;
    invariant(this.#cleanups.get(lease) === cleanup, "a cleanup ends once, and is the only one of its lease");
    this.#cleanups.delete(lease);
    for (const end of [...waiters]) end(failure);
  }

  /** Runs `action` within `delayMs`. */
  #after(delayMs: number, action: () => void): void {
    if (this.#isClosed || this.#delayed.get(delayMs)?.actions.push(action) !== undefined) return;
    const actions = [action];
    const cancel = this.#backend.clock.after(delayMs, () => {
      this.#delayed.delete(delayMs);
      for (const due of actions) due();
    });
    this.#delayed.set(delayMs, { actions, cancel });
  }
}

/** Succeeds once the member does not block the lease: its key can be read, or it has left the list. */
function* readIfListed(calls: Calls, lease: LeaseId, member: LeaseMember): Procedure {
  const encoded = encodeMember(member);
  const list = yield* readMembers(calls, lease);
  if (list?.members.some((listed) => equalBytes(listed, encoded)) === true)
    yield* checkMember(calls, lease, member);
}

function shuttingDown(): Failure {
  return rejection("unavailable", "this node is shutting down").failure;
}
