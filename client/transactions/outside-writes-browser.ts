/**
 * Replaces `outside-writes.ts` in a bundle for browsers, which have no `AsyncLocalStorage`. A write outside a
 * callback is then an ordinary conflict.
 * @module
 */
import type * as detection from "./outside-writes.ts";

export { Caller as ObservedCaller } from "../requests/caller.ts";

export class OutsideWrites implements Omit<detection.OutsideWrites, never> {
  readonly isNested = false;
  readonly hasWritten = false;
  readonly overwritten: undefined;

  static isInCallback(): boolean {
    return false;
  }

  static keysReadBy(): readonly never[] {
    return [];
  }

  during<R>(work: () => Promise<R>): Promise<R> {
    return work();
  }

  checkRepeatable(): void {}
}
