/**
 * Linearizability checker (Herlihy and Wing) for one register: a key, or the keys that transactions span. A
 * history is linearizable if each operation can take effect atomically between its call and its response.
 *
 * The search is Wing and Gong's, with Lowe's memoization of visited states ("Testing for linearizability",
 * 2017). Revisions prune it: writes with a known revision can only be ordered by revision, and an operation
 * that changes nothing is linearized as soon as it fits. The remaining choices are when, if ever, each write
 * of unknown outcome took effect, and when, if ever, a key was removed after its TTL ended.
 *
 * A stale read has a longer interval. Its result must have been current no earlier than the reported
 * staleness before the call (R19), and must not be older than the minimum revision that the caller requested.
 * @module
 */
import {
  compareInstants,
  type Effect,
  type Effects,
  effectsOf,
  type Instant,
  type Unresolved,
} from "./effects.ts";
import { assignedRevisions, describeOperation, type Operation } from "./history.ts";
import { absent, applyCall, type Clocks, earliestExpiryMs, type Value, withCondition } from "./register.ts";

export type Verdict =
  | { readonly ok: true }
  /** `undecided` means that the search reached its state limit without a result. */
  | {
      readonly ok: false;
      readonly undecided: boolean;
      readonly why: string;
      readonly around: readonly string[];
    };

export interface CheckOptions {
  /**
   * Clock drift as a fraction. Reported staleness is extended by it, because a node's clock may run fast or
   * slow.
   */
  readonly clockDriftMax?: number;
  /** Needed to check TTLs. If omitted, a key with a TTL may expire at any time. */
  readonly clocks?: Clocks;
  /**
   * The maximum number of states per search. Each bound on the number of unknown outcomes has its own search.
   */
  readonly maxStates?: number;
}

/** Checks all operations on one register. They may be passed in any order. */
export function checkRegister(operations: readonly Operation[], options: CheckOptions = {}): Verdict {
  const effects = effectsOf(operations, options.clockDriftMax ?? 0);
  if ("why" in effects) {
    return { ok: false, undecided: false, why: effects.why, around: effects.around.map(describeOperation) };
  }
  const clocks = options.clocks ?? { zeroMs: 0, offMsMax: Number.POSITIVE_INFINITY };
  // Iterative deepening: a few unknown outcomes usually explain a history, and allowing all at once explodes
  // the search.
  let verdict: Verdict = { ok: true };
  const all = effects.unresolved.reduce((sum, alike) => sum + alike.effects.length, 0);
  for (const takenMax of [0, 1, 2, 4, 8].filter((few) => few < all).concat(all)) {
    verdict = new Search(effects, clocks, options.maxStates ?? 50_000, takenMax).run();
    if (verdict.ok) return verdict;
  }
  return verdict;
}

/** Adds the number of operations in the class that have taken effect so far. */
interface UnresolvedClass extends Unresolved {
  taken: number;
}

/** The state of all keys of a register between two operations. */
interface State {
  readonly values: ReadonlyMap<string, Value>;
  /** The highest revision known to have been assigned so far. */
  readonly last: number;
}

/** A possible next step and the resulting state. The expiry of a key is a step without an `effect`. */
interface Choice {
  readonly effect?: Effect;
  readonly unresolved?: UnresolvedClass;
  readonly state: State;
}

/** A search state with its remaining choices. */
interface Frame {
  readonly choices: readonly Choice[];
  next: number;
  readonly trailLength: number;
}

/** Depth-first search with an explicit stack. Pending effects form a doubly linked list in call order. */
class Search {
  readonly #effects: readonly Effect[];
  readonly #writes: readonly Effect[];
  readonly #unresolved: readonly UnresolvedClass[];
  readonly #clocks: Clocks;
  readonly #maxStates: number;
  readonly #position: ReadonlyMap<Effect, number>;
  readonly #known: ReadonlySet<number>;
  /** The list's sentinel: the slot after the last effect. */
  readonly #head: number;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /** The undo log for backtracking. */
  readonly #trail: (Effect | UnresolvedClass)[] = [];
  /** Visited states. Each visit records how many operations of each unresolved class had been used. */
  readonly #seen = new Map<string, (readonly number[])[]>();
  /** Zobrist hash of the set of linearized effects, in two 32-bit halves. */
  #hashes: [number, number] = [0, 0];
  #writesDone = 0;
  /** The number of operations of unknown outcome that have taken effect. */
  #taken = 0;
  readonly #takenMax: number;
  #state: State = { values: new Map(), last: 0 };
  #deepest = -1;
  #failure: { readonly why: string; readonly around: readonly string[] } = { why: "", around: [] };

  constructor({ effects, writes, unresolved }: Effects, clocks: Clocks, maxStates: number, takenMax: number) {
    this.#takenMax = takenMax;
    this.#effects = effects;
    this.#writes = writes;
    this.#unresolved = unresolved.map((alike) => ({ ...alike, taken: 0 }));
    this.#clocks = clocks;
    this.#maxStates = maxStates;
    this.#position = new Map(effects.map((effect, i) => [effect, i]));
    this.#known = new Set(
      writes.flatMap(({ parts }) => parts.flatMap(({ observed }) => assignedRevisions(observed))),
    );
    this.#head = effects.length;
    const slots = effects.length + 1;
    this.#next = Int32Array.from({ length: slots }, (_, i) => (i + 1) % slots);
    this.#previous = Int32Array.from({ length: slots }, (_, i) => (i + slots - 1) % slots);
    // The sentinel precedes the first effect.
    this.#next[this.#head] = 0;
    this.#previous[0] = this.#head;
  }

  run(): Verdict {
    const frames: Frame[] = [];
    for (let states = 0; states < this.#maxStates; states++) {
      this.#absorbNoOps();
      if (this.#next[this.#head] === this.#head) return { ok: true };
      const choices = this.#isNew() ? this.#choices() : [];
      frames.push({ choices, next: 0, trailLength: this.#trail.length });
      this.#noteDeepest();
      if (!this.#nextChoice(frames)) return { ok: false, undecided: false, ...this.#failure };
    }
    return { ok: false, undecided: true, ...this.#failure };
  }

  /**
   * Backtracks to the latest state with an untried choice and applies that choice. Returns false if there is
   * none.
   */
  #nextChoice(frames: Frame[]): boolean {
    for (let frame = frames.at(-1); frame !== undefined; frame = frames.at(-1)) {
      this.#backtrack(frame.trailLength);
      const choice = frame.choices[frame.next++];
      if (choice !== undefined) {
        this.#apply(choice);
        return true;
      }
      frames.pop();
    }
    return false;
  }

  #apply({ effect, unresolved, state }: Choice): void {
    this.#state = state;
    if (effect !== undefined) this.#remove(effect);
    if (unresolved !== undefined) {
      unresolved.taken += 1;
      this.#taken += 1;
      this.#trail.push(unresolved);
    }
  }

  /**
   * Visits, in call order, the pending effects that no other pending effect precedes in real time.
   * @returns the earliest response time among the pending effects
   */
  #eachCandidate(visit: (effect: Effect) => void): Instant | undefined {
    let earliestEnd: Instant | undefined;
    for (
      let at = this.#next[this.#head] ?? this.#head;
      at !== this.#head;
      at = this.#next[at] ?? this.#head
    ) {
      const effect = this.#effects[at];
      if (effect === undefined) break;
      if (earliestEnd !== undefined && compareInstants(effect.from, earliestEnd) > 0) break;
      if (
        effect.to !== undefined &&
        (earliestEnd === undefined || compareInstants(effect.to, earliestEnd) < 0)
      ) {
        earliestEnd = effect.to;
      }
      visit(effect);
    }
    return earliestEnd;
  }

  /**
   * Linearizes every candidate that fits the state without changing it. Doing so early never rules out a
   * solution.
   */
  #absorbNoOps(): void {
    for (let fitting: Effect[] = [], go = true; go; go = fitting.length > 0) {
      fitting = [];
      this.#eachCandidate((effect) => {
        const changesNothing = effect.revision === undefined && !effect.mayWait;
        if (changesNothing && this.#after(effect) === this.#state) fitting.push(effect);
      });
      for (const effect of fitting) this.#remove(effect);
    }
  }

  #choices(): Choice[] {
    const write = this.#writes[this.#writesDone];
    const choices: Choice[] = [];
    const add = (choice: Omit<Choice, "state">, state: State | undefined): void => {
      if (state !== undefined) choices.push({ ...choice, state });
    };
    const earliestEnd = this.#eachCandidate((effect) => {
      if (effect.revision === undefined || effect === write) add({ effect }, this.#after(effect));
    });
    const isTooLate = (instant: Instant): boolean =>
      earliestEnd !== undefined && compareInstants(instant, earliestEnd) > 0;
    for (const [key, value] of this.#state.values) {
      const ms = earliestExpiryMs(value, this.#clocks);
      if (ms === Number.POSITIVE_INFINITY || isTooLate({ ms, order: -1 })) continue;
      add({}, { ...this.#state, values: new Map(this.#state.values).set(key, absent) });
    }
    for (const unresolved of this.#taken < this.#takenMax ? this.#unresolved : []) {
      const effect = unresolved.effects[unresolved.taken];
      if (effect === undefined || isTooLate(effect.from)) continue;
      const state = this.#after(effect);
      if (state !== this.#state) add({ unresolved }, state);
    }
    return choices;
  }

  /**
   * @returns the same state if the effect changes and reveals nothing, or undefined if it cannot happen now
   */
  #after({ parts, condition, held, from, to, floor }: Effect): State | undefined {
    const state = this.#state;
    if (state.last < floor) return undefined;
    let { last } = state;
    const at = { calledMs: from.ms, returnedMs: to?.ms ?? Number.POSITIVE_INFINITY };
    const of = { ...at, isUnclaimed: this.#isUnclaimed, clocks: this.#clocks };
    let values: Map<string, Value> | undefined;
    const take = (key: string, before: Value, now: Value): void => {
      last = Math.max(last, now.revision, now.above);
      if (now === before) return;
      values ??= new Map(state.values);
      values.set(key, now);
    };
    if (condition !== undefined) {
      const before = state.values.get(condition.key) ?? absent;
      const now = withCondition(before, condition.revision, held, { ...of, last });
      if (now === undefined) return undefined;
      take(condition.key, before, now);
    }
    for (const { key, call, observed } of parts) {
      const before = (values ?? state.values).get(key) ?? absent;
      const now = applyCall(call, observed, before, { ...of, last });
      if (now === undefined) return undefined;
      take(key, before, now);
    }
    return values === undefined && last === state.last ? state : { values: values ?? state.values, last };
  }

  readonly #isUnclaimed = (revision: number): boolean => !this.#known.has(revision);

  /**
   * Unknown outcomes are optional, so a state that was visited with more of them unused need not be visited
   * again.
   */
  #isNew(): boolean {
    const key = `${this.#hashes[0]} ${this.#hashes[1]} ${this.#state.last} ${nameOf(this.#state)}`;
    const taken = this.#unresolved.map((alike) => alike.taken);
    const tries = this.#seen.get(key) ?? [];
    if (tries.some((before) => before.every((count, i) => count <= (taken[i] ?? 0)))) return false;
    tries.push(taken);
    this.#seen.set(key, tries);
    return true;
  }

  #remove(effect: Effect): void {
    const at = this.#position.get(effect) ?? 0;
    const [previous, next] = [this.#previous[at] ?? 0, this.#next[at] ?? 0];
    this.#next[previous] = next;
    this.#previous[next] = previous;
    if (effect.revision !== undefined) this.#writesDone += 1;
    this.#hash(at);
    this.#trail.push(effect);
  }

  #backtrack(trailLength: number): void {
    while (this.#trail.length > trailLength) {
      const last = this.#trail.pop();
      if (last === undefined) break;
      if ("taken" in last) {
        last.taken -= 1;
        this.#taken -= 1;
        continue;
      }
      const at = this.#position.get(last) ?? 0;
      this.#next[this.#previous[at] ?? 0] = at;
      this.#previous[this.#next[at] ?? 0] = at;
      if (last.revision !== undefined) this.#writesDone -= 1;
      this.#hash(at);
    }
  }

  #hash(at: number): void {
    this.#hashes[0] ^= scramble(at + 1);
    this.#hashes[1] ^= scramble(Math.imul(at + 1, 0x9e3779b1));
  }

  #noteDeepest(): void {
    if (this.#trail.length <= this.#deepest) return;
    this.#deepest = this.#trail.length;
    const waiting: string[] = [];
    this.#eachCandidate((effect) => {
      if (waiting.length < 8) waiting.push(`cannot come next: ${describeOperation(effect.operation)}`);
    });
    const before = this.#trail.filter((done): done is Effect => "operation" in done).slice(-6);
    const around = [
      ...before.map((effect) => `      linearized: ${describeOperation(effect.operation)}`),
      ...waiting,
    ];
    const why = `no valid order exists; the longest prefix ends in state ${nameOf(this.#state)}, last revision ${this.#state.last}`;
    this.#failure = { why, around };
  }
}

/** Describes the present keys of a state. Serves both as the memoization key and in failure messages. */
function nameOf({ values }: State): string {
  const parts: string[] = [];
  for (const [key, { revision, above, value, ttl }] of values) {
    if (revision === 0) continue;
    const at = revision === -1 ? `an unknown revision above ${above}` : `revision ${revision}`;
    parts.push(
      `${key}=${value} at ${at}${ttl === undefined ? "" : ` until ${ttl.reportedMs ?? ttl.fromMs}`}`,
    );
  }
  return parts.sort().join(", ") || "absent";
}

/** Maps a position to a deterministic, well-mixed number. */
function scramble(n: number): number {
  let h = Math.imul(n ^ (n >>> 16), 0x7feb352d);
  h = Math.imul(h ^ (h >>> 15), 0x846ca68b);
  return h ^ (h >>> 16);
}
