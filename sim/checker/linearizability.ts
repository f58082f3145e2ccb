/**
 * Decides whether what clients saw of one key, or of keys that transactions join, could have come from one register
 * that does each operation at one moment between its call and its answer (Herlihy and Wing). The search is Wing and Gong's with Lowe's
 * memory of states already tried ("Testing for linearizability", 2017); growing revisions prune it: writes
 * whose revision is known can only stand in its order, and what changes nothing is placed as soon as it fits,
 * so all that is left to choose is when, if ever, writes of unknown outcome took effect, and when keys went at the end
 * of their TTL: at any moment from then on, or never.
 *
 * Stale reads take part with a longer span: the answer must have been current at some moment from its claimed
 * staleness before the call on (R19), and not before the revision the caller demanded.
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
import { absent, applyCall, type Clocks, earliestExpiryMs, type Value, withGuard } from "./register.ts";

export type Verdict =
  | { readonly ok: true }
  /** `undecided`: the search met its limit; neither right nor wrong was shown. */
  | {
      readonly ok: false;
      readonly undecided: boolean;
      readonly why: string;
      readonly around: readonly string[];
    };

export interface CheckOptions {
  /** Added to a claimed staleness, per ms of it: clocks of nodes may run fast or slow. */
  readonly clockDriftMax?: number;
  /** Where TTLs are in play. Without it keys with one may go at any time. */
  readonly clocks?: Clocks;
  /** States tried at most, with so many of the unknown outcomes at hand. */
  readonly maxStates?: number;
}

/** Checks all operations on one register, in any order. */
export function checkRegister(operations: readonly Operation[], options: CheckOptions = {}): Verdict {
  const effects = effectsOf(operations, options.clockDriftMax ?? 0);
  if ("why" in effects) {
    return { ok: false, undecided: false, why: effects.why, around: effects.around.map(describeOperation) };
  }
  const clocks = options.clocks ?? { zeroMs: 0, offMsMax: Number.POSITIVE_INFINITY };
  // Few of the unknown outcomes, if any, explain what was seen: with all of them at hand a search may get lost.
  let verdict: Verdict = { ok: true };
  const all = effects.unresolved.reduce((sum, alike) => sum + alike.effects.length, 0);
  for (const takenMax of [0, 1, 2, 4, 8].filter((few) => few < all).concat(all)) {
    verdict = new Search(effects, clocks, options.maxStates ?? 50_000, takenMax).run();
    if (verdict.ok) return verdict;
  }
  return verdict;
}

/** With how many of them took effect so far. */
interface UnresolvedClass extends Unresolved {
  taken: number;
}

/** All keys of a register between two operations. */
interface State {
  readonly values: ReadonlyMap<string, Value>;
  /** The highest revision known to have been given so far. */
  readonly last: number;
}

/** What may be done next, and what comes of it. A key that goes by itself is no deed. */
interface Choice {
  readonly effect?: Effect;
  readonly unresolved?: UnresolvedClass;
  readonly state: State;
}

/** A state of the search with what can be done from there. */
interface Frame {
  readonly choices: readonly Choice[];
  next: number;
  readonly mark: number;
}

/** Depth first with an own stack; deeds not done yet are a doubly linked list in order of their calls. */
class Search {
  readonly #effects: readonly Effect[];
  readonly #writes: readonly Effect[];
  readonly #unresolved: readonly UnresolvedClass[];
  readonly #clocks: Clocks;
  readonly #maxStates: number;
  readonly #position: ReadonlyMap<Effect, number>;
  readonly #known: ReadonlySet<number>;
  /** The list's head is the slot behind the last deed. */
  readonly #head: number;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  /** What was done, in order, to be taken back in reverse. */
  readonly #trail: (Effect | UnresolvedClass)[] = [];
  /** States tried; for each time, how many of each kind of unknown outcome had been used up. */
  readonly #seen = new Map<string, (readonly number[])[]>();
  /** Of the set of deeds done: two 32-bit sums of per-deed random numbers (Zobrist). */
  #hashes: [number, number] = [0, 0];
  #writesDone = 0;
  /** Operations of unknown outcome that took effect. */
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
    // The head comes before the first deed.
    this.#next[this.#head] = 0;
    this.#previous[0] = this.#head;
  }

  run(): Verdict {
    const frames: Frame[] = [];
    for (let states = 0; states < this.#maxStates; states++) {
      this.#absorbNoOps();
      if (this.#next[this.#head] === this.#head) return { ok: true };
      const choices = this.#isNew() ? this.#choices() : [];
      frames.push({ choices, next: 0, mark: this.#trail.length });
      this.#noteDeepest();
      if (!this.#nextChoice(frames)) return { ok: false, undecided: false, ...this.#failure };
    }
    return { ok: false, undecided: true, ...this.#failure };
  }

  /** Makes the next untried choice of the topmost state that has one; false when none is left. */
  #nextChoice(frames: Frame[]): boolean {
    for (let frame = frames.at(-1); frame !== undefined; frame = frames.at(-1)) {
      this.#backtrack(frame.mark);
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

  /** Deeds that no undone one precedes in time, first called first. @returns the first end among undone ones */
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

  /** Does what fits the state and changes nothing: at once is as good as later, and often better. */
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

  /** @returns the same state where nothing changes and nothing is learnt; undefined: it cannot be done now */
  #after({ parts, guard, held, from, to, floor }: Effect): State | undefined {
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
    if (guard !== undefined) {
      const before = state.values.get(guard.key) ?? absent;
      const now = withGuard(before, guard.revision, held, { ...of, last });
      if (now === undefined) return undefined;
      take(guard.key, before, now);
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

  /** No unknown outcome has to take effect: a state that was tried with more of them left needs no second try. */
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

  #backtrack(mark: number): void {
    while (this.#trail.length > mark) {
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
      if (waiting.length < 8) waiting.push(`cannot follow: ${describeOperation(effect.operation)}`);
    });
    const before = this.#trail.filter((done): done is Effect => "operation" in done).slice(-6);
    const around = [
      ...before.map((effect) => `            then: ${describeOperation(effect.operation)}`),
      ...waiting,
    ];
    const why = `no order explains it; it would be at ${nameOf(this.#state)}, last ${this.#state.last}`;
    this.#failure = { why, around };
  }
}

/** Tells states apart, for people too: what is known of each present key. */
function nameOf({ values }: State): string {
  const parts: string[] = [];
  for (const [key, { revision, above, value, ttl }] of values) {
    if (revision === 0) continue;
    const at = revision === -1 ? `a revision of unknown outcome above ${above}` : `revision ${revision}`;
    parts.push(
      `${key}=${value} of ${at}${ttl === undefined ? "" : ` until ${ttl.reportedMs ?? ttl.fromMs}`}`,
    );
  }
  return parts.sort().join(", ") || "absent";
}

/** A fixed, well mixed number for each position. */
function scramble(n: number): number {
  let h = Math.imul(n ^ (n >>> 16), 0x7feb352d);
  h = Math.imul(h ^ (h >>> 15), 0x846ca68b);
  return h ^ (h >>> 16);
}
