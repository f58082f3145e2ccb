import type { Code, CutCount, CutOwnership, CutStep, CutTtl, GroupId } from "#proto";
import type { Cancel, StepTimeout } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Requester } from "../../core/calls/in-flight.ts";
import { type Failure, failureOf } from "../../core/outcome.ts";
import { type Procedure, run, wait } from "../../core/procedure.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { cutNameOf, encodeSnapshotId, newNonce } from "../../core/routes/snapshot-id.ts";
import {
  type FanOutOptions,
  type FanOutOutcome,
  fanOut,
  type Span,
  type SpanResult,
  type SpanStep,
  spansOf,
} from "./fan-out.ts";

export type OpenOutcome =
  /** `expiresMs` is wall clock in ms since 1970. */
  { readonly kind: "opened"; readonly id: string; readonly expiresMs: number } | Failure;

/** The barrier needs an unavailable shard, or meets a lock that waits for one. The caller must wait. */
export interface Blocked {
  readonly kind: "blocked";
  readonly shard: GroupId;
}

/** Callers share a probe, but each has its own place in the budget for waiting requests (R111). */
const neverWaits: Requester = { beginWait: () => false };
/** The pause before the next barrier after one has failed. */
const retryMs = 20;
/** How long the router tries to undo a failed barrier. Leaders and TTLs end what it misses. */
const cleanupMs = 2_000;
/** Shards store ids up to this length. A write rewrites all labels of its shard, so they must stay small. */
const storedIdLengthMax = 256;

interface Caller {
  readonly ttlMs: number;
  readonly deadlineMs: number;
  readonly cancelTimer: Cancel;
  readonly done: (outcome: OpenOutcome | Blocked) => void;
}

export interface OpenerOptions {
  readonly keyspaces: readonly KeyspaceRoutes[];
  readonly range: KeyRange;
  readonly ownership: CutOwnership;
  /** The limit of a barrier's drain and of its hold. */
  readonly stepTimeout: StepTimeout;
  readonly isClosed: () => boolean;
  /** Called once, after the last caller has its outcome. The opener then takes no more callers. */
  readonly onIdle: () => void;
}

/**
 * Opens snapshots of one scope, with one barrier at a time, which all waiting callers share (R54):
 * 1. `probe` finds every leader, and how long they still rest. An unavailable shard thus pauses no other.
 * 2. `drain` waits until no shard has an exclusive lock. Plain writes continue.
 * 3. `hold` pauses writes.
 * 4. `release` opens the cuts and resumes writes. It is void if the shard has changed since its hold.
 *
 * The snapshot shows the instant between the last response to a hold and the first release, so a caller may
 * join until then. A failed barrier is repeated while callers remain.
 */
export class SnapshotOpener {
  readonly #context: Context;
  readonly #options: OpenerOptions;
  /** The waiting callers, in order of arrival. */
  readonly #callers = new Set<Caller>();
  #isRunning = false;
  #cancelWait: Cancel | undefined;
  /** Why the last barrier has failed. */
  #lastError: string | undefined;

  constructor(context: Context, options: OpenerOptions) {
    this.#context = context;
    this.#options = options;
  }

  add(ttlMs: number, timeoutMs: number, done: Caller["done"]): void {
    const { clock } = this.#context;
    const cancelTimer = clock.after(timeoutMs, () => {
      const cause = this.#options.stepTimeout.explain(this.#lastError ?? "the shards are slow to respond");
      const detail = `the snapshot was not opened within the timeout of ${Math.max(0, Math.round(timeoutMs))} ms: ${cause}`;
      this.#fail([caller], "unavailable", detail);
    });
    const caller: Caller = { ttlMs, deadlineMs: clock.nowMs() + timeoutMs, cancelTimer, done };
    this.#callers.add(caller);
    if (this.#isRunning) return;
    this.#isRunning = true;
    run(this.#serve(), this.#options.onIdle);
  }

  /** Fails every caller now. */
  expire(detail: string): void {
    this.#cancelWait?.();
    this.#fail([...this.#callers], "unavailable", detail);
  }

  #spans(): Span[] {
    const { keyspaces, range } = this.#options;
    return keyspaces.flatMap((keyspace) => spansOf(keyspace, range));
  }

  *#serve(): Procedure {
    const { ownership } = this.#options;
    while (this.#callers.size > 0) {
      const spans = this.#spans();
      const callers = [...this.#callers];
      const probe = { kind: "probe", shards: spans.length, ...ownership } as const;
      const results = yield* this.#take(each(spans, probe), this.#leftMs(), { requester: neverWaits });
      const probed = results?.flatMap(({ result }) => (result.kind === "probed" ? [result] : [])) ?? [];
      const fullest = fullestOf(probed);
      if (results === undefined) yield* this.#sleep(retryMs);
      else if (fullest.open >= fullest.openMax) this.#reject(callers, fullest);
      else {
        const waitMs = probed.reduce((most, one) => Math.max(most, one.waitMs), 0);
        const stepMs = probed.reduce((most, one) => Math.max(most, one.stepMs), 0);
        if (waitMs > 0) {
          this.#lastError = "another snapshot has just paused the shards";
          yield* this.#sleep(waitMs);
        }
        if (this.#callers.size > 0) yield* this.#runBarrier(stepMs);
      }
    }
  }

  /** @param firstMs - the leaders' own limit of a step */
  *#runBarrier(firstMs: number): Procedure {
    const barrier = this.#context.random.hex(8);
    const spans = this.#spans();
    const attempt = this.#options.stepTimeout.begin(Number.POSITIVE_INFINITY, firstMs);
    const stepMs = attempt.limitMs;
    const slowMs = stepMs > firstMs ? stepMs : undefined;
    const drain = { kind: "drain", barrier, shards: spans.length, stepMs: slowMs } as const;
    // A long pause ends with its callers, or the shards would still rest when they try again.
    const limitMs = (): number => Math.min(stepMs, Math.max(firstMs, this.#leftMs()));
    const drained = yield* this.#take(each(spans, drain), limitMs(), { slowMs });
    const hold = { kind: "hold", barrier, ...this.#options.ownership } as const;
    const holds = drained?.map(({ span }): SpanStep => ({ span, step: hold }));
    const held = holds && (yield* this.#take(holds, limitMs(), { slowMs }));
    const isOpen = held !== undefined && (yield* this.#release(barrier, held, slowMs));
    // A barrier that only its callers have given up says nothing about the limit.
    if (isOpen || held === undefined || this.#callers.size > 0) attempt.end(isOpen);
    if (isOpen) return;
    this.#cleanUp({ kind: "cancel", barrier });
    yield* this.#sleep(retryMs);
  }

  /** @returns whether every shard has opened the cuts */
  *#release(barrier: string, results: readonly SpanResult[], slowMs: number | undefined): Procedure<boolean> {
    const held = results.flatMap(({ span, result }) => (result.kind === "held" ? [{ span, ...result }] : []));
    const fullest = fullestOf(held);
    const waiting = [...this.#callers];
    const room = Math.max(0, fullest.openMax - fullest.open);
    const snapshots = waiting.slice(0, room).map((caller) => ({ caller, ...this.#newSnapshot(caller) }));
    this.#reject(waiting.slice(room), fullest);
    if (snapshots.length === 0 || held.length < results.length) return false;
    const cuts = snapshots.map(({ cut }) => cut);
    const steps = held.map(
      ({ span, heldMicros }): SpanStep => ({ span, step: { kind: "release", barrier, heldMicros, cuts } }),
    );
    const isReleased = (yield* this.#take(steps, this.#leftMs(), { slowMs })) !== undefined;
    // Some shards may have the cuts of a failed barrier, and all have those of a caller that has timed out.
    const unused = snapshots.filter(({ caller }) => !isReleased || !this.#callers.has(caller));
    if (unused.length > 0) this.#cleanUp({ kind: "close", names: unused.map(({ cut }) => cut.name) });
    if (!isReleased) return false;
    for (const { caller, id, expiresMs } of snapshots)
      this.#settle(caller, { kind: "opened", id, expiresMs });
    return true;
  }

  #newSnapshot({ ttlMs }: Caller): { id: string; cut: CutTtl; expiresMs: number } {
    const { cache, clock, random } = this.#context;
    const { keyspaces, range, ownership } = this.#options;
    const openedMs = Math.floor(clock.wallMicros() / 1000);
    const nonce = newNonce(random, openedMs);
    const id = encodeSnapshotId({ nonce, ttlMs, keyspaces: keyspaces.map((k) => k.descriptor.id), range });
    const expiresMs = openedMs + ttlMs;
    const { clusterId: cluster } = cache;
    const label = { cluster, id: id.length > storedIdLengthMax ? "" : id, ...ownership };
    return { id, cut: { name: cutNameOf(cluster, id), ttlMs, label }, expiresMs };
  }

  /** Never ends once the router is closed: a wait may outlast every caller, and must not delay a shutdown. */
  #sleep(ms: number): Procedure {
    return wait((done) => {
      if (!this.#options.isClosed()) this.#cancelWait = this.#context.clock.after(ms, done);
    });
  }

  #cleanUp(step: CutStep): void {
    const { isClosed } = this.#options;
    if (isClosed()) return;
    const deadlineMs = this.#context.clock.nowMs() + cleanupMs;
    fanOut(this.#context, each(this.#spans(), step), { deadlineMs, stopsIfVoid: false, isClosed }, () => {});
  }

  /** @returns undefined unless the steps succeeded in every shard */
  *#take(
    steps: readonly SpanStep[],
    timeoutMs: number,
    more: Pick<FanOutOptions, "requester" | "slowMs">,
  ): Procedure<readonly SpanResult[] | undefined> {
    const deadlineMs = this.#context.clock.nowMs() + timeoutMs;
    const options = { deadlineMs, stopsIfVoid: true, isClosed: this.#options.isClosed, ...more };
    const outcome = yield* wait<FanOutOutcome>((done) => fanOut(this.#context, steps, options, done));
    const last = outcome.kind === "served" ? outcome.results.at(-1)?.result : undefined;
    if (outcome.kind === "failed") this.#onFailure(outcome);
    else if (last?.kind === "void") this.#lastError = last.reason;
    else return outcome.results;
    return undefined;
  }

  #onFailure({ shard, detail, unavailableShard, isOverWaitBudget }: Failure): void {
    this.#lastError = `shard ${shard ?? "unknown"}: ${detail}`;
    if (unavailableShard === undefined || isOverWaitBudget !== true) return;
    for (const caller of [...this.#callers])
      this.#settle(caller, { kind: "blocked", shard: unavailableShard });
  }

  /** The time until the last caller's deadline. */
  #leftMs(): number {
    let deadlineMs = 0;
    for (const caller of this.#callers) deadlineMs = Math.max(deadlineMs, caller.deadlineMs);
    return deadlineMs - this.#context.clock.nowMs();
  }

  #reject(callers: readonly Caller[], { open, openMax }: CutCount): void {
    // The callers that were served first may have taken the last places.
    const count = Math.max(open, openMax);
    const detail = `${count} ${count === 1 ? "snapshot is" : "snapshots are"} open, the limit of max_open_snapshots; list them with kvorum snapshots`;
    this.#fail(callers, "conflict", detail);
  }

  #fail(callers: readonly Caller[], code: Code, detail: string): void {
    for (const caller of callers)
      if (this.#callers.has(caller))
        this.#settle(caller, failureOf(this.#context.stats, code, detail, { attempts: 0 }));
  }

  #settle(caller: Caller, outcome: OpenOutcome | Blocked): void {
    if (!this.#callers.delete(caller)) return;
    caller.cancelTimer();
    caller.done(outcome);
  }
}

function each(spans: readonly Span[], step: CutStep): SpanStep[] {
  return spans.map((span) => ({ span, step }));
}

/** The count of the shard that has room for the fewest further cuts. */
function fullestOf(counts: readonly CutCount[]): CutCount {
  const roomy: CutCount = { open: 0, openMax: Number.POSITIVE_INFINITY };
  return counts.reduce((a, b) => (b.openMax - b.open < a.openMax - a.open ? b : a), roomy);
}
