/**
 * Strict serializability of the whole store: each transaction takes effect at one instant between its call
 * and its response, on the model in `model.ts`.
 *
 * The search extends a serial order by one operation at a time and never visits a state twice. Operations of
 * unknown outcome, expiries and the deletion of a lease's keys are optional steps. Trying all their subsets
 * explodes, and a few usually explain a history, so the search is best-first: it continues the longest order
 * with the fewest optional steps.
 * @module
 */
import { fingerprint } from "../fingerprint.ts";
import type { Verdict } from "../linearizability.ts";
import { compareMoments, describeStoreOperation, isInDoubt, type StoreOperation } from "./history.ts";
import {
  type Cell,
  type Changes,
  changed,
  type ModelOptions,
  type Store,
  spontaneousChanges,
  transitions,
} from "./model.ts";
import { RevisionOrder } from "./revision-order.ts";

export interface SerializabilityOptions {
  /** A key may expire this much earlier than its TTL says. By default it may expire at any time. */
  readonly clockErrorMs?: number;
  /** The search gives up, as undecided, after this many states. */
  readonly statesMax?: number;
}

/** Checks the operations on a set of keys that no other operation uses. They may be passed in any order. */
export function checkSerializable(
  operations: readonly StoreOperation[],
  { clockErrorMs = Number.POSITIVE_INFINITY, statesMax = 500_000 }: SerializabilityOptions = {},
): Verdict {
  return new Search(operations, clockErrorMs).run(statesMax);
}

/** An order of some operations, and the store that results. */
interface Prefix {
  readonly previous: Prefix | undefined;
  /** The operation that was added last. Undefined for a change that the store made by itself. */
  readonly last: StoreOperation | undefined;
  /** The store before `changes`. Most prefixes are never continued, so the copy is deferred. */
  readonly before: Store;
  readonly changes: Changes;
  /** A hash of the store after `changes`. */
  readonly hash: number;
  /** The operations of known outcome in the order: all positions below `done`, and those in `ahead`. */
  readonly done: number;
  readonly ahead: readonly number[];
  /** The operations of unknown outcome in the order, as a bit set. */
  readonly doubts: bigint;
  /** Lower costs are continued first. */
  readonly cost: number;
}

/** An optional step costs as much as this many operations of known outcome gain. */
const optionalCost = 4;
/**
 * A state can be reached with exponentially many sets of doubtful operations, so the number of states alone
 * does not bound the search. It also gives up after this many comparisons of such sets per allowed state.
 */
const comparisonsPerState = 500;
const operationsShown = 8;

class Search {
  /** The operations of known outcome, in call order. */
  readonly #certain: readonly StoreOperation[];
  readonly #doubtful: readonly StoreOperation[];
  readonly #revisions: RevisionOrder;
  readonly #model: ModelOptions;
  /** One stack per cost. */
  readonly #open = new Map<number, Prefix[]>();
  #lowestCost = 0;
  /** For each visited state, the sets of doubtful operations with which it was reached. */
  readonly #seen = new Map<string, bigint[]>();
  #comparisons = 0;
  readonly #cellHashes = new Map<string, number>();

  constructor(operations: readonly StoreOperation[], clockErrorMs: number) {
    const sorted = [...operations].sort((a, b) => compareMoments(a.called, b.called));
    this.#certain = sorted.filter(
      ({ outcome }) => outcome?.kind === "applied" || outcome?.kind === "stopped",
    );
    this.#doubtful = sorted.filter(isInDoubt);
    this.#revisions = new RevisionOrder(this.#certain);
    this.#model = { clockErrorMs, isAssigned: this.#revisions.isAssigned };
  }

  run(statesMax: number): Verdict {
    let longest: Prefix = {
      previous: undefined,
      last: undefined,
      before: new Map(),
      changes: new Map(),
      hash: 0,
      done: 0,
      ahead: [],
      doubts: 0n,
      cost: 0,
    };
    this.#push(longest);
    while (this.#seen.size < statesMax && this.#comparisons < comparisonsPerState * statesMax) {
      const prefix = this.#pop();
      if (prefix === undefined) return this.#failure(longest, false);
      if (prefix.done === this.#certain.length) return { ok: true };
      if (lengthOf(prefix) > lengthOf(longest)) longest = prefix;
      this.#expand(prefix);
    }
    return this.#failure(longest, true);
  }

  #expand(prefix: Prefix): void {
    const store = changed(prefix.before, prefix.changes);
    const { candidates, first } = this.#candidates(prefix);
    const extensions: Prefix[] = [];
    for (const [position, operation] of candidates) {
      if (!this.#revisions.predecessors[position]?.every((other) => includes(prefix, other))) continue;
      for (const changes of transitions(store, operation, this.#model)) {
        const next = {
          ...this.#extended(prefix, store, operation, changes),
          ...withPosition(prefix, position),
        };
        // An operation that can only read loses nothing by going first, so there is no choice to make.
        if (onlyReads(operation)) return this.#push({ ...next, cost: prefix.cost - 1 });
        extensions.push({ ...next, cost: prefix.cost - 1 });
      }
    }
    for (const next of extensions.reverse()) this.#push(next);
    const until = first?.returned;
    if (until === undefined) return;
    for (const changes of spontaneousChanges(store, until.ms))
      this.#push(this.#extended(prefix, store, undefined, changes));
    for (const [i, operation] of this.#doubtful.entries()) {
      if (compareMoments(operation.called, until) > 0) break;
      const doubts = prefix.doubts | (1n << BigInt(i));
      if (doubts === prefix.doubts) continue;
      for (const changes of transitions(store, operation, this.#model))
        this.#push({ ...this.#extended(prefix, store, operation, changes), doubts });
    }
  }

  /**
   * Returns the operations that may come next: those called before `first`, the earliest remaining one,
   * returned.
   */
  #candidates(prefix: Prefix): { candidates: [number, StoreOperation][]; first: StoreOperation | undefined } {
    const candidates: [number, StoreOperation][] = [];
    let first: StoreOperation | undefined;
    for (let position = prefix.done; ; position++) {
      const operation = this.#certain[position];
      if (operation?.returned === undefined) break;
      if (first?.returned !== undefined && compareMoments(operation.called, first.returned) > 0) break;
      if (includes(prefix, position)) continue;
      candidates.push([position, operation]);
      if (first?.returned === undefined || compareMoments(operation.returned, first.returned) < 0)
        first = operation;
    }
    return { candidates, first };
  }

  #extended(previous: Prefix, before: Store, last: StoreOperation | undefined, changes: Changes): Prefix {
    let { hash } = previous;
    for (const [key, cell] of changes) hash += this.#hashOf(key, cell) - this.#hashOf(key, before.get(key));
    return { ...previous, previous, last, before, changes, hash, cost: previous.cost + optionalCost };
  }

  /** Returns 40 bits, so that the sum over a store is exact. */
  #hashOf(key: string, cell: Cell | undefined): number {
    if (cell === undefined) return 0;
    const name = `${key} ${cell.revision} ${cell.expiresMs} ${cell.lease} ${cell.value}`;
    let hash = this.#cellHashes.get(name);
    if (hash === undefined) {
      const bytes = Buffer.from(name);
      hash = scrambled(fingerprint(bytes, 1)) * 256 + (scrambled(fingerprint(bytes.reverse(), 2)) % 256);
      this.#cellHashes.set(name, hash);
    }
    return hash;
  }

  #push(prefix: Prefix): void {
    const name = `${prefix.done} ${prefix.ahead.join()} ${prefix.hash}`;
    const visits = this.#seen.get(name) ?? [];
    this.#comparisons += 1 + visits.length;
    // A visit that used a subset of these doubtful operations had every option that this one has.
    if (visits.some((doubts) => (doubts & prefix.doubts) === doubts)) return;
    visits.push(prefix.doubts);
    this.#seen.set(name, visits);
    const stack = this.#open.get(prefix.cost) ?? [];
    stack.push(prefix);
    this.#open.set(prefix.cost, stack);
    this.#lowestCost = Math.min(this.#lowestCost, prefix.cost);
  }

  #pop(): Prefix | undefined {
    if (this.#open.size === 0) return undefined;
    while (!this.#open.has(this.#lowestCost)) this.#lowestCost += 1;
    const stack = this.#open.get(this.#lowestCost) ?? [];
    if (stack.length === 1) this.#open.delete(this.#lowestCost);
    return stack.pop();
  }

  #failure(longest: Prefix, undecided: boolean): Verdict {
    const order: string[] = [];
    for (let at = longest; at.previous !== undefined && order.length < operationsShown; at = at.previous) {
      const { last, changes } = at;
      const line =
        last === undefined ? `${[...changes.keys()].join(", ")} ended` : describeStoreOperation(last);
      order.unshift(`  ${line}`);
    }
    const cells = [...changed(longest.before, longest.changes)].slice(0, 4 * operationsShown);
    const { candidates, first } = this.#candidates(longest);
    const doubts = this.#doubtful.filter(({ called }) => called.ms <= (first?.returned?.ms ?? 0));
    const lines = (operations: readonly StoreOperation[]): string[] =>
      operations.slice(-operationsShown).map((operation) => `  ${describeStoreOperation(operation)}`);
    return {
      ok: false,
      undecided,
      why: `no serial order was found that includes ${first === undefined ? "all" : describeStoreOperation(first)}`,
      around: [
        "the longest order ends with:",
        ...order,
        `it leaves: ${cells.map(([key, { value }]) => `${key}=${value}`).join(", ") || "no key"}`,
        "none of these can follow:",
        ...lines(candidates.map(([, operation]) => operation)),
        ...(doubts.length === 0 ? [] : ["of unknown outcome:", ...lines(doubts)]),
      ],
    };
  }
}

function onlyReads({ call, outcome }: StoreOperation): boolean {
  if (outcome?.kind !== "applied") return true;
  return (outcome.held ? call.then : call.else).every(({ kind }, i) => {
    const result = outcome.results[i];
    return kind === "get" || (result?.kind === "deleted" && !result.deleted);
  });
}

function includes({ done, ahead }: Prefix, position: number): boolean {
  return position < done || ahead.includes(position);
}

function lengthOf({ done, ahead }: Prefix): number {
  return done + ahead.length;
}

function withPosition(prefix: Prefix, position: number): Pick<Prefix, "done" | "ahead"> {
  const ahead = [...prefix.ahead, position].sort((a, b) => a - b);
  let { done } = prefix;
  for (; ahead[0] === done; done++) ahead.shift();
  return { done, ahead };
}

/** Spreads the bits of a hash, so that the sums of similar cells differ. */
function scrambled(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
  return Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35) >>> 0;
}
