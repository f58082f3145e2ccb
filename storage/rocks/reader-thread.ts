import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Rows } from "../engine.ts";
import { StorageError } from "../errors.ts";
import { type ReaderRequest, type ReaderResponse, type ReaderSetup, serveReads } from "./reader-program.ts";

/** The thread keeps no object between requests, so a larger heap would only hold garbage. */
const resourceLimits = { maxYoungGenerationSizeMb: 2 };

const program = `
  const { parentPort, workerData } = require("node:worker_threads");
  (${serveReads})(parentPort, require(workerData.library), workerData);`;

export interface RequestCost {
  readonly tookMs: number;
  /** The calls into the library that have probably waited for the disk. */
  readonly waits: number;
  readonly bytes: number;
}

/** The fields are views of one response, so a caller that keeps one for long must copy it. */
type Done = (results: readonly Rows[] | StorageError, cost: RequestCost) => void;

/** A worker thread that reads the database of the main thread. It keeps the process alive only while busy. */
export class ReaderThread {
  readonly #worker: Worker;
  /** The callbacks of the requests in flight, oldest first. */
  readonly #pending: Done[] = [];

  constructor(setup: ReaderSetup) {
    this.#worker = new Worker(program, {
      eval: true,
      workerData: setup,
      execArgv: [],
      env: {},
      resourceLimits,
    });
    this.#worker.on("message", (response: ReaderResponse) => {
      this.#onResponse(response);
      if (this.isIdle) this.#worker.unref();
    });
    // Its reads would never end, so this stops the node (R8).
    this.#worker.on("error", (cause) => {
      throw new StorageError("read_failed", `a reader thread failed: ${cause.message}`, cause);
    });
  }

  get isIdle(): boolean {
    return this.#pending.length === 0;
  }

  send(request: ReaderRequest, done: Done): void {
    if (this.#pending.push(done) === 1) this.#worker.ref();
    this.#worker.postMessage(request);
  }

  /** Resolves after the thread has released the database. No callback runs any more. */
  async stop(): Promise<void> {
    this.#worker.removeAllListeners("message");
    this.send({ kind: "stop" }, () => {});
    await once(this.#worker, "exit");
  }

  #onResponse(response: ReaderResponse): void {
    const done = this.#pending.shift() as Done;
    if (typeof response === "string")
      return done(new StorageError("read_failed", `rows could not be read: ${response}`), {
        tookMs: 0,
        waits: 0,
        bytes: 0,
      });
    const bytes = Buffer.from(response);
    done(resultsOf(bytes), {
      tookMs: bytes.readFloatLE(0),
      waits: bytes.readInt32LE(4),
      bytes: bytes.length,
    });
  }
}

function resultsOf(response: Buffer): Rows[] {
  const results: Rows[] = [];
  let rows: Uint8Array[] = [];
  for (let at = 8; at < response.length; ) {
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
