import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { ReaderSetup } from "./reader-program.ts";
import type { IngestSetup } from "./rocks-ingest-program.ts";
import { threadScript } from "./thread-script.ts";

/** A thread keeps no object between requests, so a larger heap would only hold garbage. */
const resourceLimits = { maxYoungGenerationSizeMb: 2 };

/**
 * A worker thread that shares the database of the main thread, and responds to each request in order. It
 * keeps the process alive only while busy.
 */
export class RocksThread<Request, Response> {
  readonly #worker: Worker;
  /** The callbacks of the requests in flight, oldest first. */
  readonly #pending: ((response: Response) => void)[] = [];

  /** @param failure - the error that stops the node if the thread fails, as its requests never end (R8) */
  constructor(setup: ReaderSetup | IngestSetup, failure: (cause: Error) => Error) {
    this.#worker = new Worker(threadScript, {
      eval: true,
      workerData: setup,
      execArgv: [],
      env: {},
      resourceLimits,
    });
    this.#worker.on("message", (response: Response) => {
      this.#pending.shift()?.(response);
      if (this.isIdle) this.#worker.unref();
    });
    this.#worker.on("error", (cause: Error) => {
      throw failure(cause);
    });
  }

  get isIdle(): boolean {
    return this.#pending.length === 0;
  }

  send(request: Request, done: (response: Response) => void): void {
    if (this.#pending.push(done) === 1) this.#worker.ref();
    this.#worker.postMessage(request);
  }

  /** Resolves after the thread has ended on `request`. No callback runs any more. */
  async stop(request: Request): Promise<void> {
    this.#worker.removeAllListeners("message");
    this.send(request, () => {});
    await once(this.#worker, "exit");
  }
}
