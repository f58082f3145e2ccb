/**
 * The runs of transaction callbacks that the current code is part of. Both module forms of a package read
 * these objects (ADR 133), so they have no private members.
 * @module
 */
import { type AsyncStorage, asyncStorage } from "../requests/transport/platform.ts";

/** One run of the callback of a transaction or update. */
export interface Run {
  /** Identifies the client that runs the callback. */
  readonly caller: object;
  isRunning: boolean;
  hasWritten: boolean;
}

export interface Frame {
  readonly run: Run;
  /** The code is inside a call of `outsideTransaction` that this run has made. */
  readonly mayWrite: boolean;
}

/** Undefined if the runtime has no `AsyncLocalStorage`. */
export type RunContext = AsyncStorage<readonly Frame[]> | undefined;

export const runContext: RunContext = asyncStorage();
