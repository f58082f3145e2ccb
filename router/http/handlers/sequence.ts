import { latin1Of, type Step } from "#proto";
import type { HttpLimits } from "../server/service.ts";

/** So much is under way at once, at most. */
const openMax = 1_000;

/** What is sent as one: steps on one key that stand behind each other, or something that wants several keys to itself. */
export class Task<Place> {
  readonly names: readonly string[];
  readonly steps: Step[] = [];
  /** Where the outcome of each step belongs. */
  readonly places: Place[] = [];
  /** How many steps are gets. */
  reads = 0;
  isBegun = false;
  /** So many tasks before it, on its keys, are not finished. */
  waitsFor = 0;
  readonly next: Task<Place>[] = [];

  constructor(names: readonly string[]) {
    this.names = names;
  }

  get isRead(): boolean {
    return this.reads > 0 && this.reads === this.steps.length;
  }

  take(step: Step, place: Place): void {
    this.steps.push(step);
    this.places.push(place);
    if (step.kind === "get") this.reads += 1;
  }
}

/** How many reads may be under way at once: all of them together hold no more than may be in flight. */
export function readsMaxOf({ maxValueBytes, maxInflightBytes }: HttpLimits): number {
  return Math.max(2, Math.floor(maxInflightBytes / maxValueBytes));
}

export interface SequenceOptions<Place> {
  /** So many reads are under way at once, since nobody knows how large the values will be (R41). */
  readonly readsMax: number;
  /** May `step` go with `task`, the last on its key, which has not begun? */
  joins(task: Task<Place>, step: Step): boolean;
  /** `finished` is to be called for each, also before it returns. */
  begin(task: Task<Place>): void;
}

/** When steps are begun: side by side, but those on one key one after the other. */
export class Sequence<Place> {
  readsMax: number;
  readonly #options: SequenceOptions<Place>;
  /** Of each key with something unfinished. */
  readonly #lastOf = new Map<string, Task<Place>>();
  readonly #reads = new Queue<Task<Place>>();
  readonly #writes = new Queue<Task<Place>>();
  #open = 0;
  #readsOpen = 0;
  #isGoing = false;

  constructor(options: SequenceOptions<Place>) {
    this.readsMax = options.readsMax;
    this.#options = options;
  }

  /** Reads that are in flight or could begin. */
  get pendingReads(): number {
    return this.#readsOpen + this.#reads.length;
  }

  /** It begins with `go`, at the earliest. */
  add(step: Step, place: Place): void {
    const name = latin1Of(step.key);
    const last = this.#lastOf.get(name);
    if (last !== undefined && !last.isBegun && last.steps.length > 0 && this.#options.joins(last, step)) {
      last.take(step, place);
      return;
    }
    const task = new Task<Place>([name]);
    task.take(step, place);
    this.#enter(task);
  }

  /** A task without steps: only whoever begins it knows what it is. */
  addWhole(keys: readonly Uint8Array[], place: Place): void {
    const task = new Task<Place>([...new Set(keys.map(latin1Of))]);
    task.places.push(place);
    this.#enter(task);
  }

  finished(task: Task<Place>): void {
    this.#open -= 1;
    if (task.isRead) this.#readsOpen -= 1;
    for (const name of task.names) if (this.#lastOf.get(name) === task) this.#lastOf.delete(name);
    for (const next of task.next) {
      next.waitsFor -= 1;
      if (next.waitsFor === 0) this.#admit(next);
    }
    this.go();
  }

  /** A loop, as a task may be finished while it is begun: a thousand of them would fill the stack. */
  go(): void {
    if (this.#isGoing) return;
    this.#isGoing = true;
    for (let task = this.#take(); task !== undefined; task = this.#take()) {
      task.isBegun = true;
      this.#open += 1;
      if (task.isRead) this.#readsOpen += 1;
      this.#options.begin(task);
    }
    this.#isGoing = false;
  }

  #enter(task: Task<Place>): void {
    for (const name of task.names) {
      const last = this.#lastOf.get(name);
      this.#lastOf.set(name, task);
      if (last === undefined) continue;
      last.next.push(task);
      task.waitsFor += 1;
    }
    if (task.waitsFor === 0) this.#admit(task);
  }

  #admit(task: Task<Place>): void {
    (task.isRead ? this.#reads : this.#writes).push(task);
  }

  #take(): Task<Place> | undefined {
    if (this.#open >= openMax) return undefined;
    return this.#writes.shift() ?? (this.#readsOpen < this.readsMax ? this.#reads.shift() : undefined);
  }
}

/** However long it is, the first one is taken in the same time: an array's own `shift` moves all others. */
class Queue<Item> {
  #items: (Item | undefined)[] = [];
  #at = 0;

  get length(): number {
    return this.#items.length - this.#at;
  }

  push(item: Item): void {
    this.#items.push(item);
  }

  shift(): Item | undefined {
    const item = this.#items[this.#at];
    if (item === undefined) return undefined;
    this.#items[this.#at] = undefined;
    this.#at += 1;
    if (this.#at * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#at);
      this.#at = 0;
    }
    return item;
  }
}
