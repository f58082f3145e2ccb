import { type Change, decodeKey, noBytes } from "#proto";
import type { WatchListener } from "#router/routing";
import type { Random, VirtualClock } from "#runtime";
import { partsOf } from "../checker/effects.ts";
import type { History, KeyCall, KeyResponse, Moment } from "../checker/history.ts";
import { valueOfBytes } from "../checker/values.ts";
import { Violation } from "../checker/violation.ts";
import type { Endpoint } from "../cluster/endpoint.ts";
import { mayMerge, type Plan } from "../plan.ts";

/** A change as a watcher received it. */
interface WatchedChange {
  readonly kind: Change["kind"];
  readonly revision: number;
  readonly value: string | undefined;
}

export interface WatcherOptions {
  readonly name: string;
  readonly plan: Plan;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly history: History;
  readonly endpoints: () => readonly Endpoint[];
}

const startTimeoutMs = 3_000;

/**
 * A client that watches all keys. It moves from router to router and resumes after the last event that it received. It
 * must receive each change exactly once, in order per key (R27).
 */
export class Watcher {
  readonly #options: WatcherOptions;
  readonly #received = new Map<string, WatchedChange[]>();
  /** Whether the watch starts with one event for each existing key. */
  readonly #isInitial: boolean;
  /**
   * Every write called after this moment must be delivered. An earlier write must be delivered if it follows the first
   * event received for its key.
   */
  #startedAt: Moment | undefined;
  #token: string | undefined;
  /** Counts connections. Events from all but the latest are ignored. */
  #connection = 0;
  #close: () => void = () => {};
  #stopped = false;
  #neverPauses = false;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.#isInitial = options.random.chance(0.5);
  }

  start(): void {
    this.#reconnect(this.#options.random.below(1000));
  }

  /** Accepts all events from now on, without pausing the stream. */
  disableBackpressure(): void {
    this.#neverPauses = true;
  }

  stop(): void {
    this.#stopped = true;
    this.#disconnect();
  }

  #disconnect(): void {
    this.#connection += 1;
    this.#close();
    this.#close = () => {};
  }

  #reconnect(afterMs: number): void {
    this.#disconnect();
    const connection = this.#connection;
    this.#options.clock.after(afterMs, () => {
      if (!this.#stopped && connection === this.#connection) this.#connect(connection);
    });
  }

  #connect(connection: number): void {
    const { endpoints, random, clock } = this.#options;
    const alive = endpoints().filter((endpoint) => endpoint.alive);
    const endpoint = alive[random.below(Math.max(1, alive.length))];
    if (endpoint === undefined) return this.#reconnect(50);
    const isSuperseded = (): boolean => this.#stopped || connection !== this.#connection;
    const next = (): void => {
      if (!isSuperseded()) this.#reconnect(random.below(200));
    };
    const from = this.#token === undefined ? {} : { from: this.#token };
    const ranges = [{ start: noBytes, end: noBytes }];
    const options = { initial: this.#isInitial, values: true, timeoutMs: startTimeoutMs };
    const intent = { keyspace: "default", ranges, ...options, ...from };
    endpoint.request<void>((router, done) => router.watch(intent, this.#listener(isSuperseded, done)), next);
    // Sometimes switch routers even though nothing has failed.
    if (random.chance(0.5)) clock.after(random.below(3000), next);
  }

  #listener(isSuperseded: () => boolean, done: () => void): WatchListener {
    const { clock, random } = this.#options;
    let resume = (): void => {};
    return {
      started: (watch) => {
        if (isSuperseded()) watch.close();
        else this.#close = () => watch.close();
        resume = () => watch.resume();
      },
      event: (event, token) => {
        if (isSuperseded()) return true;
        this.#token = token;
        const isReady = event.kind === "progress" && event.ready;
        if (!this.#isInitial || isReady) this.#startedAt ??= this.#options.history.moment(clock.nowMs());
        if (event.kind === "change") this.#receive(event.change);
        if (this.#neverPauses || !random.chance(0.05)) return true;
        clock.after(random.below(300), () => {
          if (!isSuperseded()) resume();
        });
        return false;
      },
      ended: (code, detail) => {
        // Changes from before a merge are not retained (ADR 10).
        if (code === "compacted" && mayMerge(this.#options.plan)) this.#restart();
        else if (code !== "unavailable" && code !== "timeout" && code !== "too_busy")
          throw new Violation("watches can resume", `${this.#options.name}: ${code}: ${detail}`);
        done();
      },
    };
  }

  #restart(): void {
    this.#received.clear();
    this.#startedAt = undefined;
    this.#token = undefined;
  }

  #receive({ kind, key: encoded, revision, value }: Change): void {
    const { plan, name } = this.#options;
    const key = Buffer.from(decodeKey(encoded, plan.partition)).toString("latin1");
    const received = this.#received.get(key) ?? [];
    const last = received.at(-1);
    const isAbsent = last !== undefined && last.kind !== "put";
    if (revision <= (last?.revision ?? 0) || (kind !== "put" && isAbsent)) {
      const before = last === undefined ? "" : `, after ${last.kind} ${last.revision}`;
      throw new Violation(
        "watches deliver each change once, in order",
        `${name}: ${key} ${kind} ${revision}${before}`,
      );
    }
    received.push({ kind, revision, value: value === undefined ? undefined : valueOfBytes(value) });
    this.#received.set(key, received);
  }

  /** Describes the first change that should have been delivered but is missing or different, if there is one. */
  missing(): string | undefined {
    const { history } = this.#options;
    for (const operation of history.operations) {
      for (const { key, call, observed } of operation.answer === undefined
        ? []
        : partsOf(operation, operation.answer)) {
        const expected = changeOf(call, observed);
        if (expected === undefined) continue;
        const received = this.#received.get(key) ?? [];
        const isCovered =
          operation.called.order > (this.#startedAt?.order ?? Number.POSITIVE_INFINITY) ||
          expected.revision > (received[0]?.revision ?? Number.POSITIVE_INFINITY);
        if (!isCovered) continue;
        const found = received.find(({ revision }) => revision === expected.revision);
        if (found?.kind !== expected.kind || found.value !== expected.value)
          return `${key}: ${JSON.stringify(expected)}, received ${JSON.stringify(found ?? "nothing")}`;
      }
    }
    return undefined;
  }
}

/** Returns the watch event that a call must produce, if any. */
function changeOf(call: KeyCall, observed: KeyResponse | undefined): WatchedChange | undefined {
  switch (observed?.kind) {
    case "put":
      return { kind: "put", revision: observed.revision, value: call.kind === "put" ? call.value : "" };
    case "counted":
      return { kind: "put", revision: observed.revision, value: String(observed.value) };
    case "deleted":
      return observed.deleted ? { kind: "delete", revision: observed.revision, value: undefined } : undefined;
    default:
      return undefined;
  }
}
