import { txnItems } from "#proto";
import {
  all,
  type Failure,
  type Procedure,
  type ReadOutcome,
  type ScanOutcome,
  sleep,
  type TxnIntent,
  type TxnOutcome,
  wait,
} from "#router/routing";
import type { Random, VirtualClock } from "#runtime";
import type { History, KeyResponse, Moment } from "../../checker/history.ts";
import {
  describeStoreOperation,
  type StoreCall,
  type StoreOperation,
  type StoreOutcome,
  unconditional,
} from "../../checker/store/history.ts";
import { Violation } from "../../checker/violation.ts";
import type { Endpoint, RouterRequest } from "../../cluster/endpoint.ts";
import { onlyPrincipal, throughAccount } from "../accounts.ts";
import { pickOne } from "../choices.ts";
import type { SharedClientSession } from "../client-session.ts";
import type { Requests } from "../requests.ts";
import { ownerOf } from "../router-calls.ts";
import { coveredRange } from "../scans.ts";
import { addressOf, isWithin, type NameRange, nameOf, scratchKeyspace } from "./names.ts";
import type { StorePlan } from "./plan.ts";
import { outcomeOf, requestOf, resultOfRead } from "./translation.ts";

/** What all clients of the workload share. */
export interface StoreContext {
  readonly plan: StorePlan;
  readonly clock: VirtualClock;
  readonly history: Pick<History, "moment">;
  readonly requests: Requests;
  readonly clientSession: SharedClientSession;
  readonly endpoints: () => readonly Endpoint[];
  readonly shardOf: (name: string) => number | undefined;
  /** Counts an event for the run's summary. */
  readonly count: (what: string, times?: number) => void;
  /** Called with each failure that a router reports. */
  readonly onFailure: (failure: Failure, what: string) => void;
}

/** A set of keys with all operations on them. */
export interface KeyHistory {
  readonly keys: readonly string[];
  readonly operations: StoreOperation[];
}

/** What reads returned, by key. */
export type Readings = ReadonlyMap<string, KeyResponse>;

/** Covers the drift between the clock that measured a read's staleness and the simulation's. */
const stalenessSlackMs = 5;

/**
 * One client of the store. It sends requests through changing routers, and records them in a scenario's
 * history.
 */
export class StoreClient {
  readonly name: string;
  readonly random: Random;
  readonly context: StoreContext;
  readonly #statelessShare: number;
  #serial = 0;

  constructor(name: string, random: Random, context: StoreContext, statelessShare: number) {
    this.#statelessShare = statelessShare;
    this.name = name;
    this.random = random;
    this.context = context;
  }

  /** Returns a word that no other call returns. */
  unique(): string {
    return `${this.name}-${++this.#serial}`;
  }

  now(): Moment {
    return this.context.history.moment(this.context.clock.nowMs());
  }

  sleep(ms: number): Procedure {
    return sleep(this.context.clock, ms);
  }

  /**
   * @param isExpected - whether a failure is a valid response to this request in particular
   * @returns undefined if the router was killed or paused
   */
  *send<T extends { readonly kind: string }>(
    what: string,
    request: RouterRequest<T | Failure>,
    isExpected: (failure: Failure) => boolean = () => false,
  ): Procedure<T | Failure | undefined> {
    const { endpoints, requests, plan, onFailure } = this.context;
    const known = endpoints();
    const wantsStateless = this.random.chance(this.#statelessShare);
    const alive = known.filter((one) => one.alive);
    const wanted = alive.filter(({ isStateless }) => isStateless === wantsStateless);
    const endpoint = pickOne(this.random, [wanted, alive].find(({ length }) => length > 0) ?? known);
    const accounted = throughAccount<T | Failure>(
      {
        principal: onlyPrincipal,
        work: "operations",
        timeoutMs: plan.timeoutMs,
        rejected: (failure) => failure,
      },
      request,
    );
    const response = yield* wait<T | Failure | undefined>((done) =>
      requests.send(endpoint, plan.timeoutMs, accounted, () => `${this.name} ${what}`, done),
    );
    if (response?.kind === "failed" && !isExpected(response as Failure))
      onFailure(response as Failure, `${this.name} ${what} through ${endpoint.name}`);
    return response;
  }

  /** Records an operation that returns now. */
  record(scenario: KeyHistory, called: Moment, call: StoreCall, outcome: StoreOutcome): void {
    const { operations } = scenario;
    operations.push({ id: called.order, client: this.name, call, called, returned: this.now(), outcome });
  }

  /**
   * Runs a transaction. Some are sent several times with one idempotency key or sequence number,
   * concurrently or after a failure. All copies together must have one effect and, unless they only read, the
   * same response (R22, R59, R69).
   */
  *run(scenario: KeyHistory, call: StoreCall): Procedure<StoreOutcome> {
    const { plan, clock, clientSession } = this.context;
    const reservation = yield* this.#reserve(call);
    const called = this.now();
    const operation: StoreOperation = { id: called.order, client: this.name, call, called };
    scenario.operations.push(operation);
    const { idShare, sessionShare = 0 } = plan;
    const id = this.random.chance(idShare) ? this.unique() : undefined;
    const isNumbered = id !== undefined && sessionShare > 0 && this.random.chance(sessionShare);
    const write = isNumbered ? clientSession.begin(clock.wallMicros()) : undefined;
    const sent = this.#withScratch(call);
    // Every other compare-and-swap is acknowledged before its finishes, as that of a callback is (R87).
    const isSwap =
      call.if.length > 1 && call.then.length > 1 && call.then.every(({ kind }) => kind === "put");
    const omitsResults = isSwap && call.else.length === 0 && called.order % 2 === 0;
    // Two idempotency keys in three are a caller's, which the transaction claims (R70).
    const owner = id !== undefined && called.order % 3 > 0 ? ownerOf(id) : undefined;
    const intent = { ...requestOf(sent), omitsResults, timeoutMs: plan.timeoutMs };
    const copy = (afterMs: number): Procedure =>
      this.#sendCopy(
        operation,
        { ...intent, ...(write === undefined ? { id, owner } : { client: write.attempt() }) },
        reservation,
        afterMs,
      );
    const isRepeated = id !== undefined && this.random.chance(0.3);
    yield* all(isRepeated ? [copy(0), copy(this.random.below(20))] : [copy(0)]);
    if (id !== undefined && (operation.outcome?.kind === "unknown" || this.random.chance(0.2)))
      yield* copy(0);
    write?.end();
    const outcome = operation.outcome ?? { kind: "unknown" };
    this.#countTransaction(call, outcome);
    return outcome;
  }

  /**
   * Waits for a turn at the keys of some transactions, as a client does after a conflict (R89).
   * @returns the id for the commit to carry; undefined for some reservations, which must lapse
   */
  *#reserve(call: StoreCall): Procedure<string | undefined> {
    const { plan, count } = this.context;
    const { reserveShare = 0, timeoutMs } = plan;
    if (reserveShare === 0 || call.if.length === 0 || !this.random.chance(reserveShare)) return undefined;
    const keys = txnItems(call).flatMap((item) => ("key" in item ? addressOf(item.key) : []));
    const [id, isExclusive] = [this.unique(), this.random.chance(0.5)];
    const intent = { id, owner: this.name, keyspace: "default", keys, ageMs: 0, ttlMs: 200, isExclusive };
    const response = yield* this.send<{ readonly kind: string }>(`reserve ${id}`, ({ services }, done) =>
      services.reservations.reserve({ ...intent, timeoutMs }, ({ state }) => done({ kind: state })),
    );
    if (response?.kind === "granted") count("reservations granted");
    return this.random.chance(0.2) ? undefined : id;
  }

  /** Treats reservations as `POST /v1/txn` does. */
  #execute(intent: TxnIntent, reservation: string | undefined): RouterRequest<TxnOutcome> {
    const { count } = this.context;
    return ({ router, services }, done) => {
      const { reservations } = services;
      let isHeld = false;
      const execute = (passed: TxnIntent): void => {
        if (isHeld) count("transactions held back by a reservation");
        router.execute(passed, (outcome) => {
          if (reservation !== undefined) reservations.release(reservation);
          done(outcome);
        });
      };
      if (reservation === undefined) reservations.exclusions.pass(intent, execute);
      else execute(intent);
      isHeld = true;
    };
  }

  *#sendCopy(
    operation: StoreOperation,
    intent: TxnIntent,
    reservation: string | undefined,
    afterMs: number,
  ): Procedure {
    if (afterMs > 0) yield* this.sleep(afterMs);
    const what = describeStoreOperation(operation);
    const response = yield* this.send<TxnOutcome>(what, this.#execute(intent, reservation));
    const isBare = intent.omitsResults === true && response?.kind === "applied";
    const [outcome, earlier] = [
      outcomeOf(isBare ? { ...response, results: [] } : response),
      operation.outcome,
    ];
    if (response?.kind === "applied" && response.replayed) {
      this.context.count("replayed responses");
      if (intent.client !== undefined && this.#spansShards(operation.call))
        this.context.count("replays across shards in a client session");
    }
    if (earlier?.kind === "applied" || earlier?.kind === "stopped") {
      const isCertain = outcome.kind === "applied" || outcome.kind === "stopped";
      const isRead = [...intent.txn.then, ...intent.txn.else].every(({ kind }) => kind === "get");
      if (!isCertain || isRead || JSON.stringify(outcome) === JSON.stringify(earlier)) return;
      const both = `${describeStoreOperation(operation)}, and then ${JSON.stringify(outcome)}`;
      throw new Violation("one response per idempotency key", both);
    }
    if (earlier?.kind === "unknown" && outcome.kind === "notApplied") return;
    operation.outcome = outcome;
    operation.returned = this.now();
  }

  /**
   * Adds a write to the keyspace that is deleted under load. It comes last, so that the results keep their
   * positions.
   */
  #withScratch(call: StoreCall): StoreCall {
    if (!this.context.plan.hasScratch || call.then.length < 2 || !this.random.chance(0.3)) return call;
    const put = { kind: "put", key: `${scratchKeyspace}:${this.random.below(4)}`, value: "" } as const;
    return { ...call, then: [...call.then, put] };
  }

  #spansShards(call: StoreCall): boolean {
    const parts = txnItems(call);
    return new Set(parts.map((part) => this.context.shardOf("key" in part ? part.key : part.start))).size > 1;
  }

  #countTransaction(call: StoreCall, outcome: StoreOutcome): void {
    const { count } = this.context;
    if (outcome.kind === "unknown") count("unknown outcomes");
    if (outcome.kind !== "applied") return;
    count(this.#spansShards(call) ? "transactions across shards" : "writes to one shard");
    if (outcome.held && call.if.some(({ kind }) => kind === "count")) count("range counts that held");
  }

  /**
   * Reads one key outside a transaction, at a random consistency level.
   * @returns undefined after a failure
   */
  *read(scenario: KeyHistory, name: string): Procedure<KeyResponse | undefined> {
    const called = this.now();
    const consistency = pickOne(this.random, ["linearizable", "linearizable", "leader", "stale"] as const);
    const intent = { ...addressOf(name), consistency, timeoutMs: this.context.plan.timeoutMs };
    const outcome = yield* this.send<ReadOutcome>(`get ${name}`, ({ router }, done) =>
      router.read(intent, done),
    );
    if (outcome === undefined || outcome.kind === "failed") return undefined;
    const result = resultOfRead(outcome.kind === "found" ? outcome.stored : undefined);
    this.#recordReads(scenario, called, outcome.stalenessMs, new Map([[name, result]]));
    return result;
  }

  /**
   * Reads one page. It counts as a separate read of each key that it covers, because a page is not a
   * transaction.
   */
  *scan(scenario: KeyHistory, range: NameRange): Procedure {
    const called = this.now();
    const consistency = this.random.chance(0.2) ? "stale" : "linearizable";
    const page = yield* this.page(scenario.keys, range, { consistency });
    if (page !== undefined) this.#recordReads(scenario, called, page.stalenessMs, page.readings);
  }

  /**
   * Reads one page without recording it.
   * @param names - all keys that can exist in the range
   */
  *page(
    names: readonly string[],
    range: NameRange,
    source: { readonly consistency: "linearizable" | "stale"; readonly snapshot?: string },
  ): Procedure<{ readonly readings: Readings; readonly stalenessMs: number | undefined } | undefined> {
    const { keyspace, key: start } = addressOf(range.start);
    const intent = {
      ...source,
      keyspace,
      range: { start, end: addressOf(range.end).key },
      reverse: this.random.chance(0.3),
      limit: pickOne(this.random, [2, 1000, 1000, 1000, 1000]),
      maxBytes: 2 ** 20,
      keysOnly: false,
      timeoutMs: this.context.plan.timeoutMs,
    };
    const what = `scan from ${range.start}`;
    const outcome = yield* this.send<ScanOutcome>(what, ({ router }, done) => router.scan(intent, done));
    if (outcome === undefined || outcome.kind === "failed") return undefined;
    const part = coveredRange(intent.range, intent.reverse, outcome.rest);
    const covered = { start: nameOf(keyspace, part.start), end: nameOf(keyspace, part.end) };
    const found = new Map(outcome.items.map(({ key, stored }) => [nameOf(keyspace, key), stored]));
    const inPage = names.filter((name) => isWithin(name, covered) && isWithin(name, range));
    if (inPage.filter((name) => found.has(name)).length !== outcome.items.length)
      throw new Violation("scan results are valid", `${what} returned ${[...found.keys()].join(" ")}`);
    const readings = new Map(inPage.map((name) => [name, resultOfRead(found.get(name))]));
    return { readings, stalenessMs: outcome.stalenessMs };
  }

  /** A stale read may take effect as long before its call as the staleness that it reports (R19). */
  #recordReads(
    scenario: KeyHistory,
    called: Moment,
    stalenessMs: number | undefined,
    readings: Readings,
  ): void {
    const from =
      stalenessMs === undefined ? called : { ...called, ms: called.ms - stalenessMs - stalenessSlackMs };
    for (const [key, result] of readings)
      this.record(scenario, from, unconditional({ kind: "get", key }), {
        kind: "applied",
        held: true,
        results: [result],
      });
  }
}
