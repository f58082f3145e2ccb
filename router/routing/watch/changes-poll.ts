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
import type { KeyRange } from "../routes/route-map.ts";

/** An answer may be so much later than the question lets it wait, ms. */
const graceMs = 1_000;
/** Between two rounds through a shard's replicas, ms: longer each time. */
const pauseMinMs = 10;
const pauseMaxMs = 500;
/** So long no replica may answer before whoever asks is told, ms. */
const patienceMs = 30_000;

/** What is wanted of a range, whichever shard has it. */
export interface Wish extends Omit<ChangesRequest, "shard" | "version" | "keyspace" | "start" | "end"> {
  readonly range: KeyRange;
}

export type Told =
  | Extract<ChangesResult, { kind: "changes" | "before" | "compacted" }>
  /** The range is not this shard's, or not all of it: the routes say so by now. */
  | { readonly kind: "moved" }
  | { readonly kind: "unavailable"; readonly detail: string };

/**
 * Asks for changes, one replica after the other, until one answers: the one here first, since all have the same
 * history. `done` is called once, unless the question is cancelled.
 */
export class Question extends WheelTimer {
  readonly #context: Context;
  readonly #keyspace: number;
  readonly #shard: GroupId;
  readonly #wish: Wish;
  readonly #done: (told: Told) => void;
  readonly #sinceMs: number;
  #attempt: Attempt | undefined;
  /** Replicas that could not answer, until none is left. */
  #refused: NodeId[] = [];
  #pauses = 0;
  #hindrance = "";

  constructor(context: Context, keyspace: number, shard: GroupId, wish: Wish, done: (told: Told) => void) {
    super();
    this.#context = context;
    this.#keyspace = keyspace;
    this.#shard = shard;
    this.#wish = wish;
    this.#done = done;
    this.#sinceMs = context.clock.nowMs();
    this.#ask();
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
      this.#ask();
      return;
    }
    this.#context.rpc.forget(silent);
    this.#context.peers.silent(silent.node, silent.sentAtMs);
    this.#refuse(silent.node, "the shard's replicas are not responding");
  }

  #ask(): void {
    const { cache, clock, rpc, stats, wheel } = this.#context;
    const nowMs = clock.nowMs();
    const route = cache.shard(this.#shard);
    // Any voter has the history, but only the leader can append a no-op entry.
    const consistency = this.#wish.floor ? "leader" : "linearizable";
    const node =
      route && chooseReplica(this.#context, route, consistency, (node) => this.#refused.includes(node));
    if (route === undefined || node === undefined) {
      this.#pause(nowMs);
      return;
    }
    const { range, ...rest } = this.#wish;
    const { version } = route.shard.epoch;
    const of = { shard: this.#shard, version, keyspace: this.#keyspace };
    const body = encodeChangesRequest({ ...of, ...range, ...rest });
    const attempt = new Attempt(this, node, version, nowMs, body);
    this.#attempt = attempt;
    stats.attempts++;
    wheel.set(this, nowMs + this.#wish.waitMs + graceMs);
    rpc.send(addressOf(node), changesMethod, attempt, body.length);
  }

  #pause(nowMs: number): void {
    const { cache, random, wheel } = this.#context;
    if (nowMs - this.#sinceMs >= patienceMs) {
      this.#done({ kind: "unavailable", detail: this.#hindrance });
      return;
    }
    this.#refused = [];
    cache.refresh();
    const stepMs = Math.min(pauseMaxMs, pauseMinMs * 2 ** Math.min(this.#pauses, 8));
    this.#pauses += 1;
    wheel.set(this, nowMs + stepMs / 2 + random.below(stepMs));
  }

  #refuse(node: NodeId, why: string): void {
    this.#attempt = undefined;
    this.#hindrance = why;
    this.#refused.push(node);
    this.#ask();
  }

  /** @internal */
  onFailure(attempt: Attempt, reason: RpcFailure): void {
    if (reason === "unreachable") this.#context.peers.gone(attempt.node);
    this.#refuse(attempt.node, `the request to a replica failed: ${reason}`);
  }

  /** @internal */
  onAnswer(attempt: Attempt, body: Uint8Array): void {
    const { logger, peers, stats } = this.#context;
    peers.answered(attempt.node);
    let result: ChangesResult;
    try {
      result = decodeChangesResult(body);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      stats.malformed++;
      logger.warn({ node: attempt.node, err: error }, "malformed response from a shard");
      this.#refuse(attempt.node, "a replica sent a malformed response");
      return;
    }
    this.#take(attempt, result);
  }

  #take(attempt: Attempt, result: ChangesResult): void {
    const { cache } = this.#context;
    switch (result.kind) {
      case "epoch_mismatch":
        this.#moved(attempt, result.current);
        return;
      case "not_now":
        if (result.leader !== undefined) cache.setLeader(this.#shard, result.leader);
        this.#refuse(attempt.node, result.detail);
        return;
      case "no_replica":
        cache.refresh();
        this.#refuse(attempt.node, "the replica has moved");
        return;
      default:
        this.#finish(result);
        // What was told is true of the range that was asked for; only then may others take its place.
        if (result.kind === "changes" && result.shard !== undefined) cache.heal([result.shard]);
    }
  }

  /** A replica may also be behind what the routes say: then another one is asked. */
  #moved({ node, version }: Attempt, current: readonly ShardDescriptor[]): void {
    const { cache, stats } = this.#context;
    stats.epochMismatches++;
    // Whoever asks may hear of the new routes at once, and cancel.
    const attempt = this.#attempt;
    cache.heal(current);
    if (this.#attempt !== attempt) return;
    if (cache.shard(this.#shard)?.shard.epoch.version !== version) this.#finish({ kind: "moved" });
    else this.#refuse(node, "the shard is being split or merged");
  }

  #finish(told: Told): void {
    this.#context.wheel.clear(this);
    this.#attempt = undefined;
    this.#done(told);
  }
}

class Attempt extends Request {
  readonly node: NodeId;
  /** Of the shard's epoch, as it was asked. */
  readonly version: number;
  readonly sentAtMs: number;
  readonly #question: Question;
  readonly #body: Uint8Array;

  constructor(question: Question, node: NodeId, version: number, sentAtMs: number, body: Uint8Array) {
    super();
    this.#question = question;
    this.node = node;
    this.version = version;
    this.sentAtMs = sentAtMs;
    this.#body = body;
  }

  write(to: ByteWriter): void {
    to.bytes(this.#body);
  }

  answered(message: Uint8Array, start: number, end: number): void {
    this.#question.onAnswer(this, message.subarray(start, end));
  }

  failed(reason: RpcFailure): void {
    this.#question.onFailure(this, reason);
  }
}
