import { type Change, decodeKey, noBytes } from "#proto";
import type { WatchListener } from "#router/routing";
import type { Random, VirtualClock } from "#runtime";
import { partsOf } from "../checker/effects.ts";
import type { History, KeyAnswer, KeyCall, Moment } from "../checker/history.ts";
import { valueOfBytes } from "../checker/values.ts";
import { Violation } from "../checker/violation.ts";
import type { Port } from "../cluster/port.ts";
import { mayMerge, type Plan } from "../plan.ts";

/** One change as a watcher heard it. */
interface Heard {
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
  readonly ports: () => readonly Port[];
}

const beginTimeoutMs = 3_000;

/**
 * A client that follows all keys, from one router to the next, where it goes on behind the last event it heard. It must
 * hear each change once, in each key's order (R27).
 */
export class Watcher {
  readonly #options: WatcherOptions;
  readonly #heard = new Map<string, Heard[]>();
  /** It begins with the keys as they are, each told once. */
  readonly #isInitial: boolean;
  /** What is asked for after this must be told; before it, what comes behind the first that was told of a key. */
  #begun: Moment | undefined;
  #token: string | undefined;
  /** Counts its connections: the last one alone is listened to. */
  #connection = 0;
  #close: () => void = () => {};
  #stopped = false;
  #hurries = false;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.#isInitial = options.random.chance(0.5);
  }

  start(): void {
    this.#goOn(this.#options.random.below(1000));
  }

  /** Takes all there is from now on, without a rest. */
  hurry(): void {
    this.#hurries = true;
  }

  stop(): void {
    this.#stopped = true;
    this.#leave();
  }

  #leave(): void {
    this.#connection += 1;
    this.#close();
    this.#close = () => {};
  }

  #goOn(afterMs: number): void {
    this.#leave();
    const connection = this.#connection;
    this.#options.clock.after(afterMs, () => {
      if (!this.#stopped && connection === this.#connection) this.#connect(connection);
    });
  }

  #connect(connection: number): void {
    const { ports, random, clock } = this.#options;
    const alive = ports().filter((port) => port.alive);
    const port = alive[random.below(Math.max(1, alive.length))];
    if (port === undefined) return this.#goOn(50);
    const isOver = (): boolean => this.#stopped || connection !== this.#connection;
    const next = (): void => {
      if (!isOver()) this.#goOn(random.below(200));
    };
    const from = this.#token === undefined ? {} : { from: this.#token };
    const ranges = [{ start: noBytes, end: noBytes }];
    const terms = { initial: this.#isInitial, values: true, timeoutMs: beginTimeoutMs };
    const intent = { keyspace: "default", ranges, ...terms, ...from };
    port.ask<void>((router, done) => router.watch(intent, this.#listener(isOver, done)), next);
    // Now and then it goes elsewhere without a reason.
    if (random.chance(0.5)) clock.after(random.below(3000), next);
  }

  #listener(isOver: () => boolean, done: () => void): WatchListener {
    const { clock, random } = this.#options;
    let resume = (): void => {};
    return {
      begun: (watch) => {
        if (isOver()) watch.close();
        else this.#close = () => watch.close();
        resume = () => watch.resume();
      },
      event: (event, token) => {
        if (isOver()) return true;
        this.#token = token;
        const isReady = event.kind === "progress" && event.ready;
        if (!this.#isInitial || isReady) this.#begun ??= this.#options.history.moment(clock.nowMs());
        if (event.kind === "change") this.#hear(event.change);
        if (this.#hurries || !random.chance(0.05)) return true;
        clock.after(random.below(300), () => {
          if (!isOver()) resume();
        });
        return false;
      },
      ended: (code, detail) => {
        // Changes from before a merge are not kept (docs/adr/0010).
        if (code === "compacted" && mayMerge(this.#options.plan)) this.#beginAnew();
        else if (code !== "unavailable" && code !== "timeout" && code !== "too_busy")
          throw new Violation("watches go on", `${this.#options.name}: ${code}: ${detail}`);
        done();
      },
    };
  }

  #beginAnew(): void {
    this.#heard.clear();
    this.#begun = undefined;
    this.#token = undefined;
  }

  #hear({ kind, key: encoded, revision, value }: Change): void {
    const { plan, name } = this.#options;
    const key = Buffer.from(decodeKey(encoded, plan.partition)).toString("latin1");
    const heard = this.#heard.get(key) ?? [];
    const last = heard.at(-1);
    const isAbsent = last !== undefined && last.kind !== "put";
    if (revision <= (last?.revision ?? 0) || (kind !== "put" && isAbsent)) {
      const before = last === undefined ? "" : `, after ${last.kind} ${last.revision}`;
      throw new Violation(
        "watches tell each change once, in order",
        `${name}: ${key} ${kind} ${revision}${before}`,
      );
    }
    heard.push({ kind, revision, value: value === undefined ? undefined : valueOfBytes(value) });
    this.#heard.set(key, heard);
  }

  /** What it should have heard of by now and has not, or has heard otherwise; undefined: nothing. */
  missing(): string | undefined {
    const { history } = this.#options;
    for (const operation of history.operations) {
      for (const { key, call, told } of operation.answer === undefined
        ? []
        : partsOf(operation, operation.answer)) {
        const expected = changeOf(call, told);
        if (expected === undefined) continue;
        const heard = this.#heard.get(key) ?? [];
        const isCovered =
          operation.called.order > (this.#begun?.order ?? Number.POSITIVE_INFINITY) ||
          expected.revision > (heard[0]?.revision ?? Number.POSITIVE_INFINITY);
        if (!isCovered) continue;
        const found = heard.find(({ revision }) => revision === expected.revision);
        if (found?.kind !== expected.kind || found.value !== expected.value)
          return `${key}: ${JSON.stringify(expected)}, heard ${JSON.stringify(found ?? "nothing")}`;
      }
    }
    return undefined;
  }
}

/** What a watcher is told of it; undefined: nothing. */
function changeOf(call: KeyCall, told: KeyAnswer | undefined): Heard | undefined {
  switch (told?.kind) {
    case "put":
      return { kind: "put", revision: told.revision, value: call.kind === "put" ? call.value : "" };
    case "counted":
      return { kind: "put", revision: told.revision, value: String(told.value) };
    case "deleted":
      return told.deleted ? { kind: "delete", revision: told.revision, value: undefined } : undefined;
    default:
      return undefined;
  }
}
