/**
 * Deletes the versions of a key or a range, slice by slice and shard by shard.
 * @module
 */
import {
  addressOf,
  appendReadRequest,
  ByteWriter,
  encodePurgeRequest,
  equalBytes,
  isVacancy,
  keyAfter,
  kvMethods,
  noBytes,
  type Purge,
  type PurgeResponse,
  type PurgeSlice,
  purgeMethod,
  readPurgeResponse,
} from "#proto";
import { type StepLimits, StepTimeout } from "#runtime";
import { fenceFailure } from "../../core/admission/standby-gate.ts";
import type { Attempt, Context } from "../../core/calls/call.ts";
import { ReplicaReadCall } from "../../core/calls/replica-read-call.ts";
import type { Failure } from "../../core/outcome.ts";
import { isFailure, type Procedure, wait } from "../../core/procedure.ts";
import { encodedRange, laterKey } from "../../core/routes/key-ranges.ts";
import { encodedIn, type KeyRange, type KeyspaceRoutes } from "../../core/routes/route-map.ts";

/** A call never repeats its request to the same node, so a new call replaces a lost one after this long. */
const sliceLimits: StepLimits = { name: "a slice of the purge", firstMs: 2_000 };
/**
 * A follower gets this long, or twice the time of the slice, which shows how slow the shard is. One that
 * takes longer keeps the values until it has caught up.
 */
const followerWaitMsMin = 500;

export interface PurgeIntent {
  readonly keyspace: string;
  /** User keys. */
  readonly keys: Uint8Array | KeyRange;
  /** The `rest` of an earlier outcome. */
  readonly from?: Uint8Array | undefined;
  /** The `untilMicros` of that outcome. */
  readonly untilMicros?: number | undefined;
  readonly timeoutMs: number;
}

/** A purge may be repeated. `rest` is set if the time ended first. It fails only without any progress. */
export type PurgeOutcome =
  | {
      readonly kind: "purged";
      readonly rest: Uint8Array | undefined;
      /** Set if `rest` is a key whose purge has begun. Its later versions stay. */
      readonly untilMicros?: number | undefined;
    }
  | Failure;

export function* purge(
  context: Context,
  keyspace: KeyspaceRoutes,
  { keys, from = noBytes, untilMicros: earlierMicros, timeoutMs }: PurgeIntent,
  isClosed: () => boolean,
): Procedure<PurgeOutcome> {
  const deadlineMs = context.clock.nowMs() + timeoutMs;
  const leftMs = (): number => deadlineMs - context.clock.nowMs();
  // The purge of one key continues as a range, which must not need the other shards of a hash keyspace.
  const isOneKey = !(keys instanceof Uint8Array) && equalBytes(keys.end, keyAfter(keys.start));
  const { span, inSlots } = selectionOf(keyspace, isOneKey ? keys.start : keys);
  // `from` comes from a client's cursor, which must not reach other keys.
  let start = laterKey(from, span.start);
  let untilMicros = equalBytes(start, from) ? earlierMicros : undefined;
  const timeout = new StepTimeout(context.clock, sliceLimits);
  for (let hasProgress = false; ;) {
    const fenced = fenceFailure(context.cache);
    if (fenced !== undefined) return hasProgress ? { kind: "purged", rest: start, untilMicros } : fenced;
    const slice = { span: { ...span, start }, inSlots, untilMicros };
    const availableMs = leftMs();
    const attempt = timeout.begin(availableMs);
    const response = yield* wait<PurgeResponse | Failure>((done) => {
      new PurgeCall(context, keyspace, slice, attempt.limitMs, done).advance();
    });
    attempt.end(!isFailure(response));
    if (!isFailure(response)) {
      const { rest } = response;
      const { cache } = context;
      const followerWaitMs = Math.max(
        followerWaitMsMin,
        Math.min(2 * (availableMs - leftMs()), leftMs() / 4),
      );
      // A slow follower delays a purge once for each shard, and not once for each slice.
      if (rest === undefined || cache.lookup(keyspace, rest) !== cache.lookup(keyspace, start))
        yield* awaitReplicas(context, keyspace, start, Math.floor(followerWaitMs));
      // The shard's clock is past the key's delete, and so past every version that must be erased.
      const isWithinKey = rest !== undefined && equalBytes(rest, start);
      untilMicros = isWithinKey ? (untilMicros ?? response.clockMicros) : undefined;
      // The response must arrive before the caller's timeout, or its next request would start over (R138).
      if (rest === undefined || leftMs() < timeoutMs / 2) return { kind: "purged", rest, untilMicros };
      start = rest;
      hasProgress = true;
    } else if (leftMs() <= 0 || isClosed() || response.code === "too_busy" || response.isOverWaitBudget) {
      return hasProgress ? { kind: "purged", rest: start, untilMicros } : response;
    }
  }
}

/**
 * Waits until the replicas of a key's shard have applied what is committed. A follower serves watches and
 * reads of the past without its leader, and would return the purged values meanwhile (R120).
 */
function* awaitReplicas(
  context: Context,
  keyspace: KeyspaceRoutes,
  key: Uint8Array,
  followerWaitMs: number,
): Procedure<void> {
  const route = context.cache.lookup(keyspace, key);
  if (route === undefined) return;
  const { shard, leader } = route;
  const followers = shard.replicas.filter(
    ({ nodeId }) => nodeId !== leader && !isVacancy(nodeId) && !context.peers.isSuspect(nodeId),
  );
  const request = new ByteWriter();
  appendReadRequest(request, {
    shard: shard.id,
    version: shard.epoch.version,
    keyspace: keyspace.descriptor.id,
    key,
    consistency: "linearizable",
    minRevision: 0,
    timeoutMs: followerWaitMs,
  });
  const body = request.take();
  for (const { nodeId } of followers)
    yield* wait<unknown>((done) =>
      context.rpc.call(addressOf(nodeId), kvMethods.read, body, followerWaitMs, done),
    );
}

/** The encoded keys that hold a user key, or a range of them. */
export function selectionOf(keyspace: KeyspaceRoutes, keys: PurgeIntent["keys"]): Purge {
  if (keys instanceof Uint8Array) {
    const start = encodedIn(keyspace, keys);
    return { span: { start, end: keyAfter(start) }, inSlots: undefined };
  }
  const inSlots = keyspace.descriptor.partition === "hash" ? keys : undefined;
  return { span: encodedRange(keyspace.descriptor, keys), inSlots };
}

/** Has one slice applied by the leader of the shard that holds its start. */
class PurgeCall extends ReplicaReadCall<PurgeResponse> {
  readonly method: number = purgeMethod;
  readonly #slice: PurgeSlice;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    slice: PurgeSlice,
    timeoutMs: number,
    done: (outcome: PurgeResponse | Failure) => void,
  ) {
    super(
      context,
      keyspace,
      slice.span.start,
      { consistency: "leader" },
      timeoutMs,
      context.inFlight.join(),
      done,
    );
    this.#slice = slice;
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    to.bytes(encodePurgeRequest({ ...this.requestOf(attempt), ...this.#slice }));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const response = readPurgeResponse(message, start, end);
    this.recordResponse(attempt, response.clockMicros);
    if ("result" in response) return this.onRejection(attempt, response.result);
    this.end();
    this.done(response);
  }
}
