/**
 * Rejects a write that the callback of a transaction or update makes through any client. Such a write would
 * stay after a failure, and be applied again by each run (R67). This needs `AsyncLocalStorage`, which tells
 * the callback's calls from concurrent ones. A bundle for browsers has `outside-writes-browser.ts` in its
 * place.
 * @module
 */

import { callback } from "../arguments/arguments.ts";
import { ignore } from "../arguments/check.ts";
import { badParameter } from "../base/errors.ts";
import type { Caller } from "../requests/caller.ts";
import { type Frame, type Run, type RunContext, runContext } from "./run-context.ts";

let storage = runContext;

/** Only `node.ts` calls this, while it loads, so that both module forms see the same runs (ADR 133). */
export function setRunContext(context: RunContext): void {
  storage = context;
}

/**
 * Runs `work`, whose writes through a client are permitted although the function of a transaction or update
 * is running. They apply at once, stay if that function fails, and are repeated by each of its runs. They
 * must not change a key that the function has read, or every run conflicts.
 */
export function outsideTransaction<R>(work: () => R): R {
  callback(work, "outsideTransaction: work", ignore);
  const frames = storage?.getStore();
  if (storage === undefined || frames === undefined) return work();
  return storage.run(
    frames.map(({ run }) => ({ run, mayWrite: true })),
    work,
  );
}

/** Watches one run of a callback for writes through a client. */
export class OutsideWrites {
  /** The callback was started by another that is still running. */
  readonly isNested: boolean;
  readonly #run: Run;

  constructor(caller: Caller) {
    this.#run = { caller, isRunning: false, hasWritten: false };
    this.isNested = OutsideWrites.isInCallback(caller);
  }

  /** The callback has written through the client, in `outsideTransaction`. */
  get hasWritten(): boolean {
    return this.#run.hasWritten;
  }

  /** Whether the current code is part of a callback that this client is running. */
  static isInCallback(caller: Caller): boolean {
    return OutsideWrites.#framesOf(caller).length > 0;
  }

  /** Whether the current code must not write through any client. */
  static areForbidden(): boolean {
    return OutsideWrites.#currentFrames().some(({ mayWrite }) => !mayWrite);
  }

  /**
   * Called before a write is sent.
   * @param areForbidden - the result of `areForbidden` at the start of the call
   * @throws KvorumError `bad_parameter`
   */
  static check(caller: Caller, areForbidden: boolean = OutsideWrites.areForbidden()): void {
    if (areForbidden)
      throw badParameter(
        "a write through a client, inside the function of a transaction or update, would stay after a " +
          "failure and be repeated by each run. Use kv.transaction, and write through its tx, or through " +
          "in(tx) of a queue or collection. If the repetition is intended, call outsideTransaction(() => write)",
      );
    for (const { run } of OutsideWrites.#framesOf(caller)) run.hasWritten = true;
  }

  static #framesOf(caller: Caller): readonly Frame[] {
    return OutsideWrites.#currentFrames().filter(({ run }) => run.caller === caller);
  }

  /** Timers and sockets that a callback has created keep its context after it has returned. */
  static #currentFrames(): readonly Frame[] {
    return storage?.getStore()?.filter(({ run }) => run.isRunning) ?? [];
  }

  /** @param work - starts the callback, and settles when it has returned or was given up */
  async during<R>(work: () => Promise<R>): Promise<R> {
    if (storage === undefined) return work();
    const run = this.#run;
    run.isRunning = true;
    try {
      return await storage.run([...OutsideWrites.#currentFrames(), { run, mayWrite: false }], work);
    } finally {
      run.isRunning = false;
    }
  }
}

/** Makes methods that write in several steps, and return a promise, check before their first step. */
export function guardWrites<T extends object>(
  target: T,
  callerOf: (self: T) => Caller,
  names: readonly (keyof T)[],
): void {
  for (const name of names) {
    const write = target[name] as (...args: unknown[]) => Promise<unknown>;
    function guarded(this: T, ...args: unknown[]): Promise<unknown> {
      try {
        OutsideWrites.check(callerOf(this));
      } catch (error) {
        return Promise.reject(error);
      }
      return write.apply(this, args);
    }
    Object.assign(target, { [name]: guarded });
  }
}
