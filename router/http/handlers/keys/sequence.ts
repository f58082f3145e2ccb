import { latin1Of, type TxnOp } from "#proto";
import type { HttpLimits } from "../../server/service.ts";

/** The maximum number of tasks in flight. */
const openMax = 1_000;

/** The unit of scheduling: consecutive operations on one key, or a job with exclusive use of its keys. */
export class Task<Slot> {
  readonly names: readonly string[];
  readonly ops: TxnOp[] = [];
  /** For each operation, the caller's slot for its outcome. */
  readonly slots: Slot[] = [];
  /** How many operations are gets. */
  reads = 0;
  isStarted = false;
  /** The number of unfinished earlier tasks on the same keys. */
  waitsFor = 0;
  readonly next: Task<Slot>[] = [];

  constructor(names: readonly string[]) {
    this.names = names;
  }

  get isRead(): boolean {
    return this.reads > 0 && this.reads === this.ops.length;
  }

  take(op: TxnOp, slot: Slot): void {
    this.ops.push(op);
    this.slots.push(slot);
    if (op.kind === "get") this.reads += 1;
  }
}

/** The number of concurrent reads whose values fit the in-flight limit even if each has the maximum size. */
export function readsMaxOf({ maxValueBytes, maxInflightBytes }: HttpLimits): number {
  return Math.max(2, Math.floor(maxInflightBytes / maxValueBytes));
}

export interface KeySchedulerOptions<Slot> {
  /** Limits concurrent reads, because the sizes of their values are not known in advance (R41). */
  readonly readsMax: number;
  /** Whether `op` may be added to `task`, which is the last task on its key and has not started. */
  joins(task: Task<Slot>, op: TxnOp): boolean;
  /** Starts a task. The callee must call `finished` for it, and may do so synchronously. */
  begin(task: Task<Slot>): void;
}

/** Schedules operations: concurrently across keys, and in order on each key. */
export class KeyScheduler<Slot> {
  readsMax: number;
  readonly #options: KeySchedulerOptions<Slot>;
  /** The last task of each key that has unfinished tasks. */
  readonly #lastOf = new Map<string, Task<Slot>>();
  readonly #reads = new Queue<Task<Slot>>();
  readonly #writes = new Queue<Task<Slot>>();
  #open = 0;
  #readsOpen = 0;
  #isDispatching = false;

  constructor(options: KeySchedulerOptions<Slot>) {
    this.readsMax = options.readsMax;
    this.#options = options;
  }

  /** Reads that are in flight or could begin. */
  get pendingReads(): number {
    return this.#readsOpen + this.#reads.length;
  }

  /** Queues an operation. Nothing starts before the next call of `startReady`. */
  add(op: TxnOp, slot: Slot): void {
    const name = latin1Of(op.key);
    const last = this.#lastOf.get(name);
    if (last !== undefined && !last.isStarted && last.ops.length > 0 && this.#options.joins(last, op)) {
      last.take(op, slot);
      return;
    }
    const task = new Task<Slot>([name]);
    task.take(op, slot);
    this.#enter(task);
  }

  /** Queues a task without operations, which holds its keys exclusively. Its slot identifies it. */
  addExclusive(keys: readonly Uint8Array[], slot: Slot): void {
    const task = new Task<Slot>([...new Set(keys.map(latin1Of))]);
    task.slots.push(slot);
    this.#enter(task);
  }

  /** The slot of the last task on exactly these keys, if that is exclusive and has not started. */
  lastWaiting(keys: readonly Uint8Array[]): Slot | undefined {
    const names = [...new Set(keys.map(latin1Of))];
    const last = names[0] === undefined ? undefined : this.#lastOf.get(names[0]);
    if (last === undefined || last.isStarted || last.ops.length > 0) return undefined;
    const isSame =
      last.names.length === names.length && names.every((name) => this.#lastOf.get(name) === last);
    return isSame ? last.slots[0] : undefined;
  }

  finished(task: Task<Slot>): void {
    this.#open -= 1;
    if (task.isRead) this.#readsOpen -= 1;
    for (const name of task.names) if (this.#lastOf.get(name) === task) this.#lastOf.delete(name);
    for (const next of task.next) {
      next.waitsFor -= 1;
      if (next.waitsFor === 0) this.#admit(next);
    }
    this.startReady();
  }

  /**
   * Starts all runnable tasks. A task may finish synchronously, so this loops instead of recursing, which
   * could overflow the stack.
   */
  startReady(): void {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    for (let task = this.#take(); task !== undefined; task = this.#take()) {
      task.isStarted = true;
      this.#open += 1;
      if (task.isRead) this.#readsOpen += 1;
      this.#options.begin(task);
    }
    this.#isDispatching = false;
  }

  #enter(task: Task<Slot>): void {
    for (const name of task.names) {
      const last = this.#lastOf.get(name);
      this.#lastOf.set(name, task);
      if (last === undefined) continue;
      last.next.push(task);
      task.waitsFor += 1;
    }
    if (task.waitsFor === 0) this.#admit(task);
  }

  #admit(task: Task<Slot>): void {
    (task.isRead ? this.#reads : this.#writes).push(task);
  }

  #take(): Task<Slot> | undefined {
    if (this.#open >= openMax) return undefined;
    return this.#writes.shift() ?? (this.#readsOpen < this.readsMax ? this.#reads.shift() : undefined);
  }
}

/** A FIFO queue with amortised constant-time `shift`. An array's `shift` moves all remaining items. */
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
