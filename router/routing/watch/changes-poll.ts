import {
  addressOf,
  type ByteWriter,
  type ChangesRequest,
  type ChangesResult,
  changesMethod,
  decodeChangesResult,
  encodeChangesRequest,
  type GroupId,
  type NodeId,
  ProtocolError,
  type ShardDescriptor,
} from "#proto";
import { Request, type RpcFailure } from "#transport";
import type { Context } from "../calls/call.ts";
import { chooseReplica } from "../calls/replica-choice.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";

/** How long past the poll's wait time a response may arrive. */
const graceMs = 1_000;
/** Bounds of the exponential backoff between rounds through a shard's replicas. */
const pauseMinMs = 10;
const pauseMaxMs = 500;
/** The poll fails if no replica has served it for this long. */
const unavailableAfterMs = 30_000;

/** The fields of a poll that do not depend on the shard. */
export interface PollParams extends Omit<ChangesRequest, "shard" | "version" | "keyspace" | "start" | "end"> {
  readonly range: KeyRange;
  readonly log: GroupId;
}

export type PollResult =
  | Extract<ChangesResult, { kind: "changes" | "before" | "merged" | "no_log" | "compacted" }>
  /** The shard has split, merged or gone. The route cache has been updated. */
  | { readonly kind: "moved" }
  | { readonly kind: "unavailable"; readonly detail: string };

/**
 * One long poll for a shard's changes. Tries one replica after another, starting with the local one. `done` is called
 * once, unless the poll is cancelled.
 */
export class ChangesPoll extends WheelTimer {
  readonly #context: Context;
  readonly #routes: KeyspaceRoutes;
  readonly #shard: GroupId;
  readonly #params: PollParams;
  readonly #done: (result: PollResult) => void;
  readonly #sinceMs: number;
  #attempt: PollAttempt | undefined;
  /** Replicas that failed the poll. Reset when none is left to try. */
  #rejectedBy: NodeId[] = [];
  #pauses = 0;
  #lastError = "";

  constructor(
    context: Context,
    routes: KeyspaceRoutes,
    shard: GroupId,
    params: PollParams,
    done: (result: PollResult) => void,
  ) {
    super();
    this.#context = context;
    this.#routes = routes;
    this.#shard = shard;
    this.#params = params;
    this.#done = done;
    this.#sinceMs = context.clock.nowMs();
    this.#send();
  }

  cancel(): void {
    const { rpc, wheel } = this.#context;
    wheel.clear(this);
    if (this.#attempt !== undefined) rpc.forget(this.#attempt);
    this.#attempt = undefined;
  }

  override run(): void {
    const silent = this.#attempt;
    if (silent === undefined) {
      const isGone = this.#context.cache.shard(this.#shard) === undefined && isWhole(this.#routes);
      if (isGone) this.#finish({ kind: "moved" });
      else this.#send();
      return;
    }
    this.#context.rpc.forget(silent);
    this.#context.peers.recordTimeout(silent.node, silent.sentAtMs);
    this.#tryAnother(silent.node, "the shard's replicas are not responding");
  }

  #send(): void {
    const { cache, clock, rpc, stats, wheel } = this.#context;
    const nowMs = clock.nowMs();
    const route = cache.shard(this.#shard);
    // Any voter has the history, but only the leader can append a no-op entry.
    const consistency = this.#params.floor ? "leader" : "linearizable";
    const node =
      route && chooseReplica(this.#context, route, consistency, (node) => this.#rejectedBy.includes(node));
    if (route === undefined || node === undefined) {
      this.#pause(nowMs);
      return;
    }
    const { range, ...rest } = this.#params;
    const { version } = route.shard.epoch;
    const of = { shard: this.#shard, version, keyspace: this.#routes.descriptor.id };
    const body = encodeChangesRequest({ ...of, ...range, ...rest });
    const attempt = new PollAttempt(this, node, version, nowMs, body);
    this.#attempt = attempt;
    stats.attempts++;
    wheel.set(this, nowMs + this.#params.waitMs + graceMs);
    rpc.send(addressOf(node), changesMethod, attempt, body.length);
  }

  #pause(nowMs: number): void {
    const { cache, random, wheel } = this.#context;
    if (nowMs - this.#sinceMs >= unavailableAfterMs) {
      this.#done({ kind: "unavailable", detail: this.#lastError });
      return;
    }
    this.#rejectedBy = [];
    cache.refresh();
    const stepMs = Math.min(pauseMaxMs, pauseMinMs * 2 ** Math.min(this.#pauses, 8));
    this.#pauses += 1;
    wheel.set(this, nowMs + stepMs / 2 + random.below(stepMs));
  }

  #tryAnother(node: NodeId, reason: string): void {
    this.#attempt = undefined;
    this.#lastError = reason;
    this.#rejectedBy.push(node);
    this.#send();
  }

  /** @internal */
  onFailure(attempt: PollAttempt, reason: RpcFailure): void {
    if (reason === "unreachable") this.#context.peers.recordUnreachable(attempt.node);
    this.#tryAnother(attempt.node, `the request to a replica failed: ${reason}`);
  }

  /** @internal */
  onResponse(attempt: PollAttempt, body: Uint8Array): void {
    const { logger, peers, stats } = this.#context;
    peers.recordResponse(attempt.node);
    let result: ChangesResult;
    try {
      result = decodeChangesResult(body);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stats.malformed++;
      logger.warn({ node: attempt.node, err: error }, "malformed response from a shard");
      this.#tryAnother(attempt.node, "a replica sent a malformed response");
      return;
    }
    this.#take(attempt, result);
  }

  #take(attempt: PollAttempt, result: ChangesResult): void {
    const { cache } = this.#context;
    switch (result.kind) {
      case "epoch_mismatch":
        this.#moved(attempt, result.current);
        return;
      case "not_now":
        if (result.leader !== undefined) cache.setLeader(this.#shard, result.leader);
        this.#tryAnother(attempt.node, result.detail);
        return;
      case "no_replica":
        cache.refresh();
        this.#tryAnother(attempt.node, "the replica has moved");
        return;
      case "changes":
        // A mark applies to the keys that its shard owned at that revision, so it must not pass an unknown merge (R27).
        if (result.shard !== undefined && result.shard.epoch.version > attempt.version)
          this.#moved(attempt, [result.shard]);
        else this.#finish(result);
        return;
      default:
        this.#finish(result);
    }
  }

  /** The mismatch may also mean that the replica lags behind the routes. Another replica is tried then. */
  #moved({ node, version }: PollAttempt, current: readonly ShardDescriptor[]): void {
    const { cache, stats } = this.#context;
    stats.epochMismatches++;
    // The route update notifies the caller synchronously, and the caller may cancel this poll.
    const attempt = this.#attempt;
    cache.heal(current);
    if (this.#attempt !== attempt) return;
    if (cache.shard(this.#shard)?.shard.epoch.version !== version) this.#finish({ kind: "moved" });
    else this.#tryAnother(node, "the shard is being split or merged");
  }

  #finish(result: PollResult): void {
    this.#context.wheel.clear(this);
    this.#attempt = undefined;
    this.#done(result);
  }
}

class PollAttempt extends Request {
  readonly node: NodeId;
  /** The epoch version that the request carried. */
  readonly version: number;
  readonly sentAtMs: number;
  readonly #poll: ChangesPoll;
  readonly #body: Uint8Array;

  constructor(question: ChangesPoll, node: NodeId, version: number, sentAtMs: number, body: Uint8Array) {
    super();
    this.#poll = question;
    this.node = node;
    this.version = version;
    this.sentAtMs = sentAtMs;
    this.#body = body;
  }

  write(to: ByteWriter): void {
    to.bytes(this.#body);
  }

  onResponse(message: Uint8Array, start: number, end: number): void {
    this.#poll.onResponse(this, message.subarray(start, end));
  }

  onFailure(reason: RpcFailure): void {
    this.#poll.onFailure(this, reason);
  }
}
