import type { Rows } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import type { ReaderRequest, ReaderResponse, ReaderSetup } from "./reader-program.ts";
import { RocksThread } from "./rocks-thread.ts";

/** The fields are views of one response, so a caller that keeps one for long must copy it. */
type Done = (results: readonly Rows[] | StorageError, tookMs: number) => void;

/** A worker thread that reads the database of the main thread. */
export class ReaderThread {
  readonly #thread: RocksThread<ReaderRequest, ReaderResponse>;
  readonly #onError: (error: Error) => void;

  constructor(setup: ReaderSetup, onError: (error: Error) => void) {
    this.#onError = onError;
    this.#thread = new RocksThread(
      setup,
      (cause) => new StorageError("read_failed", `a reader thread failed: ${cause.message}`, cause),
    );
  }

  get isIdle(): boolean {
    return this.#thread.isIdle;
  }

  send(request: ReaderRequest, done: Done): void {
    this.#thread.send(request, (response) => this.#onResponse(response, done));
  }

  /** Resolves after the thread has released the database. No callback runs any more. */
  stop(): Promise<void> {
    return this.#thread.stop({ kind: "stop" });
  }

  #onResponse(response: ReaderResponse, done: Done): void {
    if (typeof response === "string") {
      const error = new StorageError("read_failed", `rows could not be read: ${response}`);
      this.#onError(error);
      return done(error, 0);
    }
    const bytes = Buffer.from(response);
    done(resultsOf(bytes), bytes.readFloatLE(0));
  }
}

function resultsOf(response: Buffer): Rows[] {
  const results: Rows[] = [];
  let rows: Uint8Array[] = [];
  for (let at = 4; at < response.length;) {
    const length = response.readInt32LE(at);
    at += 4;
    if (length >= 0) {
      rows.push(response.subarray(at, at + length));
      at += length;
    } else {
      results.push({ rows, finished: length === -1 });
      rows = [];
    }
  }
  return results;
}
