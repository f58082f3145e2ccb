/**
 * Detects a callback that invalidates its own reads by writing through the client. Each of its runs would
 * conflict, and would apply that write again (R67). This needs `AsyncLocalStorage`, which tells the
 * callback's calls from concurrent ones. A bundle for browsers has `outside-writes-browser.ts` in its place.
 * @module
 */

import { KvorumError } from "../base/errors.ts";
import { Caller, type CallOptions, type Reader, type Reply, type Request } from "../requests/caller.ts";
import { type HttpResponse, jsonOf } from "../requests/transport/http.ts";
import { asyncStorage } from "../requests/transport/platform.ts";
import { holds } from "../values/bounds.ts";
import { textOf, toBytes } from "../values/bytes.ts";
import type { Located } from "./commit-slots.ts";
import { type KeyspaceRange, writtenRanges } from "./written-ranges.ts";

/** What a run has read. */
export interface ReadSet {
  readonly keys: readonly Located[];
  readonly ranges: readonly KeyspaceRange[];
}

const advice = {
  update: "return the new value instead",
  transaction: "write through tx, and do not nest transactions",
} as const;

const txnPath = /^\/v1(\/ks\/[^/]+)?\/txn$/;

/** Holds the runs that the current code is part of, outermost first. */
const storage = asyncStorage<readonly OutsideWrites[]>();
/** The number of callbacks that are running in this process. */
let running = 0;

/** The writes that one run of a callback makes through the client that runs it. */
export class OutsideWrites {
  /** The callback was started by another that is still running. */
  readonly isNested: boolean;
  /** The callback has written any key through the client. */
  hasWritten = false;
  readonly #caller: Caller;
  readonly #reads: () => ReadSet;
  readonly #inFlight = new Set<Request>();
  #isRunning = false;
  #overwritten: string | undefined;

  /** @param reads - returns what the run has started to read so far */
  constructor(caller: Caller, reads: () => ReadSet) {
    this.#caller = caller;
    this.#reads = reads;
    this.isNested = OutsideWrites.isInCallback(caller);
  }

  /** Whether the current code is part of a callback that this client is running. */
  static isInCallback(caller: Caller): boolean {
    return OutsideWrites.#runsOf(caller).length > 0;
  }

  /** The keys that those callbacks have read. */
  static keysReadBy(caller: Caller): readonly Located[] {
    return running === 0 ? [] : OutsideWrites.#runsOf(caller).flatMap((run) => run.#reads().keys);
  }

  static #runsOf(caller: Caller): readonly OutsideWrites[] {
    return OutsideWrites.#currentRuns().filter((run) => run.#caller === caller);
  }

  /** Timers and sockets that a callback has created keep its context after it has returned. */
  static #currentRuns(): readonly OutsideWrites[] {
    return storage?.getStore()?.filter((run) => run.#isRunning) ?? [];
  }

  /**
   * Attributes a request to the runs that make it.
   * @param replyOf - returns the response, if it is known
   */
  static observe<T>(
    caller: Caller,
    request: Request,
    sent: Promise<T>,
    replyOf?: (result: T) => Reply,
  ): Promise<T> {
    if (running === 0 || request.method === "GET") return sent;
    // A transaction that is safe to repeat changes nothing that a run can depend on: it reads, or it takes a
    // queue's reading of the servers' time.
    if (!request.once && txnPath.test(request.path)) return sent;
    let observed = sent;
    for (const run of OutsideWrites.#runsOf(caller)) {
      run.#inFlight.add(request);
      // Keys that the run reads after the write has ended are not affected by it.
      const end = (mayBeApplied: boolean, reply?: Reply): void => {
        run.#inFlight.delete(request);
        if (mayBeApplied && (reply?.status ?? 0) < 400) run.#note(request, reply);
      };
      observed = observed.then(
        (result) => {
          end(true, replyOf?.(result));
          return result;
        },
        (error: unknown) => {
          end(!KvorumError.is(error) || error.outcome !== "not_applied");
          throw error;
        },
      );
    }
    return observed;
  }

  /** @param work - starts the callback, and settles when it has returned or was given up */
  async during<R>(work: () => Promise<R>): Promise<R> {
    if (storage === undefined) return work();
    running += 1;
    this.#isRunning = true;
    try {
      return await storage.run([...OutsideWrites.#currentRuns(), this], work);
    } finally {
      this.#isRunning = false;
      running -= 1;
      if (running === 0) disableStorage();
    }
  }

  /** A key that the run has read and then written, or is writing. */
  get overwritten(): string | undefined {
    for (const request of this.#inFlight) this.#note(request);
    return this.#overwritten;
  }

  /**
   * Called before a run is repeated.
   * @param method - names the call in the error
   * @throws KvorumError `conflict` if the run has overwritten a key that it read
   */
  checkRepeatable(method: keyof typeof advice): void {
    const key = this.overwritten;
    if (key === undefined) return;
    const message = `${method}: the callback read ${JSON.stringify(key)} and then wrote it outside the ${method}. That write stands, and nothing else was applied. Another run would repeat it: ${advice[method]}`;
    // `not_applied` would invite the caller to repeat the write (R24).
    throw new KvorumError("conflict", message, { status: 409, outcome: "unknown" });
  }

  #note(request: Request, reply?: Reply): void {
    this.hasWritten = true;
    const isTxn = reply !== undefined && txnPath.test(request.path);
    const succeeded = isTxn ? jsonOf<{ succeeded: boolean }>(reply).succeeded : undefined;
    const reads = this.#reads();
    for (const range of writtenRanges(request, succeeded)) this.#overwritten ??= findRead(reads, range);
  }
}

/** @returns a key of the written range, or its start, if a change there can invalidate one of the reads */
function findRead({ keys, ranges }: ReadSet, written: KeyspaceRange): string | undefined {
  const read = keys.find(
    ({ keyspace, key }) => keyspace === written.keyspace && holds(written, toBytes(key)),
  );
  if (read) return textOf(read.key);
  const isScanned = ranges.some(
    (range) =>
      range.keyspace === written.keyspace && (holds(range, written.start) || holds(written, range.start)),
  );
  return isScanned ? textOf(written.start) : undefined;
}

/** A `Caller` that reports its writes to the callbacks that make them. */
export class ObservedCaller extends Caller {
  override call(request: Request, options?: CallOptions): Promise<Reply> {
    return OutsideWrites.observe(this, request, super.call(request, options), itself);
  }

  override open<T>(request: Request, options: CallOptions, read: Reader<HttpResponse, T>): Promise<T> {
    return OutsideWrites.observe(this, request, super.open(request, options, read));
  }
}

/** Before Node 24, an enabled storage slows every promise of the process. */
function disableStorage(): void {
  try {
    storage?.disable();
  } catch {
    // Other runtimes may lack this experimental method. The storage then stays enabled, which is harmless.
  }
}

function itself(reply: Reply): Reply {
  return reply;
}
