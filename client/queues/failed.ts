/**
 * Lists, retries and removes the jobs that were set aside.
 * @module
 */
import { throwAfterPart } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { op, when } from "../requests/operations.ts";
import { sendTransaction } from "../transactions/txn.ts";
import type { OpenQueue } from "./context.ts";
import { decodeIfValid } from "./inspect.ts";
import { parseError } from "./jobs/errors.ts";
import { dateOf, errorKey, failedPrefix, idOf, nonceField, parseName, waitingKey } from "./jobs/layout.ts";
import { type Partition, partitionsOf, type StoredJob } from "./partition.ts";
import type { FailedJob } from "./types.ts";

export async function* listFailed<T>(queue: OpenQueue<T>, call?: Call): AsyncGenerator<FailedJob<T>> {
  for (const { keys, prefix } of await partitionsOf(queue, call))
    for await (const { entries } of keys.scan({ prefix: "failed/" }, call).pages()) {
      const errorKeys = entries.map(({ key }) => prefix + errorKey(key));
      const errors = await queue.client.getMany(errorKeys, call);
      for (const [i, job] of entries.entries()) {
        const name = parseName(job.key);
        yield {
          id: idOf(name),
          value: await decodeIfValid(queue.store.codec, job),
          attempts: name.used,
          ...parseError(`${errors[i]?.value ?? ""}`),
          failedAt: dateOf(name.time),
        };
      }
    }
}

export function retryFailed<T>(queue: OpenQueue<T>, id: string, call?: Call): Promise<boolean> {
  const { store } = queue;
  return changeFailed(queue, id, call, async (partition, job) => {
    await store.announce(call);
    const to = waitingKey({ ...parseName(job.key), time: store.clock.time(), used: 0, isSuspect: false });
    return partition.move([{ ...job, to }], call);
  });
}

export function removeFailed<T>(queue: OpenQueue<T>, id: string, call?: Call): Promise<boolean> {
  const { client, store } = queue;
  const idKey = store.idKey(id);
  return changeFailed(queue, id, call, async (partition, job) => {
    const holder = await client.get(idKey, call);
    // After its TTL, a later job may have taken the id.
    if (holder?.value === nonceField(parseName(job.key))) {
      const key = partition.prefix + job.key;
      const error = partition.prefix + errorKey(job.key);
      const then = [key, error, idKey].map((one) => op.delete(one));
      const transaction = { if: [when.exists(key), when.revision(idKey, holder.revision)], then };
      if ((await sendTransaction(store.space, transaction, true, call)).succeeded) return true;
    }
    return partition.move([job], call);
  });
}

/**
 * Applies `change` to each failed job with this id. There may be several, because an id can be used again
 * after its `idTtl`.
 */
async function changeFailed<T>(
  queue: OpenQueue<T>,
  id: string,
  call: Call | undefined,
  change: (partition: Partition, job: StoredJob) => Promise<boolean>,
): Promise<boolean> {
  let hasChanged = false;
  try {
    for (const partition of await partitionsOf(queue, call))
      for (const job of await partition.keys.scan({ prefix: failedPrefix(id) }, call).toArray())
        if (await change(partition, job)) hasChanged = true;
  } catch (error) {
    if (!hasChanged) throw error;
    throwAfterPart(error, "a failed job with this id was changed, and there may be others; repeat the call");
  }
  return hasChanged;
}
