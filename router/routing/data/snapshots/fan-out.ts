import {
  type ByteWriter,
  type CutResponse,
  type CutResult,
  type CutStep,
  cutMethod,
  cutRequestCodec,
  noBytes,
  rangesOverlap,
  readCutResponse,
} from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import type { Attempt, Context } from "../../core/calls/call.ts";
import type { Requested, Requester } from "../../core/calls/in-flight.ts";
import { ReplicaReadCall } from "../../core/calls/replica-read-call.ts";
import type { Failure } from "../../core/outcome.ts";
import { divideByShard, encodedRange } from "../../core/routes/key-ranges.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";

/** A call never repeats its request to the same node, so a new call replaces a lost one after this long. */
const callLimits: StepLimits = { name: "a request to a shard's leader", firstMs: 1_000 };

/** A range of encoded keys, usually those of one shard. */
export interface Span extends KeyRange {
  readonly keyspace: KeyspaceRoutes;
}

/** A step to take in the shards that hold a span. */
export interface SpanStep {
  readonly span: Span;
  readonly step: CutStep;
}

/** The result of a step in one shard, and the keys for which it holds. */
export interface SpanResult {
  readonly span: Span;
  readonly result: CutResult;
}

export type FanOutOutcome = { readonly kind: "served"; readonly results: readonly SpanResult[] } | Failure;

export interface FanOutOptions extends Requested {
  readonly deadlineMs: number;
  /** The first limit of each call, if the steps are known to be slow. */
  readonly slowMs?: number | undefined;
  /** Finishes at the first void result, which is then the last of the results. */
  readonly stopsIfVoid: boolean;
  /** Whether the router is shutting down. */
  readonly isClosed: () => boolean;
}

/** Divides the encoded keys that can hold user keys of `range` at the known shard boundaries. */
export function spansOf(keyspace: KeyspaceRoutes, range: KeyRange): Span[] {
  const pieces = divideByShard(encodedRange(keyspace.descriptor, range), keyspace);
  return pieces.map((piece) => ({ keyspace, ...piece }));
}

/**
 * Takes steps at the leaders of many shards in parallel. Each response says which keys it covers, and the
 * remainder of a span is requested again. The results therefore tile the spans, however stale the route cache
 * is (R54).
 */
export function fanOut(
  context: Context,
  steps: readonly SpanStep[],
  { deadlineMs, slowMs = 0, stopsIfVoid, isClosed, requester }: FanOutOptions,
  done: (outcome: FanOutOutcome) => void,
): void {
  const calls = new Set<CutCall>();
  const results: SpanResult[] = [];
  let overBudget: Failure | undefined;
  const leftMs = (): number => deadlineMs - context.clock.nowMs();
  const finish = (outcome: FanOutOutcome): void => {
    for (const call of calls) call.cancel();
    calls.clear();
    done(outcome);
  };
  const create = (
    { span, step }: SpanStep,
    timeout = new StepTimeout(context.clock, callLimits),
  ): CutCall => {
    const availableMs = leftMs();
    const attempt = timeout.begin(availableMs, Math.max(callLimits.firstMs, slowMs));
    const hasAllTime = attempt.limitMs === availableMs;
    const call = new CutCall(context, span, step, attempt.limitMs, requester, (response) => {
      calls.delete(call);
      if (!("end" in response)) {
        attempt.end(false);
        // A new call would time out at once too.
        if (hasAllTime && response.isOutOfTime === true) return finish(response);
        return onFailure({ span, step }, timeout, response);
      }
      const { end, result } = response;
      const isShort = end.length > 0 && rangesOverlap(end, noBytes, span.start, span.end);
      results.push({ span: isShort ? { ...span, end } : span, result });
      if (stopsIfVoid && result.kind === "void") finish({ kind: "served", results });
      else if (isShort) create({ span: { ...span, start: end }, step }).advance();
      else if (calls.size === 0) finish(overBudget ?? { kind: "served", results });
    });
    calls.add(call);
    return call;
  };
  const onFailure = (failed: SpanStep, timeout: StepTimeout, failure: Failure): void => {
    if (leftMs() <= 0 || isClosed()) return finish(failure);
    if (failure.isOverWaitBudget !== true) return create(failed, timeout).advance();
    // The other shards still take the step, or they would keep a snapshot that is being closed (R111).
    overBudget = failure;
    if (calls.size === 0) finish(failure);
  };
  for (const call of steps.map((step) => create(step))) call.advance();
}

/** Takes one step at the leader of the shard that holds the start of a span. */
class CutCall extends ReplicaReadCall<CutResponse> {
  readonly method: number = cutMethod;
  readonly #step: CutStep;

  constructor(
    context: Context,
    { keyspace, start }: Span,
    step: CutStep,
    timeoutMs: number,
    requester: Requester | undefined,
    done: (outcome: CutResponse | Failure) => void,
  ) {
    const permit = context.inFlight.join(0, requester);
    super(context, keyspace, start, { consistency: "leader" }, timeoutMs, permit, done);
    this.#step = step;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    to.bytes(cutRequestCodec.encode({ ...this.requestOf(attempt), step: this.#step }));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const response = readCutResponse(message, start, end);
    this.recordResponse(attempt, response.clockMicros);
    if (!("end" in response)) return this.onRejection(attempt, response.result);
    if (attempt.route.leader !== attempt.node) this.context.cache.setLeader(attempt.shard, attempt.node);
    // A new leader wakes the shard's calls, which can expire or cancel this one.
    if (this.finished) return;
    this.recordAvailable();
    this.end();
    this.done(response);
  }
}
