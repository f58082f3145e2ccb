import { ignore } from "../arguments/check.ts";
import { msOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { KvorumError } from "../base/errors.ts";
import { handlesOf } from "../base/handles.ts";
import { ClientBug } from "../base/invariant.ts";
import { sleep } from "../base/within.ts";
import { renewableMs } from "../locks/renewal.ts";
import { Consumer } from "./consumer.ts";
import type { OpenQueue, Worker } from "./context.ts";
import { Holder } from "./holder.ts";
import { describeError } from "./jobs/errors.ts";
import { Partition } from "./partition.ts";
import { Slots } from "./slots.ts";
import type { Job, WorkOptions } from "./types.ts";
import { Yielding } from "./yielding.ts";

/** The wait between a failed consumer and the next. */
const restartMs = 1_000;

/**
 * Implements `Queue.work`. Each partition has its own consumers, so an unavailable shard stops only its
 * partitions.
 */
export async function work<T>(
  { client, store }: OpenQueue<T>,
  handler: (job: Job<T>) => unknown,
  { concurrency = 1, signal, ttl = "15s", backoff = "1s", timeout, rate, onError }: WorkOptions<T>,
): Promise<void> {
  const { caller } = store.space;
  const control = new AbortController();
  const stop = control.signal;
  const slots = new Slots(concurrency);
  const errors: unknown[] = [];
  let tasks = 0;
  let served = 0;

  function warn(message: string, isEvent: boolean): void {
    caller.seams.warn?.(`queue ${JSON.stringify(store.name)}: ${message}`, isEvent);
  }

  /** An outage of the service that receives the errors must not stop the worker, or end its process. */
  function onReportRejected(error: unknown): void {
    warn(`the promise of onError was rejected: ${describeError(error).error}`, true);
  }

  function stopWith(error: unknown): void {
    errors.push(error);
    control.abort();
  }

  const worker: Worker<T> = {
    client,
    store,
    handler,
    slots,
    stop,
    ttlMs: renewableMs(ttl, "worker"),
    backoffMs: msOf(backoff),
    timeoutMs: timeout === undefined ? undefined : msOf(timeout),
    rate,
    yielding: new Yielding(caller.seams),
    report(error, job, failure) {
      try {
        if (onError) Promise.resolve(onError(error, job)).catch(onReportRejected);
        else warn(failure ?? `a worker continues after this error: ${causeOf(error)}`, !!failure);
      } catch (thrown) {
        stopWith(thrown);
      }
    },
    grow(partitions) {
      while (served < partitions) worker.track(serve(worker, served++));
    },
    track(task) {
      tasks += 1;
      void task.catch(stopWith).finally(() => {
        tasks -= 1;
        slots.notify();
      });
    },
  };

  if (signal?.aborted) return;
  const finished = (): Promise<void> => slots.until(() => tasks === 0);
  const { workers, others } = handlesOf(caller);
  const remove = workers.add(() => {
    control.abort();
    // A holder that outlasts the wait of `close` has a cluster that does not respond. Its requests end here.
    others.add(() => {
      for (const holder of worker.yielding.holders) void holder.release();
    });
    return finished();
  });
  const forget = onAbort(signal, () => control.abort());
  const keep = (extraMs: number) => Promise.all([...worker.yielding.holders].map((one) => one.keep(extraMs)));
  const endReport = caller.seams.workers?.onWorker(keep);
  worker.grow(store.partitions);
  await finished();
  remove();
  forget();
  endReport?.();
  if (errors.length > 0) throw errors[0];
}

/**
 * The cause to name in a warning. The message of a failed request names random keys, so each such warning
 * would count as a new one.
 */
function causeOf(error: unknown): unknown {
  if (KvorumError.is(error, "keyspace_full")) return "keyspace_full: delete keys, or raise the size limit";
  return KvorumError.is(error) && error.status > 0 && error.code !== "conflict" ? error.code : error;
}

/** Runs consumers in one partition until the worker stops. */
async function serve<T>(worker: Worker<T>, index: number): Promise<void> {
  const { store, stop } = worker;
  const { caller } = store.space;
  const partition = new Partition(worker, store.prefixOf(index));
  while (!stop.aborted) {
    try {
      if (index === 0) await store.announce({ signal: stop });
      await new Consumer(worker, await Holder.create(worker, partition)).run();
    } catch (error) {
      if (error instanceof ClientBug) throw error;
      if (stop.aborted) return;
      // The request, the token or the keyspace is wrong. After an unknown outcome, it may be the clock.
      if (KvorumError.is(error) && error.status >= 400 && error.status <= 404 && error.outcome !== "unknown")
        throw error;
      worker.report(error);
      await sleep(caller.seams, caller.jittered(restartMs), stop).catch(ignore);
    }
  }
}
