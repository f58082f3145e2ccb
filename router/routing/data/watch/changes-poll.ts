import { type Backoff, backoffMs } from "#client/shared";
import {
  addressOf,
  type ByteWriter,
  type ChangesRequest,
  type ChangesResult,
  changesMethod,
  changesRequestCodec,
  decodeChangesResult,
  type GroupId,
  type KeyRange,
  type NodeId,
  type ShardDescriptor,
  tryDecode,
} from "#proto";
import { jittered } from "#runtime";
import { Request, type RpcFailure } from "#transport";
import type { Context } from "../../core/calls/call.ts";
import { chooseReplica } from "../../core/calls/replica-choice.ts";
import { WheelTimer } from "../../core/calls/timer-wheel.ts";
import type { KeyspaceRoutes, RouteEntry } from "../../core/routes/route-map.ts";

/** How long past the poll's wait time a response may arrive. */
const graceMs = 1_000;
/** The pause between rounds through a shard's replicas. */
const backoff: Backoff = { minMs: 10, maxMs: 500 };
/** The most requests that have timed out and are still awaited. */
const overdueMax = 16;

export interface PollScope {
  readonly context: Context;
  readonly routes: KeyspaceRoutes;
}

/** The replica that a poll tries first. Any voter has the history, but the leader has it earliest. */
export type PreferredReplica = "leader" | "nearest";

/** A poll in flight. Its `done` is called once, unless it is cancelled. */
export type Poll = Pick<ChangesPoll, "cancel" | "failure">;

/** Every replica of a shard has failed a poll, and none has served it since `sinceMs`. */
export interface PollFailure {
  readonly sinceMs: number;
  readonly detail: string;
}

/** The fields of a poll that do not depend on the shard. */
export interface PollParams extends Omit<ChangesRequest, "shard" | "version" | "keyspace" | "start" | "end"> {
  readonly range: KeyRange;
  readonly log: GroupId;
}

export type PollResult =
  | Extract<ChangesResult, { kind: "changes" | "before" | "merged" | "no_log" | "compacted" }>
  /** The shard has split, merged or gone. The route cache has been updated. */
  | { readonly kind: "moved" };

type PollState =
  | { readonly kind: "waiting"; readonly request: Request; readonly node: NodeId; readonly sentAtMs: number }
  /** Every replica has failed the poll, or the shard has no route. */
  | { readonly kind: "pausing" | "ended" };

/** One long poll for a shard's changes. Tries one replica after another, until it is cancelled. */
export class ChangesPoll extends WheelTimer {
  readonly #context: Context;
  readonly #routes: KeyspaceRoutes;
  readonly #shard: GroupId;
  readonly #preferred: PreferredReplica;
  readonly #params: PollParams;
  readonly #done: (result: PollResult) => void;
  /** The start of the poll, or the end of a stall of this process before the first failure. */
  #sinceMs: number;
  /** A call into the route cache notifies its listeners synchronously, and can therefore end the poll. */
  #state: PollState = { kind: "pausing" };
  /** Replicas that failed the poll. Reset when none is left to try. */
  #rejectedBy: NodeId[] = [];
  /**
   * Requests that have timed out. Their changes are still accepted; otherwise no poll could succeed while
   * responses take longer than `graceMs` (R39).
   */
  readonly #overdue: Request[] = [];
  #pauses = 0;
  #lastError = "";

  constructor(
    scope: PollScope,
    shard: GroupId,
    preferred: PreferredReplica,
    params: PollParams,
    done: (result: PollResult) => void,
  ) {
    super();
    this.#context = scope.context;
    this.#routes = scope.routes;
    this.#shard = shard;
    this.#preferred = preferred;
    this.#params = params;
    this.#done = done;
    this.#sinceMs = scope.context.clock.nowMs();
    this.#send();
  }

  get failure(): PollFailure | undefined {
    return this.#pauses === 0 ? undefined : { sinceMs: this.#sinceMs, detail: this.#lastError };
  }

  cancel(): void {
    this.#context.wheel.clear(this);
    if (this.#state.kind === "waiting") this.#context.rpc.forget(this.#state.request);
    for (const request of this.#overdue) this.#context.rpc.forget(request);
    this.#state = { kind: "ended" };
  }

  override run(): void {
    const { cache, clock, peers, rpc } = this.#context;
    const state = this.#state;
    if (state.kind === "waiting") {
      // A timer that is this late shows a stall of this process, which is no outage of the shard (R111).
      const lateMs = clock.nowMs() - (state.sentAtMs + this.#params.waitMs + graceMs);
      if (lateMs > graceMs && this.#pauses === 0) this.#sinceMs = clock.nowMs();
      this.#overdue.push(state.request);
      for (const oldest of this.#overdue.splice(0, this.#overdue.length - overdueMax)) rpc.forget(oldest);
      peers.recordTimeout(state.node, state.sentAtMs);
      this.#tryAnother(state.node, "the shard's replicas are not responding");
    } else if (cache.shard(this.#shard) === undefined && this.#routes.isWhole)
      this.#finish({ kind: "moved" });
    else if (this.#mayRetry()) this.#send();
    else this.#sleep();
  }

  /** During an outage, the polls of thousands of watches take turns with the shard's reads (R111). */
  #mayRetry(): boolean {
    const { clock, shards } = this.#context;
    const nowMs = clock.nowMs();
    return !shards.isUnavailable(this.#shard, nowMs) || shards.of(this.#shard).breaker.takeReadProbe(nowMs);
  }

  #send(): void {
    if (this.#state.kind === "ended") return;
    const { cache, clock, peers, rpc, stats, wheel } = this.#context;
    const nowMs = clock.nowMs();
    const route = cache.shard(this.#shard);
    const node = route && this.#chooseReplica(route);
    if (route === undefined || node === undefined) return this.#pause(route, nowMs);
    const { range, ...rest } = this.#params;
    const { version } = route.shard.epoch;
    const of = { shard: this.#shard, version, keyspace: this.#routes.descriptor.id };
    const body = changesRequestCodec.encode({ ...of, ...range, ...rest });
    const request = new PollRequest(body, (outcome) => {
      const isOverdue = this.#overdue.includes(request);
      if (typeof outcome !== "string") return this.#onResponse(node, version, outcome, isOverdue);
      if (outcome === "unreachable") peers.recordUnreachable(node);
      if (!isOverdue) this.#tryAnother(node, `the request to a replica failed: ${outcome}`);
    });
    this.#state = { kind: "waiting", request, node, sentAtMs: nowMs };
    stats.attempts++;
    wheel.set(this, nowMs + this.#params.waitMs + graceMs);
    rpc.send(addressOf(node), changesMethod, request, body.length);
  }

  /** Without a usable leader, the nearest replica is the first to learn of the next one. */
  #chooseReplica(route: RouteEntry): NodeId | undefined {
    const { leader } = route;
    const isRejected = (node: NodeId): boolean => this.#rejectedBy.includes(node);
    const hasLeader = leader !== undefined && !isRejected(leader) && !this.#context.peers.isSuspect(leader);
    const consistency = this.#preferred === "leader" && hasLeader ? "leader" : "linearizable";
    return chooseReplica(this.#context, route, consistency, isRejected);
  }

  #pause(route: RouteEntry | undefined, nowMs: number): void {
    const { cache, peers, shards } = this.#context;
    const hasLeader = route?.leader !== undefined && !peers.isSuspect(route.leader);
    if (route !== undefined && !hasLeader) shards.of(this.#shard).breaker.recordMiss(nowMs);
    this.#state = { kind: "pausing" };
    this.#rejectedBy = [];
    cache.refresh();
    this.#sleep();
  }

  #sleep(): void {
    const { clock, random, wheel } = this.#context;
    const pauseMs = jittered(backoffMs(backoff, this.#pauses), random);
    this.#pauses += 1;
    wheel.set(this, clock.nowMs() + pauseMs);
  }

  #tryAnother(node: NodeId, reason: string): void {
    this.#lastError = reason;
    this.#rejectedBy.push(node);
    this.#send();
  }

  /** @param version - the epoch version that the request carried */
  #onResponse(node: NodeId, version: number, body: Uint8Array, isOverdue: boolean): void {
    const { cache, logger, peers, stats } = this.#context;
    peers.recordResponse(node);
    const result = tryDecode(decodeChangesResult, body, (err) => {
      stats.malformed++;
      logger.warn({ node, err }, "malformed response from a shard");
      if (!isOverdue) this.#tryAnother(node, "a replica sent a malformed response");
    });
    if (result === undefined) return;
    // Anything else is left to the request that has replaced the overdue one.
    if (isOverdue && (result.kind !== "changes" || result.shard !== undefined)) return;
    switch (result.kind) {
      case "epoch_mismatch":
        return this.#moved(node, version, result.current);
      case "not_now":
        if (result.leader !== undefined) cache.setLeader(this.#shard, result.leader);
        return this.#tryAnother(node, result.detail);
      case "no_replica":
        cache.refresh();
        return this.#tryAnother(node, "the replica has moved");
    }
    // A position applies to the keys that its shard owned then, so it must not pass an unknown merge (R27).
    const current = result.kind === "changes" ? result.shard : undefined;
    if (current !== undefined && current.epoch.version > version) this.#moved(node, version, [current]);
    else this.#finish(result);
  }

  /** The mismatch may also mean that the replica lags behind the routes. Another replica is tried then. */
  #moved(node: NodeId, version: number, current: readonly ShardDescriptor[]): void {
    const { cache, stats } = this.#context;
    stats.epochMismatches++;
    cache.heal(current);
    if (cache.shard(this.#shard)?.shard.epoch.version !== version) this.#finish({ kind: "moved" });
    else this.#tryAnother(node, "the shard is being split or merged");
  }

  #finish(result: PollResult): void {
    if (this.#state.kind === "ended") return;
    this.cancel();
    this.#done(result);
  }
}

class PollRequest extends Request {
  readonly #body: Uint8Array;
  readonly #done: (outcome: Uint8Array | RpcFailure) => void;

  constructor(body: Uint8Array, done: (outcome: Uint8Array | RpcFailure) => void) {
    super();
    this.#body = body;
    this.#done = done;
  }

  write(to: ByteWriter): void {
    to.bytes(this.#body);
  }

  onResponse(message: Uint8Array, start: number, end: number): void {
    this.#done(message.subarray(start, end));
  }

  onFailure(reason: RpcFailure): void {
    this.#done(reason);
  }
}
