import type { Cancel } from "#runtime";
import { ignore } from "../arguments/check.ts";
import { KvorumError } from "../base/errors.ts";
import type { Call, Entry } from "../base/types.ts";
import { op, when } from "../requests/operations.ts";
import { sendTransaction } from "../transactions/txn.ts";
import { encodedAs } from "../values/codec.ts";
import type { Alarm } from "./alarm.ts";
import type { Worker } from "./context.ts";
import { waitingKey } from "./jobs/layout.ts";

import type { Partition } from "./partition.ts";
import { nextTimeMs, parseRecord, recordPrefix, type ScheduleRecord, templatePrefix } from "./schedules.ts";

/**
 * The wait after a full keyspace has rejected a job, or the cron function has failed. The function's result
 * can depend on the time, as when clocks change.
 */
const retryMs = 60_000;

/** A version of a schedule that has a next time. */
interface Pending {
  readonly record: ScheduleRecord;
  readonly revision: number;
  readonly nextMs: number;
  /** When this worker tries to add the job. */
  readonly tryAtMs: number;
}

/**
 * Adds the jobs of schedules, in the consumer of the first partition. Every worker does this. One transaction
 * adds a job and advances the record on which it is conditional, so a period gets at most one job, and what
 * happens to that job does not affect the schedule (R97).
 */
export class JobScheduler<T> {
  readonly #worker: Worker<T>;
  readonly #partition: Partition;
  readonly #alarm: Alarm<T>;
  readonly #call: Call;
  readonly #fail: (error: unknown) => void;
  /** The schedules that have a next time, by name. */
  readonly #pending = new Map<string, Pending>();
  #isAdding = false;
  #cancel: Cancel = ignore;

  /** @param fail - receives the error of a request, after which the scheduler must be closed */
  constructor(
    worker: Worker<T>,
    partition: Partition,
    alarm: Alarm<T>,
    call: Call,
    fail: (error: unknown) => void,
  ) {
    this.#worker = worker;
    this.#partition = partition;
    this.#alarm = alarm;
    this.#call = call;
    this.#fail = fail;
  }

  /**
   * Notes a change of a key under `schedules/`.
   * @param entry - undefined if the key is gone
   */
  note(key: string, entry?: Entry<Uint8Array>): void {
    const name = key.slice(recordPrefix.length);
    const record = entry && parseRecord(entry.value);
    if (entry && record && record.nextMs !== null)
      this.#pending.set(name, {
        record,
        revision: entry.revision,
        nextMs: record.nextMs,
        tryAtMs: record.nextMs,
      });
    else this.#pending.delete(name);
  }

  /** Forgets all schedules, and stops the timer. */
  clear(): void {
    this.#pending.clear();
    this.#cancel();
  }

  /** Sets the timer for the earliest schedule. It must follow each change of the schedules or the pause. */
  plan(): void {
    this.#cancel();
    if (this.#isAdding || this.#pending.size === 0 || !this.#mayAdd) return;
    const { clock } = this.#worker.store;
    let firstMs = Infinity;
    for (const { tryAtMs } of this.#pending.values()) firstMs = Math.min(firstMs, tryAtMs);
    this.#cancel = clock.at(Math.max(firstMs, clock.estimateMs) + this.#alarm.reactionMs(), () => {
      this.#addDue().catch(this.#fail);
    });
  }

  get #mayAdd(): boolean {
    return !this.#alarm.isPaused && !this.#call.signal?.aborted;
  }

  async #addDue(): Promise<void> {
    const { clock } = this.#worker.store;
    this.#isAdding = true;
    await this.#partition.readings.take(this.#call);
    const nowMs = clock.reachedMs;
    for (const [name, pending] of this.#pending) {
      if (pending.tryAtMs > nowMs || !this.#mayAdd) continue;
      // Whichever worker advances the record, the watch brings its next version.
      this.#pending.delete(name);
      await this.#add(name, pending, nowMs);
    }
    this.#isAdding = false;
    this.plan();
  }

  /** Adds the due job of a schedule. All periods that have passed without a worker share one job. */
  async #add(name: string, pending: Pending, nowMs: number): Promise<void> {
    const { record, revision, nextMs: dueMs } = pending;
    const { store } = this.#worker;
    const { prefix, keys } = this.#partition;
    let nextMs: number | null;
    try {
      nextMs = nextTimeMs(name, record, nowMs, store.cron);
    } catch (error) {
      // Another worker may be able to evaluate the expression first.
      return this.#defer(name, pending, nowMs, error);
    }
    const template = await keys.get(templatePrefix + name, this.#call);
    if (template === null) return;
    const options = { ...record, id: `${name}@${new Date(dueMs).toISOString()}` };
    const jobKey = prefix + waitingKey(store.newName(store.space.caller.seams.hex(8), 0, options));
    const recordKey = prefix + recordPrefix + name;
    const then = [
      op.put(recordKey, { ...record, nextMs }),
      op.put(jobKey, null, { codec: encodedAs(template.value, template.contentType) }),
    ];
    try {
      const transaction = { if: [when.revision(recordKey, revision)], then };
      await sendTransaction(store.space, transaction, true, { ...this.#call, isCopy: true });
    } catch (error) {
      // The consumer must continue, because its jobs are what makes room (R85).
      if (!KvorumError.is(error, "keyspace_full")) throw error;
      this.#defer(name, pending, nowMs, error);
    }
  }

  #defer(name: string, pending: Pending, nowMs: number, error: unknown): void {
    // The watch may have brought a later version during the request.
    if (!this.#pending.has(name)) this.#pending.set(name, { ...pending, tryAtMs: nowMs + retryMs });
    this.#worker.report(error);
  }
}
