import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { Logger } from "#runtime";
import { abortedBy, type Batch, type Evaluation, type ScriptRunner } from "./batch.ts";

/** The engine's own memory is outside this heap. */
const resourceLimits = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 256 };

interface Request {
  readonly batchOf: () => Batch;
  readonly done: (evaluation: Evaluation) => void;
}

/**
 * Evaluates scripts in a thread, so that a slow one delays no heartbeat (R128). The first script starts it.
 */
export class ScriptThread implements ScriptRunner {
  readonly #folder: string;
  readonly #logger: Logger;
  /** The waiting requests of each owner. The first owner is next. */
  readonly #waiting = new Map<string, Request[]>();
  #running: Request | undefined;
  #worker: Worker | undefined;
  #isClosed = false;

  /** @param folder - where the build has put the thread's code and the engine */
  constructor(folder: string, logger: Logger) {
    this.#folder = folder;
    this.#logger = logger;
  }

  evaluate(owner: string, batchOf: Request["batchOf"], done: Request["done"]): void {
    const requests = this.#waiting.get(owner) ?? [];
    requests.push({ batchOf, done });
    this.#waiting.set(owner, requests);
    this.#startNext();
  }

  /** No callback runs any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#worker?.terminate();
  }

  #startNext(): void {
    const [next] = this.#waiting;
    if (next === undefined || this.#running !== undefined || this.#isClosed) return;
    const [owner, requests] = next;
    this.#running = requests.shift();
    this.#waiting.delete(owner);
    if (requests.length > 0) this.#waiting.set(owner, requests);
    this.#worker ??= this.#startWorker();
    this.#worker.postMessage(this.#running?.batchOf());
  }

  #finish(evaluation: Evaluation): void {
    const request = this.#running;
    this.#running = undefined;
    if (this.#isClosed) return;
    this.#startNext();
    request?.done(evaluation);
  }

  #startWorker(): Worker {
    // The number in the name changes with `Batch` and `Evaluation` (ADR 117).
    const worker = new Worker(join(this.#folder, "thread-2.cjs"), {
      workerData: this.#folder,
      execArgv: [],
      env: {},
      resourceLimits,
    });
    worker.on("message", (evaluation: Evaluation) => {
      // The last message of a failed thread can follow its error, which has already ended that request.
      if (worker === this.#worker) this.#finish(evaluation);
    });
    worker.on("error", (err) => {
      this.#logger.error({ err }, "the thread of scripts has failed; the next script starts another");
      this.#worker = undefined;
      this.#finish({
        results: [abortedBy("the thread of scripts has failed: see the server's log")],
        commits: [],
      });
    });
    return worker;
  }
}
