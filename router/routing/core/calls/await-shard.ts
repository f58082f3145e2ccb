import { appendReadRequest, type ByteWriter, kvMethods, type LockHolder, readReadResponse } from "#proto";
import type { Failure } from "../outcome.ts";
import { type Procedure, wait } from "../procedure.ts";
import type { Attempt, AwaitShard, Context, ShardAddress } from "./call.ts";
import type { Requester } from "./in-flight.ts";
import { ReplicaReadCall } from "./replica-read-call.ts";

/** The key of a probe for a shard whose range starts with the empty key, which a read cannot have. */
const firstKey = Uint8Array.of(0);

/** A linearizable read whose result is not needed. */
class ProbeCall extends ReplicaReadCall<undefined> {
  readonly method: number = kvMethods.read;

  override append(attempt: Attempt, to: ByteWriter): void {
    appendReadRequest(to, this.requestOf(attempt));
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const { clockMicros, result } = readReadResponse(message, start, end);
    this.recordResponse(attempt, clockMicros);
    if (result.kind === "found" || result.kind === "absent") this.#onServed();
    else this.onRejection(attempt, result);
  }

  /** A locked key shows that the shard serves, because locks are checked after the leader confirms a read. */
  protected override onLocked(_: LockHolder): void {
    this.#onServed();
  }

  #onServed(): void {
    this.succeed();
    this.done(undefined);
  }
}

export function shardAwaiter(contextOf: () => Context): AwaitShard {
  return ({ keyspace, key }, timeoutMs, requester, done) => {
    const context = contextOf();
    const permit = context.inFlight.join(0, requester);
    const spec = { consistency: "linearizable" } as const;
    const call = new ProbeCall(
      context,
      keyspace,
      key.length > 0 ? key : firstKey,
      spec,
      timeoutMs,
      permit,
      done,
    );
    call.advance();
    return () => call.cancel();
  };
}

/**
 * Waits for those of some shards that are known to be unavailable. Work that locks or pauses shards does so
 * first, so that it holds no healthy shard while it waits for another (R111).
 * @returns a failure if one of them does not serve before the deadline
 */
export function* awaitShards(
  context: Context,
  addresses: readonly ShardAddress[],
  deadlineMs: number,
  requester: Requester | undefined,
): Procedure<Failure | undefined> {
  for (const address of addresses) {
    if (!isUnavailable(context, address)) continue;
    const leftMs = deadlineMs - context.clock.nowMs();
    const failure = yield* wait<Failure | undefined>((done) =>
      context.awaitShard(address, leftMs, requester, done),
    );
    if (failure !== undefined) return failure;
  }
  return undefined;
}

/**
 * Whether the shard has no known leader, or its circuit breaker reports an outage. A long outage clears the
 * leader, so it is still noticed after the breaker has forgotten its misses.
 */
function isUnavailable({ cache, clock, shards }: Context, { keyspace, key }: ShardAddress): boolean {
  const route = cache.lookup(keyspace, key);
  if (route === undefined) return false;
  return route.leader === undefined || shards.isUnavailable(route.shard.id, clock.nowMs());
}
