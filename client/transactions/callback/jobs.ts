import * as a from "../../arguments/arguments.ts";
import { addChecks, ignore } from "../../arguments/check.ts";
import { adding, options, shortText } from "../../queues/jobs/arguments.ts";
import { JobSearch } from "../../queues/jobs/search.ts";
import type { QueueStore } from "../../queues/jobs/store.ts";
import type { AddOptions, TxQueue } from "../../queues/jobs/types.ts";
import { bytes, text } from "../../values/codec.ts";
import type { TxBuffer } from "./buffer.ts";
import type { Tx } from "./types.ts";

const methods = {
  throwing: { add: { value: a.value, options: options(adding) } },
  rejecting: { cancel: { id: shortText } },
};

/**
 * Implements `TxQueue`. Its calls may have to read, but need not be awaited. The run therefore waits for them
 * after the callback has returned. They take effect one after another, so each sees those before it.
 */
export function txQueue<T>(buffer: TxBuffer, tx: Tx, store: QueueStore<T>): TxQueue<T> {
  /** @param work - receives a promise for the end of the earlier calls */
  function defer<R>(work: (earlier: unknown) => Promise<R>): Promise<R> {
    buffer.gate.checkOpen();
    const earlier = buffer.deferred;
    const result = buffer.gate.read(() => work(earlier));
    // As an awaited read, a call that comes too late fails the run instead of being lost.
    buffer.deferred = result.then(ignore);
    buffer.deferred.catch(ignore);
    return result;
  }

  function add(value: T, given: AddOptions = {}): void {
    const prepare = store.beginAdd(given);
    const readId = (): unknown => given.id && tx.get(store.idKey(given.id));
    void defer((earlier) =>
      store.traceAdd(true, async (span) => {
        const payload = await store.encode(value);
        // Fetches the ids of several adds concurrently.
        await Promise.all([readId(), earlier]);
        await prepare();
        const { writes } = store.addition(payload, given, span);
        if (await readId()) return;
        for (const { key, codec, ...lifetime } of writes) tx.at("", codec).put(key, "", lifetime);
      }),
    );
  }

  function cancel(id: string): Promise<boolean> {
    return defer(async (earlier) => {
      await earlier;
      const holder = await tx.at("", text).get(store.idKey(id));
      const key = await readUnclaimed(id, holder?.value);
      if (key === undefined) return false;
      tx.delete(key);
      if (holder) tx.delete(store.idKey(id));
      return true;
    });
  }

  /**
   * The read makes the commit conditional on the key, which the job leaves when it is claimed (R92). Only the
   * origin is searched inside the transaction, which may have added the job itself. A scan of the backlog
   * would conflict with every worker.
   * @returns the whole key of the job
   */
  async function readUnclaimed(id: string, holder: string | undefined): Promise<string | undefined> {
    const search = new JobSearch(store, id, holder, () => {
      buffer.gate.checkOpen();
      return {};
    });
    for (const { prefix, key } of search.origins()) {
      const [job] = await tx.at(prefix, bytes).scan({ prefix: key }, { limit: 1 });
      if (job && search.matches(job.key)) return prefix + job.key;
    }
    for await (const { prefix, key } of search.unclaimed())
      if (await tx.at(prefix, bytes).get(key)) return prefix + key;
    return undefined;
  }

  return addChecks({ add, cancel }, "tx.queue.", () => buffer.caller, methods, true);
}
