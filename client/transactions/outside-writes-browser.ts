/**
 * Replaces `outside-writes.ts` in a bundle for browsers, which have no `AsyncLocalStorage`. A callback's
 * write through the client looks like any concurrent one there, and is not rejected.
 * @module
 */
import type * as detection from "./outside-writes.ts";

export function outsideTransaction<R>(work: () => R): R {
  return work();
}

export class OutsideWrites implements Omit<detection.OutsideWrites, never> {
  readonly isNested = false;
  readonly hasWritten = false;

  static isInCallback(): boolean {
    return false;
  }

  static areForbidden(): boolean {
    return false;
  }

  static check(): void {}

  during<R>(work: () => Promise<R>): Promise<R> {
    return work();
  }
}

export function guardWrites(): void {}
