import type { ConfChange, Core, Entry } from "#raft/core";
import { invariant, pushed } from "#runtime";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { ProposeOutcome, StateMachine } from "../types.ts";
import type { Members } from "./members.ts";
import { type EntryWaiter, type ProposeDone, Waiters } from "./waiters.ts";

export type RejectionReason = Extract<ProposeOutcome, { kind: "refused" }>["reason"];

interface QueuedCommand {
  readonly command: Uint8Array;
  readonly done: ProposeDone;
}

interface QueuedConfChange {
  readonly change: ConfChange;
  readonly done: ProposeDone;
}

const none: readonly QueuedConfChange[] = [];

/** One replica's pending proposals: those queued for the next turn, and those appended but not applied. */
export class Proposals {
  readonly #core: Core;
  readonly #machine: StateMachine;
  readonly #members: Members;
  readonly #callbacks: CallbackQueue;
  readonly #entryBytesMax: number;
  #commands: QueuedCommand[] = [];
  #confChanges: QueuedConfChange[] = [];
  readonly #waiters: Waiters = new Waiters();

  constructor(parts: {
    readonly core: Core;
    readonly machine: StateMachine;
    readonly members: Members;
    readonly callbacks: CallbackQueue;
    /** The commands of one turn are split into entries of at most this size. */
    readonly entryBytesMax: number;
  }) {
    this.#core = parts.core;
    this.#machine = parts.machine;
    this.#members = parts.members;
    this.#callbacks = parts.callbacks;
    this.#entryBytesMax = parts.entryBytesMax;
  }

  get pending(): boolean {
    return this.#commands.length > 0 || this.#confChanges.length > 0 || this.#waiters.size > 0;
  }

  add(command: Uint8Array, done: ProposeDone): void {
    this.#commands = pushed(this.#commands, { command, done });
  }

  addConfChange(change: ConfChange, done: ProposeDone): void {
    this.#confChanges.push({ change, done });
  }

  /** Once per turn, batches the queued commands into entries, up to the size limit, and proposes them. */
  proposeCommands(): void {
    if (this.#commands.length === 0) return;
    const commands = this.#commands;
    this.#commands = [];
    const core = this.#core;
    if (core.role !== "leader") {
      const done = commands.map((queued) => queued.done);
      this.reject(done, core.leader === 0 ? "no_leader" : "not_leader");
      return;
    }
    for (let from = 0; from < commands.length;) {
      const taken = takeUpTo(commands, from, this.#entryBytesMax);
      from += taken.length;
      const done = taken.map((queued) => queued.done);
      const data = this.#machine.encodeEntry(taken.map((queued) => queued.command));
      const result = core.step({ kind: "propose", data: [data] });
      if (result !== "ok") this.reject(done, result === "ignored" ? "no_leader" : result);
      else this.#waiters.add({ index: core.lastIndex, term: core.term, done });
    }
  }

  /** Removes the queued configuration changes, for the caller to validate before proposing (R10). */
  takeConfChanges(): readonly QueuedConfChange[] {
    if (this.#confChanges.length === 0) return none;
    const changes = this.#confChanges;
    this.#confChanges = [];
    return changes;
  }

  proposeConfChange({ change, done }: QueuedConfChange): void {
    const core = this.#core;
    const result = core.step({ kind: "proposeConfChange", change });
    if (result !== "ok") this.reject([done], result === "ignored" ? "no_leader" : result);
    else this.#waiters.add({ index: core.lastIndex, term: core.term, done: [done] });
  }

  reject(done: readonly ProposeDone[], reason: RejectionReason): void {
    const { leaderNode } = this.#members;
    const outcome: ProposeOutcome = { kind: "refused", reason, leaderNode };
    for (const callback of done) this.#callbacks.add(() => callback(outcome));
  }

  /**
   * Resolves the proposals that an applied entry decides: those at its index, and those of an older term.
   * @param results - one result per command of the entry
   * @param callbacks - queues the callbacks until they may run
   */
  applied(entry: Entry, results: readonly unknown[], callbacks: Pick<CallbackQueue, "add">): void {
    if (this.#waiters.size === 0) return;
    const { index, term } = entry;
    const { applied, dropped } = this.#waiters.settle(index, term);
    this.#resolveAll(dropped, { kind: "dropped" });
    if (applied === undefined) return;
    const { done } = applied;
    invariant(done.length === results.length, `entry ${index}: expected one result per command`);
    for (const [i, callback] of done.entries()) {
      callbacks.add(() => callback({ kind: "applied", result: results[i], index }));
    }
  }

  /** Resolves the proposals that an installed snapshot at `index` covers or rules out. */
  snapshotInstalled(index: number, term: number): void {
    const { unknown, dropped } = this.#waiters.settleBySnapshot(index, term);
    this.#resolveAll(unknown, { kind: "unknown" });
    this.#resolveAll(dropped, { kind: "dropped" });
  }

  /** When the replica closes, queued proposals are rejected; the outcome of appended ones is unknown. */
  abandon(reason: "no_replica" | "stopped"): void {
    const rejected = { kind: "refused", reason } as const;
    for (const { done } of [...this.#commands, ...this.#confChanges])
      this.#callbacks.add(() => done(rejected));
    this.#commands = [];
    this.#confChanges = [];
    this.abandonAppended();
  }

  /** Resolves the appended proposals as `unknown`. They may still commit. */
  abandonAppended(): void {
    if (this.#waiters.size > 0) this.#resolveAll(this.#waiters.takeAll(), { kind: "unknown" });
  }

  #resolveAll(waiters: readonly EntryWaiter[], outcome: ProposeOutcome): void {
    for (const { done } of waiters) for (const callback of done) this.#callbacks.add(() => callback(outcome));
  }
}

/** Returns the commands starting at position `from` that fit in one entry, and always at least one. */
function takeUpTo<T extends { readonly command: Uint8Array }>(
  queue: readonly T[],
  from: number,
  maxBytes: number,
): readonly T[] {
  let bytes = 0;
  let end = from;
  for (; end < queue.length; end++) {
    bytes += queue[end]?.command.length ?? 0;
    if (end > from && bytes > maxBytes) break;
  }
  return from === 0 && end === queue.length ? queue : queue.slice(from, end);
}
