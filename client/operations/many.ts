import { badParameter, KvorumError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import type { Space } from "../calls/space.ts";
import { toBytes } from "../values/bytes.ts";
import { operationsMax, runBatch } from "./batch.ts";
import type { Operation } from "./operations.ts";

/** Even as UTF-8, a batch of this length stays below the 1 MiB that proxies accept by default. */
const lengthMax = 256 * 1024;
const batchesAtOnce = 4;
/** The server's limit. It would reject such a key only after earlier batches were applied. */
const keyBytesMax = 4_096;

/**
 * Applies any number of writes in batches. All are encoded before the first is sent. After a failure no
 * further batch starts, and those in flight are awaited, so that the error can list what was applied.
 * @param writes - by key, in the form of `Entry.key`. One write per key needs no order among the batches.
 * @returns the results, in no order
 */
export async function writeMany<R>(
  space: Space,
  method: string,
  writes: ReadonlyMap<string, Operation<R>>,
  options: Call,
): Promise<R[]> {
  const batches: (Operation<R> & { readonly own: string })[][] = [];
  let room = 0;
  for (const [own, write] of writes) {
    const { length } = toBytes(write.key);
    if (length === 0 || length > keyBytesMax)
      throw badParameter(`${method}: a key must have 1 to ${keyBytesMax} bytes, not ${length}`);
    const body = write.body(space.caller.seams.warn);
    const size = JSON.stringify(await body).length;
    if (size > room || batches.at(-1)?.length === operationsMax) {
      batches.push([]);
      room = lengthMax;
    }
    room -= size;
    batches.at(-1)?.push({ ...write, own, body: () => body });
  }
  const applied = new Map<string, R>();
  const errors = new Map<string, KvorumError>();
  const unsent = batches.values();
  const send = async (): Promise<void> => {
    for (const batch of unsent) {
      const results = await runBatch(space, batch, options).catch((error: unknown) => {
        if (!KvorumError.is(error)) throw error;
        return batch.map(() => error);
      });
      for (const [i, { own }] of batch.entries()) {
        const result = results[i];
        if (KvorumError.is(result)) errors.set(own, result);
        else applied.set(own, result as R);
      }
      if (errors.size > 0) return;
    }
  };
  await Promise.all(Array.from({ length: batchesAtOnce }, send));
  const [first] = errors;
  if (first === undefined) return [...applied.values()];
  const [key, cause] = first;
  const isUnapplied =
    applied.size === 0 && [...errors.values()].every(({ outcome }) => outcome === "not_applied");
  const message = `${method}: ${applied.size} of ${writes.size} keys are known to be applied; "${key}" failed: ${cause.message}`;
  const outcome = isUnapplied ? "not_applied" : "unknown";
  throw new KvorumError(cause.code, message, { ...cause, cause, outcome, applied: [...applied.keys()] });
}
