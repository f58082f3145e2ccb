import type { WatchCallback } from "unstorage";
import { type Keys, KvorumError, type Watch } from "#client";
import type { Warn } from "#client/internal";

/** Delay before a rejected watch is retried. The rejection may be temporary, as during token rotation. */
const retryDelayMs = 5_000;

/**
 * Reports the changes of a driver's items. unstorage has no event for missed changes. If the server has
 * dropped them, the watch lists the keys again, and reports how they differ from those that it knows.
 */
export class ItemWatch {
  readonly #items: Keys<Uint8Array>;
  readonly #signal: AbortSignal;
  readonly #notify: WatchCallback;
  readonly #warn: Warn;
  /** The revision of each item that exists, as far as the listener knows. */
  #revisions = new Map<string, number>();

  constructor(items: Keys<Uint8Array>, signal: AbortSignal, notify: WatchCallback, warn: Warn) {
    this.#items = items;
    this.#signal = signal;
    this.#notify = notify;
    this.#warn = warn;
  }

  /** Resolves when no later change will be missed. The watch then runs until the signal aborts. */
  async start(): Promise<void> {
    const watch = await this.#open();
    this.#revisions = await this.#list();
    void this.#follow(watch);
  }

  /** A watch is opened before each listing, so that it has the changes which the listing misses. */
  async #open(): Promise<Watch<Uint8Array>> {
    const watch = this.#items.watch({}, { signal: this.#signal, onCompacted: "throw" });
    // The first event is `ready`. A later iteration resumes after it.
    for await (const _ of watch) break;
    return watch;
  }

  async #list(): Promise<Map<string, number>> {
    const revisions = new Map<string, number>();
    for await (const { key, revision } of this.#items.scan({}, { keysOnly: true, signal: this.#signal }))
      revisions.set(key, revision);
    return revisions;
  }

  async #follow(first: Watch<Uint8Array>): Promise<void> {
    let watch: Watch<Uint8Array> | undefined = first;
    while (!this.#signal.aborted) {
      try {
        watch ??= await this.#reopen();
        for await (const change of watch) {
          if (change.type === "put") this.#update(change.entry.key, change.entry.revision);
          else if (change.type === "delete" || change.type === "expire") this.#remove(change.key);
        }
      } catch (error) {
        if (this.#signal.aborted) return;
        if (!KvorumError.is(error)) throw error;
        const isClientClosed = error.code === "bad_parameter" && error.status === 0;
        if (isClientClosed) return;
        if (error.code === "compacted") {
          watch = undefined;
          continue;
        }
        this.#warn(`kvorumDriver: a watch reports no changes while it is rejected with ${error.code}`);
        await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
      }
    }
  }

  async #reopen(): Promise<Watch<Uint8Array>> {
    const watch = await this.#open();
    const current = await this.#list();
    for (const key of this.#revisions.keys()) if (!current.has(key)) this.#remove(key);
    for (const [key, revision] of current)
      if (this.#revisions.get(key) !== revision) this.#update(key, revision);
    return watch;
  }

  #update(key: string, revision: number): void {
    this.#revisions.set(key, revision);
    this.#notify("update", key);
  }

  #remove(key: string): void {
    this.#revisions.delete(key);
    this.#notify("remove", key);
  }
}
