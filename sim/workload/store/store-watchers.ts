import type { Random } from "#runtime";
import { appliedOps, type StoreOperation, unconditional } from "../../checker/store/history.ts";
import { changeOf, type KnownChange, type WatchedChange, Watcher } from "../watcher.ts";
import { keyspaces, textOf } from "./names.ts";
import type { Scenario } from "./scenario.ts";
import type { StoreContext } from "./store-client.ts";

/** Watches both keyspaces. Every committed change must be delivered once (R27, R52), and no other. */
export class StoreWatchers {
  readonly #scenarios: readonly Scenario[];
  readonly #context: StoreContext;
  readonly #watchers: ReadonlyMap<string, Watcher>;
  /** The delivered puts as reads, by revision and key. */
  readonly #sightings = new Map<string, StoreOperation>();

  constructor(scenarios: readonly Scenario[], context: StoreContext, random: Random) {
    this.#scenarios = scenarios;
    this.#context = context;
    const { clock, history, endpoints } = context;
    const watcherOf = (keyspace: (typeof keyspaces)[number]): Watcher =>
      new Watcher({
        name: `watcher of ${keyspace}`,
        keyspace,
        partition: keyspace,
        textOf,
        clock,
        history,
        endpoints,
        random: random.fork(keyspace),
        onChange: (key, change) => this.#receive(`${keyspace}:${key}`, change),
      });
    this.#watchers = new Map(keyspaces.map((keyspace) => [`${keyspace}:`, watcherOf(keyspace)]));
  }

  get all(): readonly Watcher[] {
    return [...this.#watchers.values()];
  }

  #receive(key: string, change: WatchedChange): void {
    const { history, clock, count } = this.#context;
    count("watched changes");
    const { kind, revision, value = "" } = change;
    if (kind !== "put") return;
    const returned = history.moment(clock.nowMs());
    const read: StoreOperation = {
      id: returned.order,
      client: "watcher",
      call: unconditional({ kind: "get", key }),
      called: { ms: 0, order: 0 },
      returned,
      outcome: { kind: "applied", held: true, results: [{ kind: "found", revision, value }] },
    };
    this.#sightings.set(`${revision} ${key}`, read);
  }

  /**
   * Describes a committed change that has not been delivered, if there is one.
   * @param isAbsent - whether a key is absent at the end of the run
   */
  missing(isAbsent: (name: string) => boolean): string | undefined {
    const changes = this.#scenarios.flatMap(({ operations }) => operations.flatMap(changesOf));
    for (const [prefix, watcher] of this.#watchers) {
      const own = changes.filter(({ key }) => key.startsWith(prefix));
      const missing =
        watcher.missing(own.map((change) => ({ ...change, key: change.key.slice(prefix.length) }))) ??
        watcher.missingDelete((key) => isAbsent(prefix + key));
      if (missing !== undefined) return prefix + missing;
    }
    return undefined;
  }

  /**
   * Adds each delivered put that no client knows of to the history, as a read at any time before its
   * delivery. The checkers then require a transaction that committed it.
   */
  recordUnexplained(): void {
    for (const { keys, operations } of this.#scenarios) {
      for (const { key, revision } of operations.flatMap(changesOf))
        this.#sightings.delete(`${revision} ${key}`);
      for (const read of this.#sightings.values())
        if (read.call.then.some(({ key }) => keys.includes(key))) operations.push(read);
    }
  }
}

/** Returns the changes that an operation has made, and those whose result it has read. */
function changesOf(operation: StoreOperation): KnownChange[] {
  const ops = appliedOps(operation);
  return ops.flatMap(({ op, result }, i): KnownChange[] => {
    const { key } = op;
    // Only a transaction's last write to a key is a change.
    const writes = ops.flatMap((other, j) => (other.op.key === key && other.op.kind !== "get" ? j : []));
    if (writes.length > 0 && i !== writes.at(-1)) return [];
    if (result?.kind === "found")
      return [{ key, kind: "put", revision: result.revision, value: result.value, called: undefined }];
    const change = changeOf(op.kind === "put" ? op.value : undefined, result);
    if (change === undefined) return [];
    // The result of an append is the new length, not the new value.
    return [
      { ...change, key, called: operation.called, ...(op.kind === "append" ? { value: undefined } : {}) },
    ];
  });
}
