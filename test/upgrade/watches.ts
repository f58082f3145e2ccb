import type { Change, Kvorum, OrderedChange, Value } from "#client";
import { until } from "../support/wait.ts";

/** Each key with this prefix is put once, and then deleted. */
export const watchedPrefix = "watched/";

/** The keys that the loads have put, each with the number of keys of its transaction. */
export type Written = ReadonlyMap<string, number>;

/**
 * A watch that stays open during the upgrade. It must deliver the put and then the deletion of each key, once
 * (R27). An ordered one must also deliver whole transactions, in the order of their commit times (R79).
 */
export class CheckedWatch {
  events = 0;
  readonly #name: string;
  readonly #stop = new AbortController();
  readonly #violations: string[] = [];
  /** The latest change of each key. */
  readonly #seen = new Map<string, "put" | "deletion">();
  /** For each key, the number of puts in the transaction that has delivered it. */
  readonly #putsBeside = new Map<string, number>();
  #latest = { time: 0, id: "" };

  constructor(name: string) {
    this.#name = name;
  }

  /** Resolves when the watch is established. */
  open(kv: Kvorum, isOrdered: boolean, prefixes: readonly string[] = [watchedPrefix]): Promise<void> {
    const options = { signal: this.#stop.signal, onCompacted: "throw" } as const;
    const ranges = prefixes.map((prefix) => ({ prefix }));
    const watch = isOrdered ? kv.watch(ranges, { ...options, order: "commit" }) : kv.watch(ranges, options);
    return new Promise((onReady) => {
      this.#follow(watch, onReady).catch((error: unknown) => {
        if (!this.#stop.signal.aborted) this.#violations.push(`failed: ${error}`);
        onReady();
      });
    });
  }

  /** Waits for the deletion of all keys, and closes the watch. @returns the violations */
  async finish(written: Written): Promise<readonly string[]> {
    const missed = (): string[] => [...written.keys()].filter((key) => this.#seen.get(key) !== "deletion");
    const isOver = (): boolean => this.#violations.length > 0 || missed().length === 0;
    // The keys that remain after the limit are reported below.
    await until("the watch has caught up", isOver, { everyMs: 10 }).catch(() => {});
    this.#stop.abort();
    const [first] = missed();
    if (first !== undefined) this.#violations.push(`missed ${missed().length} keys, such as ${first}`);
    for (const key of this.#seen.keys())
      if (!written.has(key)) this.#violations.push(`delivered ${key}, which was not written`);
    for (const [key, puts] of this.#putsBeside)
      if (puts !== written.get(key))
        this.#violations.push(`delivered ${key} in a transaction of ${puts} puts`);
    return this.#violations.map((line) => `${this.#name}: ${line}`);
  }

  async #follow(
    watch: AsyncIterable<Change<Value> | OrderedChange<Value>>,
    onReady: () => void,
  ): Promise<void> {
    for await (const event of watch) {
      if (event.type === "ready") onReady();
      else if (event.type === "transaction") this.#takeTransaction(event);
      else if (event.type === "put") this.#take(event.entry.key, "put");
      else if (event.type !== "reset") this.#take(event.key, "deletion");
    }
  }

  #takeTransaction({ time, id, changes }: Extract<OrderedChange<Value>, { type: "transaction" }>): void {
    const latest = this.#latest;
    const isLater = time > latest.time || (time === latest.time && id > latest.id);
    if (!isLater) this.#violations.push(`delivered ${time} ${id} after ${latest.time} ${latest.id}`);
    this.#latest = { time, id };
    const puts = changes.filter((change) => "entry" in change);
    for (const { entry } of puts) this.#putsBeside.set(entry.key, puts.length);
    for (const change of changes) {
      if ("entry" in change) this.#take(change.entry.key, "put");
      else this.#take(change.key, "deletion");
    }
  }

  #take(key: string, change: "put" | "deletion"): void {
    const previous = this.#seen.get(key);
    if (previous !== (change === "put" ? undefined : "put"))
      this.#violations.push(`delivered the ${change} of ${key} after ${previous ?? "no change"}`);
    this.#seen.set(key, change);
    this.events += 1;
  }
}
