import {
  addressOf,
  appendRelayHead,
  type ByteWriter,
  type GroupId,
  type NodeId,
  ProtocolError,
  relayed,
  relayMethod,
} from "#proto";
import type { Clock, Logger, Random } from "#runtime";
import { Request, type Rpc, type RpcFailure } from "#transport";
import type { RouterStats, Served } from "../outcome.ts";
import type { RouteCache } from "../routes/route-cache.ts";
import type { KeyspaceRoutes, RouteEntry } from "../routes/route-map.ts";
import type { Load } from "./in-flight.ts";
import type { Peers } from "./peers.ts";
import type { Budget } from "./retry-budget.ts";
import { type CallsByShard, type ShardCalls, SiblingCall } from "./shard-calls.ts";
import type { TimerWheel } from "./timer-wheel.ts";

/** Silence after which more is done than to wait, ms; well below a failover's length (R21). */
const silenceMs = 300;
/** Spread over calls by their number, so that what was sent together is not sent again together, ms. */
const silenceSpreadMs = 150;
/** While no shard is known for a key, ms. */
const routeWaitMs = 50;
const backoffMinMs = 10;
const backoffMaxMs = 250;
/** For one call; with the backoff that is beyond any deadline but the longest. */
export const attemptsMax = 200;

/** Everything a call needs. */
export interface Context {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly rpc: Pick<Rpc, "call" | "send" | "forget">;
  readonly cache: RouteCache;
  readonly peers: Peers;
  readonly wheel: TimerWheel;
  readonly stats: RouterStats;
  readonly load: Load;
  readonly shards: CallsByShard;
  /** Reads asked of a second replica. */
  readonly hedges: Budget;
  /** Writes sent a second time to a leader that is slow. */
  readonly resends: Budget;
  /** This process's node; undefined in a stateless router. */
  readonly self: NodeId | undefined;
}

/** One request under way to a node. */
export class Attempt extends Request {
  readonly call: Call;
  /** Who is asked. */
  readonly node: NodeId;
  /** Whom it is for: another one where `node` only passes it on. */
  readonly target: NodeId;
  readonly route: RouteEntry;
  readonly shard: GroupId;
  readonly version: number;
  readonly sentAtMs: number;
  /** A write's; 0 for reads. */
  readonly deadlineMicros: number;
  /** The one of the same call that was sent before it and is open still. */
  older: Attempt | undefined;

  constructor(
    call: Call,
    node: NodeId,
    route: RouteEntry,
    sentAtMs: number,
    deadlineMicros: number,
    target: NodeId = node,
  ) {
    super();
    this.call = call;
    this.node = node;
    this.target = target;
    this.route = route;
    this.shard = route.shard.id;
    this.version = route.shard.epoch.version;
    this.sentAtMs = sentAtMs;
    this.deadlineMicros = deadlineMicros;
  }

  get isRelayed(): boolean {
    return this.target !== this.node;
  }

  write(body: ByteWriter): void {
    const { call, target: to } = this;
    if (this.isRelayed)
      appendRelayHead(body, { to, method: call.method, timeoutMs: call.deadlineMs - this.sentAtMs });
    call.append(this, body);
  }

  answered(message: Uint8Array, start: number, end: number): void {
    if (!this.isRelayed) this.call.onAnswer(this, message, start, end);
    else if (message[start] === relayed.answered) this.call.onAnswer(this, message, start + 1, end);
    else this.call.onNotRelayed(this, message[start] !== relayed.refused);
  }

  failed(reason: RpcFailure, sent: boolean): void {
    this.call.onFailure(this, reason, sent);
  }
}

/**
 * A caller's request on its way to an answer: where its key lives now, its deadline, its open attempts. What
 * to do next is decided anew, from all that is known, each time something happens (`look`). Its timer is the
 * call itself.
 */
export abstract class Call extends SiblingCall {
  protected readonly context: Context;
  protected readonly keyspace: KeyspaceRoutes;
  /** Encoded. */
  protected readonly key: Uint8Array;
  readonly deadlineMs: number;
  /** What it weighs in the router's load. */
  readonly #bytes: number;
  /** The open attempts, the latest first, linked by `older`. */
  protected latest: Attempt | undefined;
  protected attempts = 0;
  protected finished = false;
  /** Why it is not through yet, for people. */
  protected hindrance = "";
  protected siblings: ShardCalls | undefined;
  #notBeforeMs = 0;
  #backoffs = 0;
  /** Requests of this call that were sent and will never be answered. */
  protected silences = 0;

  /** @param key - encoded */
  constructor(context: Context, keyspace: KeyspaceRoutes, key: Uint8Array, timeoutMs: number, bytes: number) {
    super();
    this.context = context;
    this.keyspace = keyspace;
    this.key = key;
    this.deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#bytes = bytes;
  }

  /** @internal Writes an attempt's request. */
  abstract append(attempt: Attempt, to: ByteWriter): void;

  protected abstract decide(route: RouteEntry, nowMs: number): void;
  /** @throws ProtocolError when the answer cannot be read */
  protected abstract take(attempt: Attempt, message: Uint8Array, start: number, end: number): void;
  /** The answer could not be read. */
  protected abstract malformed(attempt: Attempt): void;
  protected abstract silent(attempt: Attempt, reason: RpcFailure, sent: boolean): void;

  override run(): void {
    this.look();
  }

  override look(): void {
    if (this.finished) return;
    const { cache, clock } = this.context;
    const nowMs = clock.nowMs();
    if (nowMs >= this.deadlineMs) {
      for (let open = this.latest; open !== undefined; open = open.older)
        this.context.peers.silent(open.node, open.sentAtMs);
      this.expire("no response before the deadline");
      return;
    }
    const route = cache.lookup(this.keyspace, this.key);
    if (route === undefined) {
      this.hindrance = "no shard is known for the key";
      cache.refresh();
      this.wakeAt(nowMs + routeWaitMs);
      return;
    }
    if (this.siblings?.shard !== route.shard.id) {
      this.siblings?.leave(this);
      this.siblings = this.context.shards.of(route.shard.id);
      this.siblings.enter(this);
    }
    if (nowMs < this.#notBeforeMs) this.wakeAt(this.#notBeforeMs);
    else if (this.attempts >= attemptsMax) this.wakeAt(this.deadlineMs);
    else this.decide(route, nowMs);
  }

  /** @internal */
  onAnswer(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    this.#close(attempt);
    try {
      this.take(attempt, message, start, end);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const { logger, stats } = this.context;
      stats.malformed++;
      logger.warn({ node: attempt.node, err: error }, "malformed response from a shard");
      this.malformed(attempt);
    }
  }

  /** @internal */
  onFailure(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    this.#close(attempt);
    if (reason === "unreachable") this.context.peers.gone(attempt.node);
    this.silent(attempt, reason, sent);
  }

  /** @internal The node that was to pass it on does not reach its target either. */
  onNotRelayed(attempt: Attempt, sent: boolean): void {
    this.#close(attempt);
    this.context.peers.noWay(attempt.target);
    this.silent(attempt, "unreachable", sent);
  }

  protected send(attempt: Attempt, bytes: number): void {
    const { rpc, stats } = this.context;
    attempt.older = this.latest;
    this.latest = attempt;
    this.attempts += 1;
    stats.attempts++;
    rpc.send(addressOf(attempt.node), attempt.isRelayed ? relayMethod : this.method, attempt, bytes);
  }

  /** @internal */
  abstract readonly method: number;

  protected wakeAt(atMs: number): void {
    this.context.wheel.set(this, Math.min(atMs, this.deadlineMs));
  }

  /** Nothing is sent for a while: longer each time, and never the same for two calls. */
  protected backOff(): void {
    this.pause(Math.min(backoffMaxMs, backoffMinMs * 2 ** Math.min(this.#backoffs, 8)));
    this.#backoffs += 1;
  }

  /** Nothing is sent for about so long. */
  protected pause(aboutMs: number): void {
    const { clock, random } = this.context;
    this.#notBeforeMs = clock.nowMs() + aboutMs / 2 + random.below(aboutMs);
  }

  /** The wait before silence counts, ms. */
  protected get patienceMs(): number {
    return silenceMs + ((this.context.stats.attempts * 37) % silenceSpreadMs);
  }

  /** What a node was asked of a shard that is no more, or no longer the key's, does not count. */
  protected latestTo(node: NodeId, { shard }: RouteEntry, target: NodeId = node): Attempt | undefined {
    let attempt = this.latest;
    while (
      attempt !== undefined &&
      (attempt.node !== node || attempt.target !== target || attempt.shard !== shard.id)
    )
      attempt = attempt.older;
    return attempt;
  }

  #close(attempt: Attempt): void {
    if (this.latest === attempt) {
      this.latest = attempt.older;
      return;
    }
    for (let newer = this.latest; newer !== undefined; newer = newer.older) {
      if (newer.older !== attempt) continue;
      newer.older = attempt.older;
      return;
    }
  }

  /** A refusal named `hint` as leader, or nobody. */
  protected redirected(attempt: Attempt, hint: NodeId | undefined): void {
    const { cache, peers, self, stats } = this.context;
    stats.redirects++;
    if (hint !== undefined && hint !== attempt.target) {
      if (attempt.node !== self) peers.reaches(attempt.node, hint);
      if (peers.wayTo(hint) !== undefined) cache.setLeader(attempt.shard, hint);
    }
    cache.clearLeader(attempt.shard, attempt.target);
  }

  /** A replica's view of the shards around, in refusing: @returns true when the key's route changed. */
  protected healed(attempt: Attempt, current: Parameters<RouteCache["heal"]>[0]): boolean {
    const { cache, stats } = this.context;
    stats.epochMismatches++;
    cache.heal(current);
    const route = cache.lookup(this.keyspace, this.key);
    if (route === undefined) return false;
    return route.shard.id !== attempt.shard || route.shard.epoch.version !== attempt.version;
  }

  /** The node has answered, and told the shard's clock (R23). */
  protected heard({ node, route }: Attempt, clockMicros: number): void {
    this.context.peers.answered(node);
    if (clockMicros > route.clockMicros) route.clockMicros = clockMicros;
  }

  /** Whose answer it is: `attempt`'s, where one was answered. */
  protected served(attempt?: Attempt): Served {
    const shard = attempt?.shard ?? this.siblings?.shard;
    return {
      attempts: this.attempts,
      ...(shard === undefined ? {} : { shard }),
      ...(attempt === undefined ? {} : { servedBy: attempt.target }),
    };
  }

  protected end(): void {
    const { load, rpc, wheel } = this.context;
    this.finished = true;
    wheel.clear(this);
    this.siblings?.leave(this);
    for (let open = this.latest; open !== undefined; open = open.older) rpc.forget(open);
    load.leave(this.#bytes);
  }
}
