import type { ConfChange, Core, Entry } from "#raft/core";
import { invariant, pushed } from "#runtime";
import type { Answers } from "../io/callbacks.ts";
import type { ProposeOutcome, StateMachine } from "../types.ts";
import type { Members } from "./members.ts";
import { type EntryWaiter, type ProposeDone, Waiters } from "./waiters.ts";

export type RefusalReason = Extract<ProposeOutcome, { kind: "refused" }>["reason"];

interface QueuedCommand {
  readonly command: Uint8Array;
  readonly done: ProposeDone;
}

interface QueuedConfChange {
  readonly change: ConfChange;
  readonly done: ProposeDone;
}

const none: readonly QueuedConfChange[] = [];

/** What this replica was asked to commit to its group's log: what waits to be proposed, and who waits for which entry. */
export class Proposals {
  readonly #core: Core;
  readonly #machine: StateMachine;
  readonly #members: Members;
  readonly #answers: Answers;
  readonly #entryBytesMax: number;
  #commands: QueuedCommand[] = [];
  #confChanges: QueuedConfChange[] = [];
  readonly #waiters: Waiters = new Waiters();

  constructor(parts: {
    readonly core: Core;
    readonly machine: StateMachine;
    readonly members: Members;
    readonly answers: Answers;
    /** Commands of one turn beyond this start another entry. */
    readonly entryBytesMax: number;
  }) {
    this.#core = parts.core;
    this.#machine = parts.machine;
    this.#members = parts.members;
    this.#answers = parts.answers;
    this.#entryBytesMax = parts.entryBytesMax;
  }

  /** Does anybody wait? */
  get any(): boolean {
    return this.#commands.length > 0 || this.#confChanges.length > 0 || this.#waiters.size > 0;
  }

  add(command: Uint8Array, done: ProposeDone): void {
    this.#commands = pushed(this.#commands, { command, done });
  }

  addConfChange(change: ConfChange, done: ProposeDone): void {
    this.#confChanges.push({ change, done });
  }

  /** Once a turn: the commands that waited share entries up to their size limit. */
  proposeCommands(): void {
    if (this.#commands.length === 0) return;
    const commands = this.#commands;
    this.#commands = [];
    const core = this.#core;
    if (core.role !== "leader") {
      const done = commands.map((queued) => queued.done);
      this.refuse(done, core.leader === 0 ? "no_leader" : "not_leader");
      return;
    }
    for (let from = 0; from < commands.length; ) {
      const taken = takeUpTo(commands, from, this.#entryBytesMax);
      from += taken.length;
      const done = taken.map((queued) => queued.done);
      const data = this.#machine.encodeEntry(taken.map((queued) => queued.command));
      const result = core.step({ kind: "propose", data: [data] });
      if (result !== "ok") this.refuse(done, result === "ignored" ? "no_leader" : result);
      else this.#waiters.add({ index: core.lastIndex, term: core.term, done });
    }
  }

  /** For who judges them (R10) before they are proposed. */
  takeConfChanges(): readonly QueuedConfChange[] {
    if (this.#confChanges.length === 0) return none;
    const changes = this.#confChanges;
    this.#confChanges = [];
    return changes;
  }

  proposeConfChange({ change, done }: QueuedConfChange): void {
    const core = this.#core;
    const result = core.step({ kind: "proposeConfChange", change });
    if (result !== "ok") this.refuse([done], result === "ignored" ? "no_leader" : result);
    else this.#waiters.add({ index: core.lastIndex, term: core.term, done: [done] });
  }

  refuse(done: readonly ProposeDone[], reason: RefusalReason): void {
    const { leaderNode } = this.#members;
    const outcome: ProposeOutcome = {
      kind: "refused",
      reason,
      ...(leaderNode === undefined ? {} : { leaderNode }),
    };
    for (const tell of done) this.#answers.add(() => tell(outcome));
  }

  /**
   * An entry was applied here: that decides what became of who waits at its index, or for an older term.
   * @param results - one a command of the entry
   * @param answers - who keeps the answers until they may be given
   */
  applied(entry: Entry, results: readonly unknown[], answers: Pick<Answers, "add">): void {
    if (this.#waiters.size === 0) return;
    const { index, term } = entry;
    const { applied, dropped } = this.#waiters.settle(index, term);
    this.#tellAll(dropped, { kind: "dropped" });
    if (applied === undefined) return;
    const { done } = applied;
    invariant(done.length === results.length, `entry ${index}: its results are not one a command`);
    for (const [i, tell] of done.entries()) {
      answers.add(() => tell({ kind: "applied", result: results[i], index }));
    }
  }

  /** A snapshot stands for all entries up to `index`. */
  jumped(index: number, term: number): void {
    const { unknown, dropped } = this.#waiters.jump(index, term);
    this.#tellAll(unknown, { kind: "unknown" });
    this.#tellAll(dropped, { kind: "dropped" });
  }

  /** The replica closes: what was not appended is refused, of what was it can no longer tell. */
  abandon(reason: "no_replica" | "stopped"): void {
    const refused = { kind: "refused", reason } as const;
    for (const { done } of [...this.#commands, ...this.#confChanges]) this.#answers.add(() => done(refused));
    this.#commands = [];
    this.#confChanges = [];
    this.#tellAll(this.#waiters.takeAll(), { kind: "unknown" });
  }

  #tellAll(waiters: readonly EntryWaiter[], outcome: ProposeOutcome): void {
    for (const { done } of waiters) for (const tell of done) this.#answers.add(() => tell(outcome));
  }
}

/** Commands from position `from` on that fit one entry, at least one. */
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
