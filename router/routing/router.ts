import { type AdminRequest, type Code, type NodeId, type PlainOperation, programKeys } from "#proto";
import { type Clock, invariant, type Logger, type Random } from "#runtime";
import type { RequestHandler, Rpc } from "#transport";
import { AdminCall, type AdminOutcome } from "./calls/admin-call.ts";
import type { Context } from "./calls/call.ts";
import { defaultRouterLimits, Load, type RouterLimits } from "./calls/in-flight.ts";
import { Peers } from "./calls/peers.ts";
import { ReadCall } from "./calls/read-call.ts";
import { Relay } from "./calls/relay.ts";
import type { ReadSpec } from "./calls/replica-read-call.ts";
import { Budget } from "./calls/retry-budget.ts";
import { CallsByShard } from "./calls/shard-calls.ts";
import { TimerWheel } from "./calls/timer-wheel.ts";
import { bytesOf, WriteCall } from "./calls/write-call.ts";
import {
  emptyRouterStats,
  type Failure,
  failureOf,
  type ProgramOutcome,
  type RangeDeleteOutcome,
  type ReadOutcome,
  type RouterStats,
  type ScanOutcome,
  type WriteOutcome,
} from "./outcome.ts";
import type { RouteCache } from "./routes/route-cache.ts";
import type { KeyspaceRoutes } from "./routes/route-map.ts";
import { type KeyspaceAccess, RangeDelete, type RangeDeleteIntent } from "./scan/range-delete.ts";
import { Scan, type ScanWish } from "./scan/scan.ts";
import { ViewCall, type ViewOutcome } from "./scan/snapshot-call.ts";
import { executeSteps, type StepOutcome } from "./steps.ts";
import { type ProgramIntent, plainWriteOf, txnBytes, txnOperation } from "./txn.ts";
import type { WatchListener } from "./watch/watch.ts";
import { Watches, type WatchIntent } from "./watch/watches.ts";

/** Everything of a command but key and value, roughly, bytes. */
const overheadBytes = 512;
/** A keyspace that a fetch this recent did not have does not exist, ms. */
const knownAbsentMs = 500;
/** Nobody was asked. */
const nobody = { attempts: 0 };

export interface RouterOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly rpc: Pick<Rpc, "call" | "send" | "forget">;
  readonly cache: RouteCache;
  /** This process's node; absent in a stateless router. */
  readonly self?: NodeId;
  readonly limits?: RouterLimits;
  /** When anything came from a node last, monotonic ms: who is heard is slow at worst, not gone (R42). */
  readonly lastHeardMs: (node: NodeId) => number | undefined;
}

export interface WriteIntent {
  readonly keyspace: string;
  /** As the user has it, not encoded. */
  readonly key: Uint8Array;
  readonly operation: PlainOperation;
  readonly timeoutMs: number;
}

export interface ReadIntent extends ReadSpec {
  readonly keyspace: string;
  readonly key: Uint8Array;
  readonly timeoutMs: number;
}

export interface ScanIntent extends ScanWish {
  readonly keyspace: string;
  readonly timeoutMs: number;
}

export interface ViewIntent {
  readonly keyspace: string;
  /** An encoded key: what comes before it in its shard is left out. */
  readonly start: Uint8Array;
  readonly timeoutMs: number;
}

/**
 * Carries users' requests to the shards that can answer them: route, leader, retries inside the deadline, and
 * an honest outcome (R24). The same code in a node, in a stateless router and in the simulator.
 *
 * `done` is called exactly once per request; before `write` or `read` returns only when nothing was sent.
 */
export class Router {
  readonly stats: RouterStats = emptyRouterStats();
  readonly #context: Context;
  #closed = false;
  readonly #adminCalls = new Set<AdminCall>();
  readonly #watches: Watches;
  readonly #relay: Relay;

  constructor(options: RouterOptions) {
    const { clock, random, logger, rpc, cache } = options;
    this.#context = {
      clock,
      random,
      logger,
      rpc,
      cache,
      peers: new Peers(clock, options.lastHeardMs),
      wheel: new TimerWheel(clock),
      stats: this.stats,
      load: new Load(options.limits ?? defaultRouterLimits),
      shards: new CallsByShard(random),
      hedges: new Budget(),
      resends: new Budget(),
      self: options.self,
    };
    this.#watches = new Watches(this.#context);
    this.#relay = new Relay(this.#context);
    const { shards } = this.#context;
    cache.onLeaderChange((shard) => shards.wake(shard));
    cache.onChange(() => shards.prune((id) => cache.shard(id) !== undefined));
  }

  /** Takes requests that other routers want passed on to a leader which they do not reach. */
  relay(...request: Parameters<RequestHandler>): void {
    this.#relay.handle(...request);
  }

  /** Requests under way. */
  get inFlight(): number {
    return this.#context.load.requests;
  }

  get inFlightBytes(): number {
    return this.#context.load.bytes;
  }

  get limits(): RouterLimits {
    return this.#context.load.limits;
  }

  /** New limits, for requests to come. */
  setLimits(limits: RouterLimits): void {
    this.#context.load.limits = limits;
  }

  write({ keyspace, key, operation, timeoutMs }: WriteIntent, done: (outcome: WriteOutcome) => void): void {
    executeSteps(
      this,
      { keyspace, steps: [{ ...operation, key }], timeoutMs },
      done as (outcome: StepOutcome) => void,
    );
  }

  run(intent: ProgramIntent, done: (outcome: ProgramOutcome) => void): void {
    this.execute(intent, done);
  }

  /**
   * Executes a transaction on the shard of its first key. Every write takes this path: a plain put or delete is proposed in
   * the compact log encoding, and anything else in the general one.
   *
   * Only the shard can reject keys that belong to another shard, because it may already have applied the transaction before
   * a split.
   */
  execute(intent: ProgramIntent, done: (outcome: ProgramOutcome) => void): void {
    this.stats.writes++;
    const { program } = intent;
    const plain = plainWriteOf(intent);
    const key = plain?.key ?? programKeys(program)[0];
    invariant(key !== undefined, "a transaction has at least one key");
    const bytes = overheadBytes + (plain === undefined ? txnBytes(program) : key.length + bytesOf(plain));
    this.#admit(
      intent,
      bytes,
      (failure) => done({ ...failure, outcome: "not_applied" }),
      (keyspace, timeoutMs) => {
        const operation = plain ?? txnOperation(intent, keyspace);
        new WriteCall(this.#context, keyspace, key, program, operation, timeoutMs, bytes, done).look();
      },
    );
  }

  read(intent: ReadIntent, done: (outcome: ReadOutcome) => void): void {
    this.stats.reads++;
    const { key } = intent;
    const bytes = overheadBytes + key.length;
    this.#admit(intent, bytes, done, (keyspace, timeoutMs) => {
      new ReadCall(this.#context, keyspace, key, intent, timeoutMs, bytes, done).look();
    });
  }

  /**
   * Reads a page of a range in the order of the users' keys, whatever shards they are in. What each shard tells of it is
   * linearizable on its own. It may end early: `rest` says where to go on.
   */
  scan(intent: ScanIntent, done: (outcome: ScanOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs) => {
      new Scan(this.#context, keyspace, intent, timeoutMs, overheadBytes, done).go();
    });
  }

  /** Opens all that one shard holds, as of one moment. */
  view(intent: ViewIntent, done: (outcome: ViewOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs) => {
      new ViewCall(this.#context, keyspace, intent.start, timeoutMs, overheadBytes, done).look();
    });
  }

  /** Removes all keys of a range, in the order of the keys and not as one. It may end early: `rest` says where to go on. */
  deleteRange(intent: RangeDeleteIntent, done: (outcome: RangeDeleteOutcome) => void): void {
    const { keyspace } = intent;
    const access: KeyspaceAccess = {
      scan: (wish, timeoutMs, found) => this.scan({ ...wish, keyspace, timeoutMs }, found),
      execute: (program, timeoutMs, ran) => this.execute({ keyspace, program, timeoutMs }, ran),
    };
    new RangeDelete(access, this.#context, intent, done).go();
  }

  /** Tells what happens to keys, on and on, until the listener closes the watch or hears that it has ended. */
  watch(intent: WatchIntent, listener: WatchListener): void {
    this.stats.watches++;
    const begin = (routes: KeyspaceRoutes, timeoutMs: number): void =>
      this.#watches.begin(routes, { ...intent, timeoutMs }, listener);
    const keyspace = this.#closed ? undefined : this.#context.cache.keyspace(intent.keyspace);
    if (keyspace !== undefined) begin(keyspace, intent.timeoutMs);
    else this.#find(intent, begin, (code, detail) => listener.ended(code, detail));
  }

  /** Asks placement's leader. Changes are applied at most once, however often they had to be sent. */
  admin(request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void): void {
    this.stats.admin++;
    if (this.#closed) {
      done({ kind: "error", code: "unavailable", detail: "this node is shutting down" });
      return;
    }
    const call = new AdminCall(this.#context, request, timeoutMs, (outcome) => {
      this.#adminCalls.delete(call);
      done(outcome);
    });
    this.#adminCalls.add(call);
    call.start();
  }

  /** Gives all that is under way the outcome that is certain now; refuses what comes. */
  close(): void {
    this.#closed = true;
    for (const call of this.#context.shards.all()) call.expire("this node is shutting down");
    for (const call of [...this.#adminCalls]) call.expire("this node is shutting down");
    this.#watches.close("this node is shutting down");
    this.#context.wheel.close();
  }

  /** Takes a request into the load and finds its keyspace; then `go`, which answers for both. */
  #admit(
    intent: { readonly keyspace: string; readonly timeoutMs: number },
    bytes: number,
    refuse: (failure: Failure) => void,
    go: (keyspace: KeyspaceRoutes, timeoutMs: number) => void,
  ): void {
    const { cache, load } = this.#context;
    if (!load.enter(bytes)) {
      refuse(
        failureOf(this.stats, "too_busy", "this router has too many requests or bytes in flight", nobody),
      );
      return;
    }
    const keyspace = this.#closed ? undefined : cache.keyspace(intent.keyspace);
    if (keyspace !== undefined) {
      go(keyspace, intent.timeoutMs);
      return;
    }
    this.#find(intent, go, (code, detail) => {
      load.leave(bytes);
      refuse(failureOf(this.stats, code, detail, nobody));
    });
  }

  /** A keyspace that is not known may be made all the same. */
  #find(
    { keyspace: name, timeoutMs }: { readonly keyspace: string; readonly timeoutMs: number },
    go: (keyspace: KeyspaceRoutes, timeoutMs: number) => void,
    refuse: (code: Code, detail: string) => void,
  ): void {
    const { cache, clock } = this.#context;
    if (this.#closed) {
      refuse("unavailable", "this node is shutting down");
    } else if (!cache.loaded) {
      cache.refresh();
      refuse("unavailable", "this node has not loaded the route table yet");
    } else if (name === "default") {
      // It may have been made since, with the word of it lost on the way here.
      if (cache.ageMs >= knownAbsentMs) cache.refresh();
      refuse("unavailable", "the default keyspace does not exist yet: waiting for enough nodes to join");
    } else if (cache.ageMs < knownAbsentMs) {
      refuse("no_such_keyspace", `keyspace ${name} does not exist`);
    } else {
      // It may have been made a moment ago, through another node.
      const startMs = clock.nowMs();
      cache.afterRefresh(() => {
        const made = cache.keyspace(name);
        const leftMs = timeoutMs - (clock.nowMs() - startMs);
        if (made === undefined) refuse("no_such_keyspace", `keyspace ${name} does not exist`);
        else if (this.#closed || leftMs <= 0)
          refuse("unavailable", "the deadline passed while the keyspace was being looked up");
        else go(made, leftMs);
      });
    }
  }
}
