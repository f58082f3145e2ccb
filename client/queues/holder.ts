import { ignore } from "../arguments/check.ts";
import { spanOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { releaseMsMax } from "../base/handles.ts";
import { invariant } from "../base/invariant.ts";
import type { Call } from "../base/types.ts";
import { conflict, Renewal } from "../locks/renewal.ts";
import { conditionHeaders } from "../requests/space.ts";
import { jsonOf } from "../requests/transport/http.ts";
import type { Item } from "../values/entry.ts";
import { KeyPrefix } from "../values/ranges.ts";
import type { Worker } from "./context.ts";
import { batchLimit, type Move, type Partition, type Terms } from "./partition.ts";
import type { Renewed } from "./yielding.ts";

/** A renewal is late if it has not succeeded this long after it was due. */
const lateMs = 100;

type Holding = Pick<Worker<unknown>, "client" | "store" | "ttlMs" | "stop" | "yielding">;

export function jobLost(): Error {
  return conflict("this worker no longer holds the job: it is completed, or has returned to the queue");
}

/**
 * A worker's hold on its jobs in one partition: a random key under `workers/`, with a TTL. That key never
 * returns after it has expired. Other workers take the holder's jobs only after that, and each of its moves
 * requires the key (R92).
 */
export class Holder implements Renewed {
  declare readonly partition: Partition;
  declare readonly id: string;
  /** The options of the holder's requests, which are retried for as long as its key can outlast an outage. */
  declare readonly call: Call;
  /** Settles after the moves that were queued so far. */
  flushed: Promise<void> = Promise.resolve();
  readonly #worker: Holding;
  readonly #key: string;
  readonly #revision: number;
  readonly #renewal: Renewal;
  readonly #queued: Move[] = [];
  /** When the latest successful renewal was sent, in monotonic time. */
  #renewedMs: number;
  /** Lengthens the TTL while a simulation skips time. */
  #extraMs = 0;
  #nextRenewal: { readonly success: Promise<void>; readonly resolve: () => void } = pendingSuccess();

  static async create(worker: Holding, partition: Partition): Promise<Holder> {
    const { client, store, ttlMs, stop } = worker;
    const { caller } = store.space;
    const id = caller.seams.hex(8);
    const startMs = caller.seams.nowMs();
    const options = { ttl: ttlMs, timeout: Math.min(ttlMs, caller.timeoutMs({})), signal: stop };
    const put = await client.put(`${partition.prefix}workers/${id}`, "", { ...options, ifAbsent: true });
    if (!put.ok) throw conflict("another worker has the same random id");
    return new Holder(worker, partition, id, put.revision, startMs);
  }

  private constructor(worker: Holding, partition: Partition, id: string, revision: number, startMs: number) {
    const { store, ttlMs, yielding } = worker;
    this.partition = partition;
    this.id = id;
    this.#worker = worker;
    this.#key = `workers/${id}`;
    this.#revision = revision;
    this.#renewedMs = startMs;
    this.#renewal = new Renewal(store.space.caller.seams, ttlMs, startMs, (call) => this.#renew(call));
    this.call = { timeout: ttlMs, signal: this.lost };
    yielding.holders.add(this);
  }

  /**
   * A signal that aborts as soon as other workers may take the holder's jobs. Reading it checks the clock.
   */
  get lost(): AbortSignal {
    return this.#renewal.lost;
  }

  get lateRenewal(): Promise<unknown> | undefined {
    const { store, ttlMs } = this.#worker;
    const isLate = store.space.caller.seams.nowMs() > this.#renewedMs + ttlMs / 3 + lateMs;
    return isLate && !this.lost.aborted ? this.#nextRenewal.success : undefined;
  }

  async keep(extraMs: number): Promise<void> {
    this.#extraMs = extraMs;
    await this.#renew(this.call).catch(ignore);
  }

  /** Deletes the holder's key. It never throws: if no server responds soon after a stop, the key expires. */
  async release(): Promise<void> {
    this.#renewal.stop("the worker's key was deleted");
    this.#worker.yielding.holders.delete(this);
    const { store, stop, ttlMs } = this.#worker;
    const patience = new AbortController();
    let cancel = ignore;
    const onStop = (): void => {
      cancel = store.space.caller.seams.after(releaseMsMax, () => patience.abort());
    };
    const forget = onAbort(stop, onStop);
    if (stop.aborted) onStop();
    const options = { ifRevision: this.#revision, timeout: ttlMs, signal: patience.signal };
    await this.partition.keys.delete(this.#key, options).catch(ignore);
    forget();
    cancel();
  }

  /** @returns false if a job or the holder's key is gone, or a condition of `terms` is not met */
  move(moves: readonly Move[], terms?: Terms): Promise<boolean> {
    return this.partition.move(moves, this.call, this.#key, terms);
  }

  /** Moves a job of this holder. The moves that arrive during one commit share the next. */
  enqueue(move: Move): Promise<void> {
    // The holder's key is the only condition of a completion, and it covers only these jobs (R92).
    invariant(move.key.startsWith(`active/${this.id}/`), "this worker holds the job");
    const queued = this.#queued;
    const flush = async (): Promise<void> => {
      const moves = queued.splice(0);
      while (moves.length > 0)
        if (!(await this.move(moves.splice(0, moves.filter(batchLimit()).length)))) throw jobLost();
    };
    // One failed commit must not keep later jobs from completing.
    if (queued.push(move) === 1) this.flushed = this.flushed.then(flush, flush);
    return this.flushed;
  }

  /**
   * Renews the key's TTL. The new expiry is also a reading of the servers' clock, which corrects the timers
   * of an idle worker.
   */
  async #renew(call: Call): Promise<void> {
    const { store } = this.#worker;
    const ttlMs = this.#worker.ttlMs + this.#extraMs;
    const { caller, path } = store.space;
    const sentMs = caller.seams.nowMs();
    const request = {
      method: "POST",
      path: path + new KeyPrefix(this.partition.prefix).pathOf(this.#key),
      query: { touch: true, ttl: spanOf(ttlMs) },
      headers: conditionHeaders({ ifRevision: this.#revision }),
      once: true,
      accepts: ["not_found", "precondition_failed"],
    } as const;
    const reply = await caller.call(request, call);
    if (reply.status >= 400) throw conflict("the worker's key has expired or was deleted");
    store.clock.note(jsonOf<Item>(reply).expires, Math.ceil(ttlMs), sentMs);
    this.#renewedMs = sentMs;
    this.#nextRenewal.resolve();
    this.#nextRenewal = pendingSuccess();
  }
}

function pendingSuccess(): { readonly success: Promise<void>; readonly resolve: () => void } {
  let resolve = ignore;
  const success = new Promise<void>((own) => {
    resolve = own;
  });
  return { success, resolve };
}
