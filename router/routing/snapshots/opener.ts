import type { Code, CutCount, CutStep, CutTtl } from "#proto";
import type { Cancel } from "#runtime";
import type { Context } from "../calls/call.ts";
import { type Failure, failureOf } from "../outcome.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { cutNameOf, encodeSnapshotId } from "../routes/snapshot-id.ts";
import { fanOut, type Span, type SpanResult, type SpanStep, spansOf } from "./fan-out.ts";

export type OpenOutcome =
  /** `expiresMs` is wall clock in ms since 1970. */
  { readonly kind: "opened"; readonly id: string; readonly expiresMs: number } | Failure;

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
  readonly done: (outcome: OpenOutcome) => void;
}

export interface OpenerOptions {
  readonly keyspaces: readonly KeyspaceRoutes[];
  readonly range: KeyRange;
  /** Identifies the token whose places for backups the snapshots may take. */
  readonly backupOf: string | undefined;
  /** Whether every node understands the labels of cuts (R11). */
  readonly hasLabels: () => boolean;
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
 * The snapshot shows the instant between the last response to a hold and the first release, so a caller may join until
 * then. A failed barrier is repeated while callers remain.
 */
export class Opener {
  readonly #context: Context;
  readonly #options: OpenerOptions;
  /** In order of arrival. */
  readonly #callers = new Set<Caller>();
  #isRunning = false;
  #barrier = "";
  #cancelWait: Cancel | undefined;
  #lastError = "a shard's leader is not responding";

  constructor(context: Context, options: OpenerOptions) {
    this.#context = context;
    this.#options = options;
  }

  add(ttlMs: number, timeoutMs: number, done: (outcome: OpenOutcome) => void): void {
    const { clock } = this.#context;
    const cancelTimer = clock.after(timeoutMs, () =>
      this.#fail(
        [caller],
        "unavailable",
        `the snapshot was not opened before the deadline: ${this.#lastError}`,
      ),
    );
    const caller: Caller = { ttlMs, deadlineMs: clock.nowMs() + timeoutMs, cancelTimer, done };
    this.#callers.add(caller);
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#probe();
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

  #probe(): void {
    if (this.#callers.size === 0) return this.#options.onIdle();
    const spans = this.#spans();
    const callers = [...this.#callers];
    const { backupOf } = this.#options;
    this.#run(each(spans, { kind: "probe", shards: spans.length, backupOf }), this.#leftMs(), (results) => {
      if (results === undefined) return this.#probeAfter(retryMs);
      const probed = results.flatMap(({ result }) => (result.kind === "probed" ? [result] : []));
      const fullest = fullestOf(probed);
      if (fullest.open >= fullest.openMax) {
        this.#reject(callers, fullest);
        return this.#probe();
      }
      const waitMs = probed.reduce((most, one) => Math.max(most, one.waitMs), 0);
      const stepMs = probed.reduce((most, one) => Math.max(most, one.stepMs), 0);
      if (waitMs === 0) return this.#drain(stepMs);
      this.#lastError = "another snapshot has just paused the shards";
      this.#after(waitMs, () => this.#drain(stepMs));
    });
  }

  #drain(stepMs: number): void {
    if (this.#callers.size === 0) return this.#options.onIdle();
    this.#barrier = this.#context.random.hex(8);
    const barrier = this.#barrier;
    const spans = this.#spans();
    this.#run(each(spans, { kind: "drain", barrier, shards: spans.length }), stepMs, (drained) => {
      if (drained === undefined) return this.#abort();
      const drainedSpans = drained.map(({ span }) => span);
      this.#run(
        each(drainedSpans, { kind: "hold", barrier, backupOf: this.#options.backupOf }),
        stepMs,
        (held) => {
          if (held === undefined) this.#abort();
          else this.#release(held);
        },
      );
    });
  }

  #release(results: readonly SpanResult[]): void {
    const held = results.flatMap(({ span, result }) => (result.kind === "held" ? [{ span, ...result }] : []));
    const fullest = fullestOf(held);
    const waiting = [...this.#callers];
    const room = Math.max(0, fullest.openMax - fullest.open);
    const snapshots = waiting.slice(0, room).map((caller) => ({ caller, ...this.#newSnapshot(caller) }));
    if (snapshots.length === 0 || held.length < results.length) this.#abort();
    else {
      const cuts = snapshots.map(({ cut }) => cut);
      const barrier = this.#barrier;
      const steps = held.map(
        ({ span, heldMicros }): SpanStep => ({ span, step: { kind: "release", barrier, heldMicros, cuts } }),
      );
      this.#run(steps, this.#leftMs(), (released) => {
        // Some shards may have the cuts of a failed barrier, and all have those of a caller that has timed out.
        const unused = snapshots.filter(({ caller }) => released === undefined || !this.#callers.has(caller));
        if (unused.length > 0) this.#cleanUp({ kind: "close", names: unused.map(({ cut }) => cut.name) });
        if (released === undefined) return this.#abort();
        for (const { caller, id, expiresMs } of snapshots)
          this.#settle(caller, { kind: "opened", id, expiresMs });
        this.#probe();
      });
    }
    this.#reject(waiting.slice(room), fullest);
  }

  #newSnapshot({ ttlMs }: Caller): { id: string; cut: CutTtl; expiresMs: number } {
    const { cache, clock, random } = this.#context;
    const { keyspaces, range, backupOf, hasLabels } = this.#options;
    const nonce = Buffer.from(random.hex(16), "hex");
    const id = encodeSnapshotId({ nonce, ttlMs, keyspaces: keyspaces.map((k) => k.descriptor.id), range });
    const expiresMs = Math.floor(clock.wallMicros() / 1000) + ttlMs;
    const { clusterId: cluster } = cache;
    const label = hasLabels()
      ? { cluster, id: id.length > storedIdLengthMax ? "" : id, backupOf }
      : undefined;
    return { id, cut: { name: cutNameOf(cluster, id), ttlMs, label }, expiresMs };
  }

  #abort(): void {
    this.#cleanUp({ kind: "cancel", barrier: this.#barrier });
    this.#probeAfter(retryMs);
  }

  #probeAfter(ms: number): void {
    this.#after(ms, () => this.#probe());
  }

  /** A wait may outlast every caller, and must not keep a process alive that is shutting down. */
  #after(ms: number, run: () => void): void {
    if (!this.#options.isClosed()) this.#cancelWait = this.#context.clock.after(ms, run);
  }

  #cleanUp(step: CutStep): void {
    const { isClosed } = this.#options;
    if (isClosed()) return;
    const deadlineMs = this.#context.clock.nowMs() + cleanupMs;
    fanOut(this.#context, each(this.#spans(), step), { deadlineMs, stopsIfVoid: false, isClosed }, () => {});
  }

  /** @param done - receives undefined unless the steps succeeded in every shard */
  #run(
    steps: readonly SpanStep[],
    timeoutMs: number,
    done: (results: readonly SpanResult[] | undefined) => void,
  ): void {
    const { isClosed } = this.#options;
    const deadlineMs = this.#context.clock.nowMs() + timeoutMs;
    fanOut(this.#context, steps, { deadlineMs, stopsIfVoid: true, isClosed }, (outcome) => {
      const last = outcome.kind === "served" ? outcome.results.at(-1)?.result : undefined;
      if (outcome.kind === "failed")
        this.#lastError = `shard ${outcome.shard ?? "unknown"}: ${outcome.detail}`;
      else if (last?.kind === "void") this.#lastError = last.reason;
      else return done(outcome.results);
      done(undefined);
    });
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

  #settle(caller: Caller, outcome: OpenOutcome): void {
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
