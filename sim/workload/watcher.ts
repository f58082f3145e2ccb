import { type Change, decodeKey, inRange, type KeyRange, keyAfter, noBytes, prefixEnd } from "#proto";
import type { WatchEvent, WatchIntent } from "#router/routing";
import type { Random } from "#runtime";
import { partsOf } from "../checker/effects.ts";
import type { History, KeyResponse, Moment } from "../checker/history.ts";
import { Violation } from "../checker/violation.ts";
import { MovingWatch, type MovingWatchOptions } from "./moving-watch.ts";

/** A change as a watcher received it. */
export interface WatchedChange {
  readonly kind: Change["kind"];
  readonly revision: number;
  readonly value: string | undefined;
}

/** A change that a client knows to be committed. */
export interface KnownChange {
  readonly key: string;
  readonly kind: Change["kind"];
  readonly revision: number;
  /** Undefined if the client does not know the value, or the change has none. */
  readonly value: string | undefined;
  /** When the client requested the change. Undefined if it only read the result. */
  readonly called: Moment | undefined;
}

export interface WatcherOptions extends MovingWatchOptions {
  readonly keyspace: string;
  readonly partition: "hash" | "range";
  /** Of user keys. Default: all. */
  readonly ranges?: readonly KeyRange[];
  readonly textOf: (bytes: Uint8Array) => string;
  readonly onChange?: (key: string, change: WatchedChange) => void;
  readonly history: Pick<History, "moment">;
}

/**
 * Selects up to three of the keys, each by itself or by one of its prefixes. The watch mostly stays at its
 * router, because a router filters its polls only after a second without a new prefix.
 */
export function narrowWatch(
  keys: readonly string[],
  random: Random,
): Pick<WatcherOptions, "ranges" | "moves"> {
  const ranges = Array.from({ length: 1 + random.below(3) }, (): KeyRange => {
    const key = Buffer.from(keys[random.below(keys.length)] ?? "", "latin1");
    if (random.chance(0.5)) return { start: key, end: keyAfter(key) };
    const start = key.subarray(0, 1 + random.below(key.length));
    return { start, end: prefixEnd(start) ?? noBytes };
  });
  return { ranges, moves: { share: 0.5, afterMsMax: 6_000 } };
}

/** A client that must receive each change of its keys exactly once, in order per key, and no other (R27). */
export class Watcher extends MovingWatch {
  readonly #options: WatcherOptions;
  readonly #ranges: readonly KeyRange[];
  readonly #received = new Map<string, WatchedChange[]>();
  /** Whether the watch starts with one event for each existing key. */
  readonly #isInitial: boolean;
  /**
   * Every write called after this moment must be delivered. An earlier write must be delivered if it follows
   * the first event received for its key.
   */
  #startedAt: Moment | undefined;

  constructor(options: WatcherOptions) {
    super(options);
    this.#options = options;
    this.#ranges = options.ranges ?? [{ start: noBytes, end: noBytes }];
    this.#isInitial = options.random.chance(0.5);
  }

  protected intentOf(resume: Pick<WatchIntent, "from">): Omit<WatchIntent, "timeoutMs"> {
    const ranges = this.#ranges;
    return { keyspace: this.#options.keyspace, ranges, initial: this.#isInitial, values: true, ...resume };
  }

  protected receive(event: WatchEvent): void {
    const { history, clock } = this.#options;
    const isReady = event.kind === "progress" && event.ready;
    if (!this.#isInitial || isReady) this.#startedAt ??= history.moment(clock.nowMs());
    if (event.kind === "change") this.#receive(event.change);
  }

  #receive({ kind, key: encoded, revision, value }: Change): void {
    const { partition, name, textOf, onChange } = this.#options;
    const key = Buffer.from(decodeKey(encoded, partition)).toString("latin1");
    if (!this.#selects(key))
      throw new Violation("watches deliver only their keys", `${name}: ${key} ${kind}`);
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
    const change = { kind, revision, value: value === undefined ? undefined : textOf(value) };
    received.push(change);
    onChange?.(key, change);
    this.#received.set(key, received);
  }

  #selects(key: string): boolean {
    const bytes = Buffer.from(key, "latin1");
    return this.#ranges.some(({ start, end }) => inRange(bytes, start, end));
  }

  /** Describes the first change that should have been delivered but is missing or different, if any. */
  missing(changes: Iterable<KnownChange>): string | undefined {
    if (this.hasStarted && this.#startedAt === undefined) return `${this.#options.name} has not become ready`;
    for (const { key, called, ...expected } of changes) {
      const received = this.#received.get(key) ?? [];
      const isCovered =
        (called?.order ?? -1) > (this.#startedAt?.order ?? Number.POSITIVE_INFINITY) ||
        expected.revision > (received[0]?.revision ?? Number.POSITIVE_INFINITY);
      if (!isCovered || !this.#selects(key)) continue;
      const found = received.find(({ revision }) => revision === expected.revision);
      if (found?.kind !== expected.kind || found.value !== (expected.value ?? found.value))
        return `${key}: ${JSON.stringify(expected)}, received ${JSON.stringify(found ?? "nothing")}`;
    }
    return undefined;
  }

  /** Describes a key whose last event is a put although `isAbsent` says that it is gone, if there is one. */
  missingDelete(isAbsent: (key: string) => boolean): string | undefined {
    for (const [key, changes] of this.#received)
      if (isAbsent(key) && changes.at(-1)?.kind === "put") return `${key}: its deletion was not delivered`;
    return undefined;
  }
}

/** Returns the changes that the writes of a history are known to have made. */
export function* knownChanges({ operations }: History): Iterable<KnownChange> {
  for (const operation of operations) {
    if (operation.response === undefined) continue;
    for (const { key, call, observed } of partsOf(operation, operation.response)) {
      const change = changeOf(call.kind === "put" ? call.value : undefined, observed);
      if (change !== undefined) yield { ...change, key, called: operation.called };
    }
  }
}

/**
 * Returns the watch event that a write must produce, if any.
 * @param value - the value that was put
 */
export function changeOf(
  value: string | undefined,
  observed: KeyResponse | undefined,
): WatchedChange | undefined {
  switch (observed?.kind) {
    case "put":
      return { kind: "put", revision: observed.revision, value };
    case "counted":
      return { kind: "put", revision: observed.revision, value: String(observed.value) };
    case "deleted":
      return observed.deleted ? { kind: "delete", revision: observed.revision, value: undefined } : undefined;
    default:
      return undefined;
  }
}
