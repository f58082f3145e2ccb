import {
  type AdminRequest,
  type Code,
  type GroupId,
  type NodeId,
  standbyPositionKey,
  systemKeyspace,
  type TxnResolver,
  timeMicrosMax,
} from "#proto";
import { type Clock, invariant, type Logger, type Random } from "#runtime";
import type { RequestHandler, Rpc } from "#transport";
import { type GatedRequest, LoadGate } from "./core/admission/load-gate.ts";
import { beforeWindow, checkPast } from "./core/admission/past-window.ts";
import { type Patience, ReadAdmission, type ReadPermit, subjectOf } from "./core/admission/read-admission.ts";
import { sizeLimitFailure } from "./core/admission/size-gate.ts";
import {
  advancesPosition,
  fenceFailure,
  isForeignWrite,
  standbyFailure,
} from "./core/admission/standby-gate.ts";
import { type Admin, AdminCall, type AdminOutcome } from "./core/calls/admin-call.ts";
import { shardAwaiter } from "./core/calls/await-shard.ts";
import type { Context } from "./core/calls/call.ts";
import {
  defaultRouterLimits,
  InFlight,
  type InFlightPermit,
  inFlightFullText,
  type Requested,
  type RouterLimits,
} from "./core/calls/in-flight.ts";
import { LateResponses } from "./core/calls/late-responses.ts";
import { PeerHints } from "./core/calls/peers.ts";
import { ReadCall } from "./core/calls/read-call.ts";
import { Relay } from "./core/calls/relay.ts";
import type { ReadSpec } from "./core/calls/replica-read-call.ts";
import { RetryBudget } from "./core/calls/retry-budget.ts";
import { CallsByShard } from "./core/calls/shard-calls.ts";
import { TimerWheel } from "./core/calls/timer-wheel.ts";
import type { CallTiming } from "./core/calls/timing.ts";
import { payloadBytes, WriteCall } from "./core/calls/write-call.ts";
import {
  type Failure,
  failureOf,
  type RangeDeleteOutcome,
  type ReadOutcome,
  RouterStats,
  type ScanOutcome,
  type TxnOutcome,
  tooBusy,
} from "./core/outcome.ts";
import { isFailure, type Procedure, run } from "./core/procedure.ts";
import { allKeys, rangeOfKey } from "./core/routes/key-ranges.ts";
import { type Found, KeyspaceLookup } from "./core/routes/keyspace-lookup.ts";
import type { RouteCache } from "./core/routes/route-cache.ts";
import { encodedIn, type KeyRange, type KeyspaceRoutes } from "./core/routes/route-map.ts";
import { unlessStale } from "./core/routes/staleness.ts";
import { KeyTraffic } from "./core/traffic/key-traffic.ts";
import { attachesKeys, plainWriteOf, type TxnIntent, txnBytes } from "./core/txn.ts";
import { keyspacesOf } from "./core/txn-request.ts";
import { compactOperation } from "./core/write-identity.ts";
import { shardOf } from "./data/bulk-writes.ts";
import { type FloorIntent, type FloorOutcome, raiseFloor } from "./data/past/floor.ts";
import { Listing, type VersionsIntent, type VersionsOutcome } from "./data/past/listing.ts";
import { type PurgeIntent, type PurgeOutcome, purge } from "./data/past/purge.ts";
import { ObservedClocks } from "./data/past/shard-clocks.ts";
import { type CountIntent, type CountOutcome, countRound } from "./data/scan/count.ts";
import { DumpCall, type DumpOutcome } from "./data/scan/dump-call.ts";
import { type KeyspaceAccess, RangeDelete, type RangeDeleteIntent } from "./data/scan/range-delete.ts";
import { Scan, type ScanParams } from "./data/scan/scan.ts";
import { sendSlice } from "./data/scan/slice-call.ts";
import { openPastPart, type PartIntent } from "./data/snapshots/backup-part.ts";
import { Snapshots } from "./data/snapshots/snapshots.ts";
import { Resolver } from "./data/transactions/resolver.ts";
import { Transactions } from "./data/transactions/transactions.ts";
import type { WatchListener } from "./data/watch/base-watch.ts";
import { Watches, type WatchIntent } from "./data/watch/watches.ts";

/** Approximate size of a command without its key and value. */
const overheadBytes = 512;
const noAttempts = { attempts: 0 };

export interface RouterOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly rpc: Pick<Rpc, "call" | "send" | "forget">;
  readonly cache: RouteCache;
  /** This process's node; absent in a stateless router. */
  readonly self?: NodeId;
  readonly limits?: RouterLimits;
  /** Why no request for data is served, while the process is behind the upgrade barrier (R141). */
  readonly barrier?: () => string | undefined;
  /** When a node's last packet arrived, in monotonic ms. A node that still sends is slow, not down (R42). */
  readonly lastSeenMs: (node: NodeId) => number | undefined;
  /** Whether that packet has said that the node has no CPU time left. Default: never. */
  readonly isSaturated?: (node: NodeId) => boolean;
  /** Ends the node's rest, so that its heartbeats notice a leader that has died during a call (R143). */
  readonly onLateResponse?: (() => void) | undefined;
}

/** What the HTTP server and the CPU meter of a node exchange (ADR 116). */
export interface RouterLoad {
  /** The node has no CPU time for further requests. */
  isSaturated: boolean;
  /** The operations that clients have sent here because of their routes, and would send elsewhere too. */
  routedOperations: number;
}

type Attach = (intent: TxnIntent, done: (outcome: TxnOutcome) => void) => void;

export interface ReadIntent extends ReadSpec {
  readonly keyspace: string;
  readonly key: Uint8Array;
  readonly timeoutMs: number;
}

export interface ScanIntent extends ScanParams, Patience, GatedRequest {}

/** Without a snapshot or a time, a dump has the shard's present state. */
export interface DumpIntent extends PartIntent {
  readonly keyspace: string;
}

/**
 * Sends each request to the shard that owns its key. Finds the route and the leader, retries until the
 * deadline, and reports whether a failed write may have been applied (R24). Nodes, stateless routers and the
 * simulator all run this class, and build their `Services` on it.
 *
 * `done` is called exactly once per request. It is called synchronously only if nothing was sent.
 */
export class Router {
  readonly stats: RouterStats = new RouterStats();
  readonly load: RouterLoad = { isSaturated: false, routedOperations: 0 };
  readonly snapshots: Snapshots;
  readonly transactions: Transactions;
  /** Scans and listings pass it within this router, and batches before they call it (R90). */
  readonly largeReads: ReadAdmission;
  /** The keys of the requests, for `/v1/top`. */
  readonly traffic: KeyTraffic;
  /** Lets the shards that this node leads settle the transactions of failed routers. */
  readonly resolver: TxnResolver;
  /** The state that all calls share. Outside this module, use the members above. */
  readonly context: Context;
  #attach: Attach | undefined;
  #closed = false;
  /** Why every request for data is rejected, if it is. */
  readonly #whyClosed: () => string | undefined;
  readonly #adminCalls = new Set<AdminCall>();
  readonly #watches: Watches;
  readonly #relay: Relay;
  readonly #keyspaces: KeyspaceLookup;
  readonly #loadGate: LoadGate;

  constructor(options: RouterOptions) {
    const { clock, random, logger, rpc, cache, onLateResponse } = options;
    const wheel = new TimerWheel(clock);
    this.traffic = new KeyTraffic(random.fork("traffic"));
    this.largeReads = new ReadAdmission(clock, this.stats);
    this.context = {
      clock,
      random,
      logger,
      rpc,
      cache,
      lateResponses: onLateResponse && new LateResponses(clock, wheel, onLateResponse),
      peers: new PeerHints(clock, options.lastSeenMs, options.isSaturated),
      wheel,
      stats: this.stats,
      traffic: this.traffic,
      inFlight: new InFlight(options.limits ?? defaultRouterLimits),
      largeReads: this.largeReads,
      shards: new CallsByShard(random),
      hedges: new RetryBudget(),
      resends: new RetryBudget(),
      ended: { current: undefined },
      clocks: new ObservedClocks(() => this.context),
      awaitShard: shardAwaiter(() => this.context),
      self: options.self,
    };
    this.#watches = new Watches(this.context);
    this.#relay = new Relay(this.context);
    const admin: Admin = (...request) => this.admin(...request);
    const { barrier } = options;
    const whyClosed = (): string | undefined => (this.#closed ? "this node is shutting down" : barrier?.());
    this.#whyClosed = whyClosed;
    const keyspaces = new KeyspaceLookup(this.context, admin, whyClosed);
    this.#keyspaces = keyspaces;
    const position = {
      keyspace: systemKeyspace,
      key: standbyPositionKey,
      consistency: "linearizable",
    } as const;
    this.#loadGate = new LoadGate(clock, cache, (timeoutMs, done) =>
      this.read({ ...position, timeoutMs }, done),
    );
    this.snapshots = new Snapshots(this.context, { whyClosed, keyspaces, loadGate: this.#loadGate });
    this.transactions = new Transactions(this.context, keyspaces);
    this.resolver = new Resolver(this.context.clock, this.transactions.sender, admin);
    const { shards } = this.context;
    cache.onLeaderChange((shard) => shards.wake(shard));
    cache.onChange(() => shards.prune((id) => cache.shard(id) !== undefined));
  }

  /** Forwards a request on behalf of another router that cannot reach the leader. */
  relay(...request: Parameters<RequestHandler>): void {
    this.#relay.handle(...request);
  }

  /** Inside a request's `done`: the timing of the call to a shard that has ended the request, if one has. */
  endedCall(): CallTiming | undefined {
    return this.context.ended.current?.timing();
  }

  /** The number of requests in flight. */
  get inFlight(): number {
    return this.context.inFlight.requests;
  }

  get inFlightBytes(): number {
    return this.context.inFlight.bytes;
  }

  get limits(): RouterLimits {
    return this.context.inFlight.limits;
  }

  /** Sets what runs the transactions that attach keys to leases. */
  setAttacher(attach: Attach): void {
    this.#attach = attach;
  }

  /** Sets the limits for future requests. */
  setLimits(limits: RouterLimits): void {
    this.context.inFlight.limits = limits;
  }

  /**
   * Executes a transaction over any keys. Every write takes this path: a plain put or delete is proposed in
   * the compact log encoding, a transaction of one shard as one entry, and any other runs by two-phase
   * commit.
   */
  execute(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void {
    const executed = this.traffic.countTxn(intent, done);
    if (!attachesKeys(intent.txn)) return this.#execute(intent, true, executed);
    invariant(this.#attach !== undefined, "a key gets a lease only through the service of leases (R61)");
    this.#attach(intent, executed);
  }

  /** The shard that holds a user's key, according to the route cache, which may be outdated. */
  shardOf(keyspace: string, key: Uint8Array): GroupId | undefined {
    return shardOf(this.context.cache, keyspace, key);
  }

  /** Executes a transaction of a service: it does not pass the attacher, and is not sampled as traffic. */
  executeAsIs(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void {
    this.#execute(intent, true, done);
  }

  #execute(intent: TxnIntent, maySpan: boolean, done: (outcome: TxnOutcome) => void): void {
    this.stats.writes++;
    if (this.context.cache.isStandby && isForeignWrite(intent))
      return done(this.#unlessStale(standbyFailure));
    const full = sizeLimitFailure(this.context.cache, intent);
    if (full !== undefined) return done(this.#unlessStale(full));
    const reject = (failure: Failure): void => done({ ...failure, outcome: "not_applied" });
    const plain = plainWriteOf(intent);
    if (plain !== undefined) {
      const bytes = overheadBytes + plain.key.length + payloadBytes(plain);
      this.#admit(intent, bytes, reject, (keyspace, timeoutMs, permit) => {
        const call = new WriteCall(
          this.context,
          keyspace,
          encodedIn(keyspace, plain.key),
          compactOperation(plain, intent, keyspace),
          timeoutMs,
          permit,
          done,
        );
        call.isRebuild = intent.isRebuild === true;
        call.advance();
      });
      return;
    }
    const bytes = overheadBytes + txnBytes(intent.txn);
    const names = keyspacesOf(intent.txn, intent.keyspace);
    const first = {
      keyspace: names[0] ?? intent.keyspace,
      timeoutMs: intent.timeoutMs,
      requester: intent.requester,
      ignoresLoad: advancesPosition(intent.txn) || names.every((name) => name === systemKeyspace),
    };
    this.#admit(first, bytes, reject, (keyspace, timeoutMs, permit) => {
      this.transactions.run({ intent, names, keyspace, timeoutMs, permit, maySpan, done });
    });
  }

  /** @param gets - the number of a client's operations that share this read */
  read(intent: ReadIntent, done: (outcome: ReadOutcome) => void, gets = 1): void {
    this.stats.reads++;
    const { key } = intent;
    for (let i = 0; i < gets; i++) this.traffic.count(intent.keyspace, key, false);
    const bytes = overheadBytes + key.length;
    this.#admit(intent, bytes, done, (keyspace, timeoutMs, permit) => {
      if (
        (intent.snapshot !== undefined || intent.at !== undefined) &&
        this.#rejectsRead(intent, keyspace, rangeOfKey(key), permit, done)
      )
        return;
      new ReadCall(this.context, keyspace, key, intent, timeoutMs, permit, done).advance();
    });
  }

  /**
   * Reads one page of a range in user-key order, across shards. Each shard's contribution is linearizable on
   * its own. The page may end early; `rest` then says where to continue.
   */
  scan(intent: ScanIntent, done: (outcome: ScanOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      if (this.#rejectsRead(intent, keyspace, intent.range, permit, done)) return;
      const scanned = intent.at === undefined ? done : this.#withWindow(intent, intent.at, done);
      const subject = subjectOf(
        "scan",
        intent.keyspace,
        intent.reverse ? intent.range.start : intent.range.end,
      );
      this.#queue(subject, intent, timeoutMs, permit, scanned, (readPermit, leftMs, ended) =>
        new Scan(this.context, keyspace, intent, leftMs, permit, readPermit, ended).advance(),
      );
    });
  }

  /** Counts a slice of a range in each of some shards. `rest` says what remains. */
  count(intent: CountIntent, done: (outcome: CountOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      if (this.#rejectsRead(intent, keyspace, intent.range, permit, done)) return;
      const counted = intent.at === undefined ? done : this.#withWindow(intent, intent.at, done);
      const subject = subjectOf("count", intent.keyspace, intent.range.end);
      this.#queue(subject, intent, timeoutMs, permit, counted, (readPermit, leftMs, ended) =>
        run(countRound(this.context, keyspace, { ...intent, timeoutMs: leftMs }, readPermit), (outcome) => {
          permit.release();
          ended(outcome);
        }),
      );
    });
  }

  /** Opens a dump: the keys of one shard at one revision, for a backup. */
  dump(intent: DumpIntent, done: (outcome: DumpOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      const { snapshot, at, start } = intent;
      const range = allKeys;
      if (snapshot === undefined && at === undefined)
        new DumpCall(this.context, keyspace, start, timeoutMs, permit, done).advance();
      else if (!this.#rejectsRead(intent, keyspace, range, permit, done)) {
        permit.release();
        const opened = at === undefined ? done : this.#withWindow({ ...intent, range }, at, done);
        openPastPart(this.context, keyspace, { snapshot, at, start, timeoutMs }, opened);
      }
    });
  }

  /** Lists one page of the versions that key history has of a range of keys. */
  versions(intent: VersionsIntent, done: (outcome: VersionsOutcome) => void): void {
    this.stats.scans++;
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      const failure = this.#checkPast(keyspace, intent.untilMicros);
      if (failure !== undefined) {
        permit.release();
        return done(failure);
      }
      const subject = subjectOf("versions", intent.keyspace, intent.range.end);
      this.#queue(subject, intent, timeoutMs, permit, done, (readPermit, leftMs, ended) =>
        new Listing(this.context, keyspace, { ...intent, timeoutMs: leftMs }, permit, readPermit).start(
          ended,
        ),
      );
    });
  }

  /** Deletes a range, not atomically. It may stop early; `rest` then says where to continue. */
  deleteRange(intent: RangeDeleteIntent, done: (outcome: RangeDeleteOutcome) => void): void {
    const { keyspace, isRebuild, requester } = intent;
    const unlessFenced = (reject: (failure: Failure) => void, proceed: () => void): void => {
      const failure = fenceFailure(this.context.cache, isRebuild);
      if (failure === undefined) proceed();
      else reject(failure);
    };
    const access: KeyspaceAccess = {
      scan: (params, timeoutMs, found) => this.scan({ ...params, keyspace, timeoutMs, requester }, found),
      execute: (write, timeoutMs, executed) =>
        unlessFenced(executed, () =>
          this.#execute({ ...write, keyspace, timeoutMs, isRebuild, requester }, false, executed),
        ),
      deleteSlice: (write, timeoutMs, deleted) => {
        this.stats.writes++;
        const reject = (failure: Failure): void => deleted({ ...failure, outcome: "not_applied" });
        unlessFenced(reject, () =>
          this.#admit({ keyspace, timeoutMs, requester }, overheadBytes, reject, (_, leftMs, permit) =>
            sendSlice(this.context, { ...write, isRebuild }, leftMs, permit, deleted),
          ),
        );
      },
    };
    unlessFenced(done, () => run(new RangeDelete(access, this.context, intent).run(), done));
  }

  /** Deletes the versions that key history has of some keys. */
  purge(intent: PurgeIntent, done: (outcome: PurgeOutcome) => void): void {
    this.#admit(intent, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      permit.release();
      run(
        purge(this.context, keyspace, { ...intent, timeoutMs }, () => this.#closed),
        done,
      );
    });
  }

  /** Makes every later revision of a keyspace exceed `revision` (R95). */
  raiseFloor(intent: FloorIntent, done: (outcome: FloorOutcome) => void): void {
    this.#admit({ ...intent, ignoresLoad: true }, overheadBytes, done, (keyspace, timeoutMs, permit) => {
      permit.release();
      run(raiseFloor(this.context, keyspace, { ...intent, timeoutMs }), done);
    });
  }

  /** Streams changes to the listener until the listener closes the watch or the watch fails. */
  watch(intent: WatchIntent, listener: WatchListener): void {
    this.stats.watches++;
    const begin = (routes: KeyspaceRoutes, timeoutMs: number): void =>
      this.#watches.start(routes, { ...intent, timeoutMs }, listener);
    const keyspace = this.#routesAtOnce(intent);
    if (keyspace !== undefined) begin(keyspace, intent.timeoutMs);
    else this.#lookUp(intent, begin, (code, detail) => listener.ended(code, detail));
  }

  /** Ends the watches of users' keys with an error after which their clients reconnect. */
  interruptWatches(detail: string): void {
    this.#watches.interrupt(detail);
  }

  /** Sends a request to the placement leader. A mutation is applied at most once, despite retries. */
  admin(request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void): void {
    this.stats.admin++;
    if (this.#closed) {
      done({ kind: "error", code: "unavailable", detail: "this node is shutting down" });
      return;
    }
    const call = new AdminCall(this.context, request, timeoutMs, (outcome) => {
      this.#adminCalls.delete(call);
      if (request.operation === "keyspaces.create") this.#keyspaces.noteCreation();
      done(outcome);
    });
    this.#adminCalls.add(call);
    call.start();
  }

  /** Rejects new requests, and those that wait for admission. */
  stopAdmitting(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.largeReads.close("this node is shutting down");
  }

  /** Fails all requests in flight with the outcome known so far, and rejects new ones. */
  close(): void {
    this.stopAdmitting();
    this.transactions.sender.close();
    this.snapshots.expire("this node is shutting down");
    for (const call of this.context.shards.all()) call.expire("this node is shutting down");
    for (const call of [...this.#adminCalls]) call.expire("this node is shutting down");
    this.#watches.close("this node is shutting down");
    this.context.wheel.close();
  }

  /** Admits a request and resolves its keyspace. `start` must release the permit, or pass it on. */
  #admit(
    intent: Requested & GatedRequest & { readonly timeoutMs: number },
    bytes: number,
    reject: (failure: Failure) => void,
    start: (keyspace: KeyspaceRoutes, timeoutMs: number, permit: InFlightPermit) => void,
  ): void {
    const permit = this.context.inFlight.admit(bytes, intent.requester);
    if (permit === undefined) {
      reject(tooBusy(this.stats, "router_in_flight", inFlightFullText));
      return;
    }
    const keyspace = this.#routesAtOnce(intent);
    if (keyspace !== undefined) {
      start(keyspace, intent.timeoutMs, permit);
      return;
    }
    const startLater = (routes: KeyspaceRoutes, leftMs: number): void => start(routes, leftMs, permit);
    this.#lookUp(intent, startLater, (code, detail) => {
      permit.release();
      reject(failureOf(this.stats, code, detail, noAttempts));
    });
  }

  /**
   * Queues an admitted page (R90). It keeps its read permit until `done` has formatted the response.
   */
  #queue<Outcome>(
    subject: string,
    { isAbandoned, isPaced }: Patience,
    timeoutMs: number,
    permit: InFlightPermit,
    done: (outcome: Outcome | Failure) => void,
    start: (readPermit: ReadPermit, leftMs: number, ended: (outcome: Outcome | Failure) => void) => void,
  ): void {
    this.largeReads.admit({
      subject,
      timeoutMs,
      isAbandoned,
      isPaced,
      requester: permit,
      start: (readPermit, leftMs) =>
        start(readPermit, leftMs, (outcome) => {
          try {
            if (isFailure(outcome)) readPermit.countFailure();
            done(outcome);
          } finally {
            readPermit.release();
          }
        }),
      reject: (failure) => {
        permit.release();
        done(failure);
      },
    });
  }

  /** The shards' windows differ, so a rejection of a time by one of them gets the start that suits all. */
  #withWindow<Outcome>(
    { keyspace, range, timeoutMs }: Pick<ScanIntent, "keyspace" | "range" | "timeoutMs">,
    atMicros: number,
    done: (outcome: Outcome | Failure) => void,
  ): (outcome: Outcome | Failure) => void {
    const { clock } = this.context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const nothing = { order: "time", sinceMicros: timeMicrosMax, rows: "none", limit: 1 } as const;
    return (outcome) => {
      if (!isFailure(outcome) || outcome.earliestMicros === undefined) return done(outcome);
      this.versions({ keyspace, range, timeoutMs: (deadlineMs - clock.nowMs()) / 2, ...nothing }, (page) =>
        done(isFailure(page) ? outcome : beforeWindow(atMicros, page.earliestMicros)),
      );
    };
  }

  /** Fails an admitted read of keys that its snapshot does not cover, or at a time that cannot be read. */
  #rejectsRead(
    { snapshot, at }: Pick<ReadSpec, "snapshot" | "at">,
    keyspace: KeyspaceRoutes,
    range: KeyRange,
    permit: InFlightPermit,
    reject: (failure: Failure) => void,
  ): boolean {
    let failure: Failure | undefined;
    if (snapshot !== undefined) failure = this.snapshots.checkRead(snapshot, keyspace, range);
    else if (at !== undefined) failure = this.#checkPast(keyspace, at);
    if (failure === undefined) return false;
    permit.release();
    reject(failure);
    return true;
  }

  #checkPast({ descriptor }: KeyspaceRoutes, micros: number | undefined): Failure | undefined {
    const failure = checkPast(descriptor, micros);
    return failure && this.#unlessStale(failure);
  }

  #unlessStale(failure: Failure): Failure {
    return unlessStale(this.context.cache, failure);
  }

  /** @returns undefined if the request needs `#lookUp` */
  #routesAtOnce(request: GatedRequest): KeyspaceRoutes | undefined {
    if (this.#whyClosed() !== undefined || this.#loadGate.appliesTo(request)) return undefined;
    return this.context.cache.keyspace(request.keyspace);
  }

  /** The gate comes first, because a standby that is loading may lack the keyspace. */
  *#find(request: GatedRequest, deadlineMs: number): Procedure<Found> {
    if (this.#loadGate.appliesTo(request)) yield* this.#loadGate.pass(deadlineMs);
    return yield* this.#keyspaces.find(request.keyspace, deadlineMs);
  }

  #lookUp(
    request: GatedRequest & { readonly timeoutMs: number },
    start: (keyspace: KeyspaceRoutes, leftMs: number) => void,
    reject: (code: Code, detail: string) => void,
  ): void {
    const { clock } = this.context;
    const deadlineMs = clock.nowMs() + request.timeoutMs;
    run(this.#find(request, deadlineMs), (found) =>
      "code" in found ? reject(found.code, found.detail) : start(found, deadlineMs - clock.nowMs()),
    );
  }
}
