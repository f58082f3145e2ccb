import { ignore } from "../arguments/check.ts";
import { msOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { KvorumError } from "../base/errors.ts";
import { sleep } from "../base/within.ts";
import { renewableMs } from "../coordination/renewal.ts";
import type { QueueStore } from "../jobs/store.ts";
import type { Worker } from "./context.ts";
import { Holder } from "./holder.ts";
import { Partition } from "./partition.ts";
import { Session } from "./session.ts";
import { Slots } from "./slots.ts";
import type { Job, QueueClient, WorkOptions } from "./types.ts";

/** The wait between a failed session and the next. */
const restartMs = 1_000;

/**
 * Implements `Queue.work`. Each partition has its own sessions, so an unavailable shard stops only its
 * partitions.
 */
export async function work<T>(
  client: QueueClient,
  store: QueueStore<T>,
  handler: (job: Job<T>) => unknown,
  { concurrency = 1, signal, ttl = "15s", backoff = "1s", onError }: WorkOptions<T>,
): Promise<void> {
  const { caller } = store.space;
  const control = new AbortController();
  const stop = control.signal;
  const slots = new Slots(concurrency);
  const errors: unknown[] = [];
  let tasks = 0;
  let served = 0;
  const worker: Worker<T> = {
    client,
    store,
    handler,
    slots,
    stop,
    ttlMs: renewableMs(ttl, "worker"),
    backoffMs: msOf(backoff),
    report(error, job, failure) {
      try {
        if (onError) return onError(error, job);
        const message = failure ?? `a worker continues after this error: ${causeOf(error)}`;
        caller.seams.warn?.(`queue ${JSON.stringify(store.name)}: ${message}`, !!failure);
      } catch (thrown) {
        worker.track(Promise.reject(thrown));
      }
    },
    grow(partitions) {
      while (served < partitions) worker.track(serve(worker, served++));
    },
    track(task) {
      tasks += 1;
      task
        .catch((error: unknown) => {
          errors.push(error);
          control.abort();
        })
        .finally(() => {
          tasks -= 1;
          slots.notify();
        });
    },
  };

  if (signal?.aborted) return;
  const forget = onAbort(signal, () => control.abort());
  worker.grow(store.partitions);
  await slots.until(() => tasks === 0);
  forget();
  if (errors.length > 0) throw errors[0];
}

/** The message of a failed request names random keys, so its warning would be new each time. */
function causeOf(error: unknown): unknown {
  return KvorumError.is(error) && error.status > 0 && error.code !== "conflict" ? error.code : error;
}

/** Runs sessions in one partition until the worker stops. */
async function serve<T>(worker: Worker<T>, index: number): Promise<void> {
  const { client, store, stop, ttlMs } = worker;
  const { caller } = store.space;
  const partition = new Partition(client, store.space, store.prefixOf(index));
  while (!stop.aborted) {
    try {
      if (index === 0) await store.announce({ signal: stop });
      const id = caller.seams.hex(8);
      const lock = await client.lock(`${partition.prefix}workers/${id}`, { ttl: ttlMs, signal: stop });
      await new Session(worker, new Holder(partition, id, lock, ttlMs)).run();
    } catch (error) {
      if (stop.aborted) return;
      // The request, the token or the keyspace is wrong. After an unknown outcome, it may be the clock.
      if (KvorumError.is(error) && error.status >= 400 && error.status <= 404 && error.outcome !== "unknown")
        throw error;
      worker.report(error);
      await sleep(caller.seams, caller.jittered(restartMs), stop).catch(ignore);
    }
  }
}
