import { latin1Of, type TxnOp } from "#proto";
import type { HttpLimits } from "../../server/service.ts";

/** The maximum number of tasks in flight. */
const openMax = 1_000;

/** The unit of scheduling: consecutive operations on one key. */
export class Task<Slot> {
  readonly name: string;
  readonly ops: TxnOp[] = [];
  /** For each operation, the caller's slot for its outcome. */
  readonly slots: Slot[] = [];
  isStarted = false;
  /** The next task on the same key. */
  next: Task<Slot> | undefined;

  constructor(name: string) {
    this.name = name;
  }

  get isRead(): boolean {
    return this.ops.every(({ kind }) => kind === "get");
  }

  take(op: TxnOp, slot: Slot): void {
    this.ops.push(op);
    this.slots.push(slot);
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
  readonly #options: KeySchedulerOptions<Slot>;
  /** The last task of each key that has unfinished tasks. */
  readonly #lastOf = new Map<string, Task<Slot>>();
  readonly #reads = new Queue<Task<Slot>>();
  readonly #writes = new Queue<Task<Slot>>();
  #open = 0;
  #readsOpen = 0;
  #isDispatching = false;

  constructor(options: KeySchedulerOptions<Slot>) {
    this.#options = options;
  }

  /** Queues an operation. Nothing starts before the next call of `startReady`. */
  add(op: TxnOp, slot: Slot): void {
    const name = latin1Of(op.key);
    const last = this.#lastOf.get(name);
    if (last !== undefined && !last.isStarted && this.#options.joins(last, op)) {
      last.take(op, slot);
      return;
    }
    const task = new Task<Slot>(name);
    task.take(op, slot);
    this.#lastOf.set(name, task);
    if (last === undefined) this.#admit(task);
    else last.next = task;
  }

  finished(task: Task<Slot>): void {
    this.#open -= 1;
    if (task.isRead) this.#readsOpen -= 1;
    if (task.next === undefined) this.#lastOf.delete(task.name);
    else this.#admit(task.next);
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

  #admit(task: Task<Slot>): void {
    (task.isRead ? this.#reads : this.#writes).push(task);
  }

  #take(): Task<Slot> | undefined {
    if (this.#open >= openMax) return undefined;
    return (
      this.#writes.shift() ?? (this.#readsOpen < this.#options.readsMax ? this.#reads.shift() : undefined)
    );
  }
}

/** A FIFO queue with amortised constant-time `shift`. An array's `shift` moves all remaining items. */
class Queue<Item> {
  #items: (Item | undefined)[] = [];
  #at = 0;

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
