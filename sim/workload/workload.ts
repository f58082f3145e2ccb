import type { Failure, Principal, Work } from "#router/routing";
import type { Random, VirtualClock } from "#runtime";
import {
  type Call,
  type CallResponse,
  describeOperation,
  type History,
  type HistoryCondition,
  isCertain,
  isRead,
  type KeyCall,
  type Operation,
  type Transaction,
  type WriteCall,
} from "../checker/history.ts";
import { Violation } from "../checker/violation.ts";
import type { Endpoint } from "../cluster/endpoint.ts";
import type { Mix, Plan } from "../plan.ts";
import { type Admission, onlyPrincipal, throughAccount } from "./accounts.ts";
import { batchRequest, recordBatch } from "./batches.ts";
import { pickOne, weighted } from "./choices.ts";
import { SharedClientSession } from "./client-session.ts";
import { allOf, type Keys, keysOf } from "./keys.ts";
import { rangeDeleteRequest, recordRangeDelete } from "./range-deletes.ts";
import { Requests } from "./requests.ts";
import { submitCall, submitTransaction } from "./router-calls.ts";
import { recordScan, type ScanCall, scanRequest } from "./scans.ts";

export interface WorkloadOptions {
  readonly plan: Plan;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly history: History;
  readonly endpoints: () => readonly Endpoint[];
  readonly onResponse?: (operation: Operation) => void;
}

/** The kinds of call that are not a single operation on one key. */
type MultiCall = "scan" | "deleteRange" | "series";

/** Some TTLs end while a call is in flight; others outlast the load. */
const ttlsMs = [40, 200, 700, 2000] as const;

/** In a run with tenants, these clients have their own principals. */
const tenants: Readonly<Record<string, Principal>> = {
  c1: { name: "light" },
  c2: { name: "rated", requestsPerS: 10 },
};

/** Closed-loop clients: each has one call in flight, and waits for a think time before the next. */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly keys: Keys;
  /** The highest revision that any client has seen, by key. Used to build conditions, some of which hold. */
  readonly #revisions = new Map<string, number>();
  readonly #clientSession: SharedClientSession = new SharedClientSession(1);
  #stopped = false;
  #openCopies = 0;
  readonly #requests: Requests;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.keys = keysOf(options.plan);
    this.#requests = new Requests(options.clock);
  }

  /** The number of calls in flight. */
  get running(): number {
    return this.#requests.running;
  }

  /** The number of copies of idempotent writes that are in flight or have yet to be sent. */
  get openCopies(): number {
    return this.#openCopies;
  }

  start(): void {
    const { plan, random } = this.#options;
    for (let i = 0; i < plan.clients; i++) this.#client(`c${i + 1}`, random.fork(`client ${i}`));
  }

  /** Stops issuing new calls. In-flight calls continue. */
  stop(): void {
    this.#stopped = true;
  }

  #client(name: string, random: Random): void {
    const { clock, plan, endpoints } = this.#options;
    let home = random.below(16);
    const next = (): void => {
      if (this.#stopped) return;
      // If every call must succeed, dead processes are not skipped, because real users would not skip them
      // either.
      const known = endpoints().filter((endpoint) => endpoint.alive || plan.servesAfterMs !== undefined);
      const endpoint = known[home % Math.max(1, known.length)];
      if (endpoint === undefined) {
        clock.after(50, next);
        return;
      }
      const scheduleNext = (hasResponse: boolean): void => {
        // Switch endpoints after a failure, and occasionally without one.
        if (!hasResponse || random.chance(0.1)) home += 1;
        clock.after(random.below(plan.thinkMsMax * 1000 + 1) / 1000, next);
      };
      const kind = this.#drawKind(random);
      if (kind === "scan") return this.#scan(endpoint, name, random, scheduleNext);
      if (kind === "deleteRange") return this.#deleteRange(endpoint, name, random, scheduleNext);
      if (kind === "series") return this.#batch(endpoint, name, random, scheduleNext);
      const { key, call } = this.#draw(random, kind);
      if (!isRead(call) && random.chance(plan.idShare)) {
        this.#callIdempotent(name, key, call, random, scheduleNext);
        return;
      }
      this.call(endpoint, name, key, call, plan.callTimeoutMs, ({ response }) =>
        scheduleNext(response?.kind !== "unknown" && response?.kind !== "noResponse"),
      );
    };
    clock.after(random.below(1000) / 100, next);
  }

  /** Returns a write that is valid for the key's type. */
  writeTo(key: string): Call {
    return this.keys.counters.includes(key)
      ? { kind: "increment", by: 1 }
      : { kind: "put", value: `v${this.#options.history.operations.length}:1` };
  }

  /** Makes one call and records it in the history. */
  call(
    endpoint: Endpoint,
    client: string,
    key: string,
    call: Call,
    timeoutMs: number,
    done: (operation: Operation) => void,
  ): void {
    const { clock, history, onResponse } = this.#options;
    const operation = history.begin(client, key, call, clock.nowMs());
    const lost: CallResponse = { kind: isRead(call) ? "noResponse" : "unknown" };
    this.#requests.send<CallResponse>(
      endpoint,
      timeoutMs,
      throughAccount(this.#admissionOfCall(client, call), ({ router }, respond) =>
        submitCall(router, key, call, timeoutMs, respond),
      ),
      () => describeOperation(operation),
      (response = lost) => {
        history.end(operation, response, clock.nowMs());
        this.#trackRevisions(call, key, response);
        onResponse?.(operation);
        done(operation);
      },
    );
  }

  /**
   * Sends a write up to three times with one idempotency key or sequence number, through random routers. All
   * copies together must have one effect and, unless they only read, the same response (R22, R59, R69).
   */
  #callIdempotent(
    client: string,
    key: string,
    call: WriteCall,
    random: Random,
    done: (hasResponse: boolean) => void,
  ): void {
    const { clock, history, plan, endpoints, onResponse } = this.#options;
    const operation = history.begin(client, key, call, clock.nowMs());
    const responses: CallResponse[] = [];
    const isNumbered = plan.sessionShare > 0 && random.chance(plan.sessionShare);
    const write = isNumbered ? this.#clientSession.begin(clock.wallMicros()) : undefined;
    const end = (response: CallResponse): void => {
      write?.end();
      history.end(operation, response, clock.nowMs());
      this.#trackRevisions(call, key, response);
      onResponse?.(operation);
    };
    const copies = 1 + random.below(3);
    this.#openCopies += copies;
    const onlyReads = call.kind === "transaction" && call.parts.every((part) => part.call.kind === "get");
    const onCopyResponse = (response: CallResponse): void => {
      this.#openCopies -= 1;
      const first = responses.find(isCertain);
      responses.push(response);
      if (first === undefined && isCertain(response)) end(response);
      const isReplay = first !== undefined && isCertain(response) && !onlyReads;
      if (isReplay && JSON.stringify(first) !== JSON.stringify(response))
        throw new Violation(
          "one response per idempotency key",
          `${describeOperation(operation)}, and then ${JSON.stringify(response)}`,
        );
      if (responses.length < copies) return;
      const hasResponse = responses.some(isCertain);
      const isOpen = responses.some(({ kind }) => kind === "unknown");
      if (!hasResponse) end({ kind: isOpen ? "unknown" : "notApplied" });
      done(hasResponse);
    };
    // Half of the puts and deletes take the compact encoding.
    const submit = operation.id % 2 === 0 ? submitCall : submitTransaction;
    const sendCopy = (): void => {
      const alive = endpoints().filter((endpoint) => endpoint.alive);
      if (alive.length === 0) return onCopyResponse({ kind: "notApplied" });
      const identity = write === undefined ? { id: `id${operation.id}` } : { client: write.attempt() };
      this.#requests.send<CallResponse>(
        pickOne(random, alive),
        plan.callTimeoutMs,
        throughAccount(this.#admissionOfCall(client, call), ({ router }, respond) =>
          submit(router, key, call, plan.callTimeoutMs, respond, identity),
        ),
        () => describeOperation(operation),
        (response = { kind: "unknown" }) => onCopyResponse(response),
      );
    };
    sendCopy();
    for (let i = 1; i < copies; i++) clock.after(random.below(2 * plan.callTimeoutMs), sendCopy);
  }

  #scan(endpoint: Endpoint, client: string, random: Random, done: (hasResponse: boolean) => void): void {
    const { plan, clock, history } = this.#options;
    const keys = allOf(this.keys);
    const scan: ScanCall = {
      start: random.chance(0.4) ? "" : pickOne(random, keys),
      end: random.chance(0.6) ? "" : pickOne(random, keys),
      reverse: random.chance(0.3),
      limit: pickOne(random, [1, 3, 1000]),
      maxBytes: pickOne(random, [100, 2 ** 20]),
      isStale: random.chance(0.3),
    };
    const called = history.moment(clock.nowMs());
    this.#requests.send(
      endpoint,
      plan.callTimeoutMs,
      throughAccount(this.#admission(client, "range"), scanRequest(scan, plan.callTimeoutMs)),
      () => `scan ${JSON.stringify(scan)}`,
      (outcome) => {
        const isDone = outcome?.kind === "scanned";
        if (isDone) recordScan(history, client, scan, outcome, keys, called, clock.nowMs());
        done(isDone);
      },
    );
  }

  #deleteRange(
    endpoint: Endpoint,
    client: string,
    random: Random,
    done: (hasResponse: boolean) => void,
  ): void {
    const { plan, clock, history } = this.#options;
    const keys = allOf(this.keys);
    const range = {
      start: random.chance(0.4) ? "" : pickOne(random, keys),
      end: random.chance(0.4) ? "" : pickOne(random, keys),
      sliceKeys: random.chance(0.25) ? undefined : 1 + random.below(2),
    };
    const called = history.moment(clock.nowMs());
    this.#requests.send(
      endpoint,
      plan.callTimeoutMs,
      throughAccount(this.#admission(client, "range"), rangeDeleteRequest(range, plan.callTimeoutMs)),
      () => `delete ${JSON.stringify(range)}`,
      (outcome) => {
        recordRangeDelete(history, client, range, outcome, keys, called, clock.nowMs());
        done(outcome?.kind === "range_deleted");
      },
    );
  }

  #batch(endpoint: Endpoint, client: string, random: Random, done: (hasResponse: boolean) => void): void {
    const { plan, clock, history } = this.#options;
    const key = pickOne(random, allOf(this.keys));
    const calls = Array.from({ length: 2 + random.below(3) }, (_, i) => this.#write(random, key, i));
    const operations = calls.map((call) => history.begin(client, key, call, clock.nowMs()));
    this.#requests.send(
      endpoint,
      plan.callTimeoutMs,
      throughAccount(this.#admission(client, "operations"), batchRequest(key, calls, plan.callTimeoutMs)),
      () => operations.map(describeOperation).join("; "),
      (outcome) => {
        recordBatch(history, operations, outcome, clock.nowMs());
        done(outcome?.kind === "applied");
      },
    );
  }

  #admission(client: string, work: Work): Admission<Failure> {
    const { hasTenants, callTimeoutMs } = this.#options.plan;
    const principal = (hasTenants === true ? tenants[client] : undefined) ?? onlyPrincipal;
    return { principal, work, timeoutMs: callTimeoutMs, rejected: (failure) => failure };
  }

  #admissionOfCall(client: string, call: Call): Admission<CallResponse> {
    const admission = this.#admission(client, isRead(call) ? "read" : "write");
    return { ...admission, rejected: () => ({ kind: isRead(call) ? "noResponse" : "notApplied" }) };
  }

  #trackRevisions(call: Call, key: string, response: CallResponse): void {
    if (call.kind === "transaction" && response.kind === "applied") {
      for (const [i, observed] of response.responses.entries()) {
        const part = call.parts[i];
        if (part !== undefined) this.#trackRevisions(part.call, part.key, observed);
      }
    }
    if (response.kind !== "put" && response.kind !== "found" && response.kind !== "conditionFailed") return;
    if (response.revision > (this.#revisions.get(key) ?? 0)) this.#revisions.set(key, response.revision);
  }

  #drawKind(random: Random): keyof Mix {
    const { counters, pairs } = this.keys;
    const { mix } = this.#options.plan;
    return weighted(random, {
      ...mix,
      increment: counters.length === 0 ? 0 : mix.increment,
      transaction: pairs.length === 0 ? 0 : mix.transaction,
    });
  }

  #draw(random: Random, kind: Exclude<keyof Mix, MultiCall>): { readonly key: string; readonly call: Call } {
    const { texts, counters, pairs } = this.keys;
    if (kind === "transaction") {
      const pair = pickOne(random, pairs);
      return { key: pair[0] ?? "", call: this.#transaction(random, pair) };
    }
    if (kind === "increment")
      return {
        key: pickOne(random, counters),
        call: { kind, by: pickOne(random, [1, 1, 10, -3]), ...this.#ttl(random, 0.3) },
      };
    const isPut = kind === "put" || kind === "conditionalPut" || kind === "putWithTtl";
    const key = pickOne(random, isPut ? texts : [...texts, ...counters]);
    return { key, call: this.#call(random, key, kind) };
  }

  #call(
    random: Random,
    key: string,
    kind: Exclude<keyof Mix, MultiCall | "increment" | "transaction">,
  ): Call {
    switch (kind) {
      case "put":
        return { kind, value: this.#value(random) };
      case "putWithTtl":
        return { kind: "put", value: this.#value(random), ...this.#ttl(random, 1) };
      case "conditionalPut":
        return { kind: "put", value: this.#value(random), condition: this.#condition(random, key) };
      case "delete":
        return { kind: "delete" };
      case "conditionalDelete":
        return { kind: "delete", condition: this.#condition(random, key) };
      case "touch":
        return { kind, ttlMs: pickOne(random, ttlsMs) };
      case "get":
      case "leaderGet":
        return { kind };
      default:
        return this.#staleGet(random, key);
    }
  }

  /** Some transactions abort on a missing key or a failed condition, after an earlier part has succeeded. */
  #transaction(random: Random, keys: readonly string[]): Transaction {
    const parts = keys.map((key, i) => ({ key, call: this.#part(random, key, i) }));
    const guarded = pickOne(random, keys);
    const revision = random.chance(0.3) ? 0 : (this.#revisions.get(guarded) ?? 0);
    return {
      kind: "transaction",
      parts,
      ...(random.chance(0.3) ? { condition: { key: guarded, revision } } : {}),
    };
  }

  #part(random: Random, key: string, i: number): KeyCall {
    return random.below(10) < 3 ? { kind: "get" } : this.#write(random, key, i);
  }

  /** @param i - the write's position in its request */
  #write(random: Random, key: string, i: number): KeyCall {
    const draw = random.below(7);
    if (draw === 0) return { kind: "delete" };
    if (draw === 1) return { kind: "touch", ttlMs: pickOne(random, ttlsMs) };
    if (this.keys.counters.includes(key)) return { kind: "increment", by: 1, ...this.#ttl(random, 0.2) };
    const condition = draw === 2 ? { condition: this.#condition(random, key) } : {};
    return { kind: "put", value: this.#value(random, `-${i}`), ...this.#ttl(random, 0.2), ...condition };
  }

  #ttl(random: Random, chance: number): { readonly ttlMs?: number } {
    return random.chance(chance) ? { ttlMs: pickOne(random, ttlsMs) } : {};
  }

  /** Returns a value that is unique within the run, in the format of `checker/values.ts`. */
  #value(random: Random, part = ""): string {
    const { history, plan } = this.#options;
    return `v${history.operations.length}${part}:${random.below(plan.valueBytesMax + 1)}`;
  }

  #condition(random: Random, key: string): HistoryCondition {
    const known = this.#revisions.get(key);
    const draw = random.below(8);
    if (draw === 0) return { match: "any" };
    if (draw < 3 || known === undefined) return { noneMatch: "any" };
    if (draw === 3) return { noneMatch: [known] };
    return { match: [known] };
  }

  #staleGet(random: Random, key: string): Call {
    const known = this.#revisions.get(key);
    const bound = random.chance(0.3) ? { maxStalenessMs: 1 + random.below(2000) } : {};
    const floor = known !== undefined && random.chance(0.4) ? { minRevision: known } : {};
    return { kind: "staleGet", ...bound, ...floor };
  }
}
