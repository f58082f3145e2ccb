import * as a from "../arguments/arguments.ts";
import { addChecks, ignore } from "../arguments/check.ts";
import { adding, options } from "../jobs/arguments.ts";
import type { QueueStore } from "../jobs/store.ts";
import type { AddOptions, TxQueue } from "../jobs/types.ts";
import type { TxBuffer } from "./buffer.ts";
import type { Tx } from "./types.ts";

const methods = { throwing: { add: { value: a.value, options: options(adding) } } };

/**
 * Implements `TxQueue`. An `add` may have to read its id, but is not awaited. The run therefore waits for it
 * after the callback has returned. Adds take effect one after another, so each sees the ids before it.
 */
export function txQueue<T>(buffer: TxBuffer, tx: Tx, store: QueueStore<T>): TxQueue<T> {
  function add(value: T, given: AddOptions = {}): void {
    buffer.gate.checkOpen();
    const before = buffer.deferred;
    const readId = (): unknown => given.id && tx.get(store.idKey(given.id));
    const write = async (): Promise<void> => {
      const payload = await store.encode(value);
      // Fetches the ids of several adds concurrently.
      await Promise.all([readId(), before]);
      const { writes } = await store.addition(payload, given);
      if (await readId()) return;
      for (const { key, codec, ...lifetime } of writes) tx.at("", codec).put(key, "", lifetime);
    };
    // As an awaited read, an `add` that comes too late fails the run instead of being lost.
    buffer.deferred = buffer.gate.read(write).then(ignore);
    buffer.deferred.catch(ignore);
  }
  return addChecks({ add }, "tx.queue.", () => buffer.caller.seams.warn, methods);
}
