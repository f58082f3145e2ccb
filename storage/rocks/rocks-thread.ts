import { once } from "node:events";
import { type MessagePort, Worker } from "node:worker_threads";
import { joinDatabase, type SharedDatabase, type Sharing } from "./shared-database.ts";

/** A thread keeps no object between requests, so a larger heap would only hold garbage. */
const resourceLimits = { maxYoungGenerationSizeMb: 2 };

/**
 * A worker thread that shares the database of the main thread, and responds to each request in order. It
 * keeps the process alive only while busy.
 */
export class RocksThread<Setup extends Sharing, Request, Response> {
  readonly #worker: Worker;
  /** The callbacks of the requests in flight, oldest first. */
  readonly #pending: ((response: Response) => void)[] = [];

  /**
   * @param serve - runs in the thread from its source text, so it must use nothing of its module but types
   * @param failure - the error that stops the node if the thread fails, as its requests would never end (R8)
   */
  constructor(
    serve: (port: MessagePort, database: SharedDatabase, setup: Setup) => void,
    setup: Setup,
    failure: (cause: Error) => Error,
  ) {
    const program = `
      const { parentPort, workerData } = require("node:worker_threads");
      const database = (${joinDatabase})(workerData, require("node:fs").realpathSync);
      (${serve})(parentPort, database, workerData);`;
    this.#worker = new Worker(program, {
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
    this.#worker.on("error", (cause) => {
      throw failure(cause);
    });
  }

  get isIdle(): boolean {
    return this.#pending.length === 0;
  }

  /** @param moved - buffers of the request that pass to the thread without a copy */
  send(request: Request, done: (response: Response) => void, moved?: ArrayBuffer[]): void {
    if (this.#pending.push(done) === 1) this.#worker.ref();
    this.#worker.postMessage(request, moved);
  }

  /** Resolves after the thread has ended on `request`. No callback runs any more. */
  async stop(request: Request): Promise<void> {
    this.#worker.removeAllListeners("message");
    this.send(request, () => {});
    await once(this.#worker, "exit");
  }
}
