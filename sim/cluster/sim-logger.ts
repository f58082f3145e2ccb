import { KvorumError, ProtocolError } from "#proto";
import type { Logger } from "#runtime";
import { StorageError } from "#storage";
import { unexpectedException, Violation } from "../checker/violation.ts";
import type { Trace } from "../probes/trace.ts";

export interface SimLoggerOptions {
  readonly name: string;
  readonly trace: Trace;
  readonly nowMs: () => number;
  /** Called for an error that no injected fault explains. */
  readonly onBug: (violation: Violation) => void;
}

/** Adds log messages to the timeline, and reports a logged unexpected exception or mismatch as a bug. */
export class SimLogger implements Logger {
  readonly #options: SimLoggerOptions;

  constructor(options: SimLoggerOptions) {
    this.#options = options;
  }

  debug(): void {}

  info(fields: object, message: string): void {
    this.#note(fields, message);
  }

  warn(fields: object, message: string): void {
    this.#note(fields, message);
  }

  error(fields: object, message: string): void {
    this.#note(fields, message);
  }

  child(): Logger {
    return this;
  }

  #note(fields: object, message: string): void {
    const { name, trace, nowMs, onBug } = this.#options;
    const { err, ...rest } = fields as { err?: unknown };
    const why = err instanceof Error ? `: ${err.message}` : "";
    const details = Object.keys(rest).length === 0 ? "" : ` ${JSON.stringify(rest)}`;
    trace.note(nowMs(), `${name} logs: ${message}${why}${details}`);
    if ("comparison" in rest) onBug(new Violation("scrubs find no mismatch (R106)", details));
    if (!(err instanceof Error) || isOperationalError(err)) return;
    onBug(err instanceof Violation ? err : unexpectedException(err, `${name}: ${message}: `));
  }
}

/** Whether injected faults can cause this error in correct code. */
function isOperationalError(error: Error): boolean {
  return error instanceof StorageError || error instanceof ProtocolError || error instanceof KvorumError;
}
