import { latin1Of, type TxnCompare, txnOpsMax } from "#proto";
import type { Arguments, KeyWork, OpResult } from "./command.ts";
import { ok, type Reply, ReplyError } from "./reply.ts";
import { bytesOfText, type Step } from "./scripts/batch.ts";

/** Memory limit of one transaction. */
const bytesMax = 4 * 1024 * 1024;

interface Watched {
  /** The condition that the key is unchanged; undefined until the shard has responded to `WATCH`. */
  condition: TxnCompare | undefined;
}

/** A command that waits for `EXEC`. */
export type QueuedCommand = { readonly work: KeyWork; readonly args: Arguments } | Step;

/** The keys that a client has watched and the commands that it has queued since `MULTI`. */
export class Transaction {
  /** Between `MULTI` and `EXEC`. */
  isOpen = false;
  readonly commands: QueuedCommand[] = [];
  /** The queued commands, without the scripts. */
  readonly works: KeyWork[] = [];
  /** The watched keys, by key (latin1). */
  readonly #watched = new Map<string, Watched>();
  #ops = 0;
  #bytes = 0;
  /** A command was rejected instead of queued. */
  #isAborted = false;
  /** A `WATCH` was rejected before its keys were read. */
  #hasMissedWatch = false;

  get bytes(): number {
    return this.#bytes;
  }

  get hasScripts(): boolean {
    return this.commands.length > this.works.length;
  }

  /** The watched keys and the keys of all queued commands. */
  get keys(): readonly Uint8Array[] {
    const watched = [...this.#watched.keys()].map(bytesOfText);
    return [...watched, ...this.works.flatMap(({ ops }) => ops.map(({ key }) => key))];
  }

  /** @throws ReplyError */
  queue(command: QueuedCommand, bytes: number): void {
    this.#reserve("work" in command ? command.work.ops.length : 1, bytes);
    this.commands.push(command);
    if ("work" in command) this.works.push(command.work);
  }

  /** @throws ReplyError */
  #reserve(ops: number, bytes: number): void {
    if (this.#ops + ops > txnOpsMax || this.#bytes + bytes > bytesMax)
      throw new ReplyError(
        `ERR a transaction is limited to ${txnOpsMax} keys, including watched keys, and ${bytesMax} bytes: divide it, or pipeline the commands without MULTI`,
      );
    this.#ops += ops;
    this.#bytes += bytes;
  }

  break(): void {
    this.#isAborted = true;
  }

  /** @throws ReplyError */
  check(): void {
    if (this.#isAborted) throw new ReplyError("EXECABORT Transaction discarded because of previous errors.");
  }

  /**
   * Adds keys to watch. A key that is already watched keeps its earlier condition.
   * @returns a function that builds the reply from the outcome of a `mark` of each key
   * @throws ReplyError
   */
  watch(keys: readonly Uint8Array[]): (outcomes: readonly OpResult[]) => Reply {
    const names = keys.map(latin1Of);
    // Capture the entries: after a pipelined UNWATCH and WATCH, the same names refer to different entries.
    const entries = new Map<string, Watched>();
    for (const name of names) if (!this.#watched.has(name)) entries.set(name, { condition: undefined });
    this.#reserve(entries.size, bytesOf([...entries.keys()]));
    for (const [name, entry] of entries) this.#watched.set(name, entry);
    return (outcomes) => {
      for (const [i, outcome] of outcomes.entries()) {
        const name = names[i] ?? "";
        const entry = entries.get(name);
        if (entry !== undefined && outcome.kind === "touched")
          entry.condition ??= { kind: "unmodified", key: bytesOfText(name), revision: outcome.revision };
      }
      return ok;
    };
  }

  /**
   * Clients do not expect `WATCH` to fail, and may have pipelined the rest. `EXEC` then reports a conflict.
   */
  missWatch(): void {
    this.#hasMissedWatch = true;
  }

  unwatch(): void {
    this.#hasMissedWatch = false;
    this.#ops -= this.#watched.size;
    this.#bytes -= bytesOf([...this.#watched.keys()]);
    this.#watched.clear();
  }

  get isWatching(): boolean {
    return this.#watched.size > 0;
  }

  /** @returns undefined if a watched key could not be read, so that it is unknown whether it has changed */
  get conditions(): readonly TxnCompare[] | undefined {
    if (this.#hasMissedWatch) return undefined;
    const conditions: TxnCompare[] = [];
    for (const { condition } of this.#watched.values()) {
      if (condition === undefined) return undefined;
      conditions.push(condition);
    }
    return conditions;
  }
}

function bytesOf(names: readonly string[]): number {
  return names.reduce((sum, { length }) => sum + length, 0);
}
