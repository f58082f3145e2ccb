import { callback } from "../arguments/arguments.ts";
import { addChecks, type Warn } from "../arguments/check.ts";
import { onAbort } from "../base/abort.ts";
import { badParameter, timeoutError } from "../base/errors.ts";
import { handlesOf } from "../base/handles.ts";
import type { Entry, Keys, Live, LiveOptions, LiveStatus, OnInvalid, Range } from "../base/types.ts";
import { timedOut, within } from "../base/within.ts";
import type { Caller } from "../requests/caller.ts";
import { outsideTransaction } from "../transactions/outside-writes.ts";
import type { KeyWatch } from "./watch.ts";

/** The watch must be established within this share of the timeout. The rest is left for loading the keys. */
const connectShare = 0.9;

type Listener<T> = Parameters<Live<T>["onChange"]>[0];

/** @throws KvorumError, or the signal's reason */
export async function openLive<T>(
  caller: Caller,
  keys: Keys<T>,
  range: Range | readonly Range[],
  { consistent, ...options }: LiveOptions,
): Promise<Live<T>> {
  const timeoutMs = caller.timeoutMs(options);
  const map = new LiveMap<T>(options.signal, consistent, caller.seams.warn);
  if (!map.lost.aborted)
    onAbort(
      map.lost,
      handlesOf(caller).others.add(() => map.close(badParameter("the client is closed"))),
    );
  const timeout = timeoutMs * connectShare;
  const onInvalid = map.removingInvalid(options);
  const order = consistent ? { order: "commit" } : {};
  const watch = keys.watch(range, {
    ...options,
    ...order,
    timeout,
    initial: true,
    signal: map.lost,
    onInvalid,
  }) as KeyWatch<T>;
  if (typeof onInvalid !== "function") watch.onRejected = (entry, error) => map.unreadable(entry, error);
  try {
    await within(caller.seams, timeoutMs, undefined, () => map.follow(watch));
    return map;
  } catch (error) {
    const reason = error === timedOut ? timeoutError("live: timed out loading the keys") : error;
    map.close(reason);
    throw reason;
  }
}

class LiveMap<T> extends Map<string, Entry<T>> implements Live<T> {
  declare readonly lost: AbortSignal;
  declare status: LiveStatus;
  readonly #statusListeners = new Set<(status: LiveStatus) => void>();
  readonly #control = new AbortController();
  readonly #listeners = new Set<Listener<T>>();
  readonly #isConsistent: boolean | undefined;
  readonly #warn: Warn | undefined;
  /** The errors of the map's invalid values, for as long as their entries are in use. */
  readonly #valueErrors = new WeakSet<object>();
  /** The map has stopped without a call of `close`, so a reader may take old values for current ones. */
  #hasFailed = false;
  /**
   * What the map does not show yet: the removal of the keys that a reset has not confirmed and, in a
   * consistent map, all changes until a transaction or the initial state is complete.
   */
  readonly #staged = new Map<string, Entry<T> | undefined>();

  static {
    addChecks(LiveMap.prototype, "", () => undefined, {
      throwing: { onChange: { listener: callback }, onStatus: { listener: callback } },
    });
    for (const name of ["has", "keys", "values", "entries", "forEach", Symbol.iterator] as const) {
      function value(this: LiveMap<unknown>, ...args: unknown[]): unknown {
        this.#checkFollowing();
        return Reflect.apply(Map.prototype[name], this, args);
      }
      Object.defineProperty(LiveMap.prototype, name, { value, writable: true, configurable: true });
    }
  }

  constructor(signal: AbortSignal | undefined, isConsistent: boolean | undefined, warn: Warn | undefined) {
    super();
    this.#isConsistent = isConsistent;
    this.#warn = warn;
    this.lost = this.#control.signal;
    // Not `AbortSignal.any`, which in Node leaves a reference in `signal` for each map, also after it is
    // closed.
    const stop = (): void => this.#fail(signal?.reason);
    if (signal?.aborted) stop();
    else this.lost.addEventListener("abort", onAbort(signal, stop));
  }

  override get(key: string): Entry<T> | undefined {
    this.#checkFollowing();
    const entry = super.get(key);
    // An invalid value throws here.
    void entry?.value;
    return entry;
  }

  override get size(): number {
    this.#checkFollowing();
    return super.size;
  }

  onChange(listener: Listener<T>): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  onStatus(listener: (status: LiveStatus) => void): () => void {
    this.#statusListeners.add(listener);
    return () => this.#statusListeners.delete(listener);
  }

  close(reason?: unknown): void {
    outsideTransaction(() => this.#control.abort(reason));
    this.#setStatus("closed");
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** A skipped key leaves the map, which would otherwise keep a value that the store no longer has. */
  removingInvalid({ onInvalid }: OnInvalid): OnInvalid["onInvalid"] {
    if (onInvalid !== "skip" && typeof onInvalid !== "function") return onInvalid;
    return (error) => {
      this.#apply(error.key ?? "", undefined);
      if (onInvalid !== "skip") onInvalid(error);
    };
  }

  /** The entry of an invalid value. The key stays in the map, because the store has it. */
  unreadable(entry: Entry<undefined>, error: unknown): Entry<T> {
    this.#valueErrors.add(Object(error));
    function get(): never {
      throw error;
    }
    return Object.defineProperty(entry, "value", { get }) as Entry<T>;
  }

  /** Resolves when the map holds all current keys, and keeps applying changes afterwards. */
  follow(watch: KeyWatch<T>): Promise<void> {
    watch.onStatus = (status) => this.#setStatus(status);
    return new Promise((resolve, reject) => {
      this.#read(watch, resolve).catch((error: unknown) => {
        reject(error);
        // A program that only listens makes no read that could throw the error.
        if (this.#listeners.size > 0 && !this.lost.aborted)
          this.#warn?.(`live: the map has stopped following changes: ${error}`, true);
        this.#fail(error);
      });
    });
  }

  #fail(reason: unknown): void {
    if (this.lost.aborted) return;
    this.#hasFailed = true;
    this.close(reason);
  }

  #checkFollowing(): void {
    if (this.#hasFailed) throw this.lost.reason;
  }

  async #read(watch: KeyWatch<T>, ready: () => void): Promise<void> {
    const staged = this.#staged;
    let isReady = false;
    for await (const event of watch) {
      if (event.type === "reset") {
        isReady = false;
        staged.clear();
        for (const key of super.keys()) staged.set(key, undefined);
      } else if (event.type === "ready") isReady = true;
      else
        for (const change of event.type === "transaction" ? event.changes : [event]) {
          if ("entry" in change) this.#apply(change.entry.key, change.entry);
          else this.#apply(change.key, undefined);
        }
      if (!isReady) continue;
      this.#publish([...staged]);
      ready();
    }
  }

  #setStatus(status: LiveStatus): void {
    if (this.status === status || this.status === "closed") return;
    this.status = status;
    this.#notify(this.#statusListeners, status);
  }

  #apply(key: string, entry: Entry<T> | undefined): void {
    if (this.#isConsistent) this.#staged.set(key, entry);
    else this.#publish([[key, entry]]);
  }

  /** Changes all keys before it calls any listener. */
  #publish(changes: readonly (readonly [string, Entry<T> | undefined])[]): void {
    // After a reset, unchanged keys are sent again.
    const changed = changes.filter(([key, entry]) => {
      this.#staged.delete(key);
      return super.get(key)?.revision !== entry?.revision;
    });
    for (const [key, entry] of changed) {
      if (entry === undefined) this.delete(key);
      else this.set(key, entry);
    }
    for (const [key, entry] of changed) this.#notify(this.#listeners, key, entry);
  }

  #notify<Args extends unknown[]>(listeners: Iterable<(...args: Args) => unknown>, ...args: Args): void {
    const report = (error: unknown): void => {
      // One invalid value, or a revoked token, must not end every process whose listener reads the map.
      const isOwn = this.#valueErrors.has(Object(error)) || (this.#hasFailed && error === this.lost.reason);
      if (!isOwn) throw error;
      this.#warn?.(`live: a listener could not read the map: ${error}`, true);
    };
    // Any other error is an unhandled rejection. The map and the other listeners continue.
    for (const listener of listeners) void outsideTransaction(async () => listener(...args)).catch(report);
  }
}
