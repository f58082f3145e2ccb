import { KvorumError } from "./errors.ts";
import type { Space } from "./space.ts";
import { sendTransaction } from "./transaction.ts";
import { TxBuffer } from "./tx-buffer.ts";
import { KeyQueues, type Place } from "./tx-queues.ts";
import type { Tx } from "./tx-types.ts";
import { TxRoot } from "./tx-view.ts";
import type { Call, Keys } from "./types.ts";
import { atMost, pause } from "./within.ts";

/** A pause is at most this share of the time left, so that an old transaction runs more often than young ones. */
const pauseShareMax = 1 / 24;
/** After this many conflicts, a transaction also queues for the keys that it only reads. */
const conflictsBeforeReadQueues = 3;
/** A run always starts if this much time is left. */
const lastRunMsMax = 1_000;

const queuesByCaller = new WeakMap<Space["caller"], KeyQueues>();

/** A client in one keyspace. */
export interface TxClient {
  readonly space: Space;
  readonly keyspace: string;
  /** Reads without a codec, so that views with different codecs share the reads. */
  readonly keysOf: (keyspace: string) => Keys<Uint8Array>;
}

type Settled<R> = { readonly value: R } | { readonly error: unknown };

/**
 * Optimistic concurrency: runs the callback, and commits its writes if all that it read is unchanged. After a conflict
 * the callback runs again, and its new writes get a new idempotency key. A commit whose outcome is unknown ends the
 * transaction, because another run could apply it twice (R48).
 */
export async function runCallback<R>(
  { space, keyspace, keysOf }: TxClient,
  callback: (tx: Tx) => R | Promise<R>,
  options: Call,
): Promise<R> {
  const { caller } = space;
  const { seams } = caller;
  const endMs = seams.nowMs() + caller.timeoutMs(options);
  const leftMs = (): number => endMs - seams.nowMs();
  const call = (): Call => ({ ...options, timeout: Math.max(1, leftMs()) });
  const queues = queuesByCaller.get(caller) ?? new KeyQueues();
  queuesByCaller.set(caller, queues);
  let place: Place | undefined;
  try {
    for (let conflicts = 1; ; conflicts++) {
      const startMs = seams.nowMs();
      const buffer = new TxBuffer(keyspace, keysOf, call);
      const result = await settle(() => callback(new TxRoot(buffer, keyspace)));
      buffer.isOpen = false;
      options.signal?.throwIfAborted();
      if (leftMs() <= 0) throw "error" in result ? result.error : tooSlow();
      const [read, written] = [buffer.ids("read"), "error" in result ? [] : buffer.ids("written")];
      const wasRead = new Set(read);
      const updated = written.filter((key) => wasRead.has(key));
      // Of two commits that update one key, one must fail, and it would hold locks on the server meanwhile.
      const givesWay = place === undefined && queues.hasAny(updated);
      if (!givesWay) place ??= queues.join(updated);
      if (!givesWay && (await commit(space, buffer, written.length > 0, call()))) {
        if ("error" in result) throw result.error;
        return result.value;
      }
      const runMs = Math.max(1, seams.nowMs() - startMs);
      // A commit that the timeout cuts short would turn a certain `not_applied` into `unknown`.
      if (leftMs() < Math.min(2 * runMs, lastRunMsMax)) throw contention(conflicts);
      const wanted = updated.length > 0 && conflicts < conflictsBeforeReadQueues ? updated : read;
      const held = place?.keys;
      if (held === undefined || !wanted.every((key) => held.has(key))) {
        place?.leave();
        place = queues.join(wanted);
        const { turn } = place;
        // The wait ends in time for one run, in case a slow callback is ahead.
        await atMost(seams, Math.max(leftMs() / 2, leftMs() - lastRunMsMax), options.signal, () =>
          turn.then(() => {}),
        );
      }
      if (conflicts === 1) continue;
      const pauseMs = Math.min(runMs * 2 ** (conflicts - 2), leftMs() * pauseShareMax);
      await pause(seams, caller.jittered(pauseMs), options.signal);
    }
  } finally {
    place?.leave();
  }
}

/**
 * A run without writes is validated too, and so is one that threw: it may have seen a state that never existed.
 * @returns false if a read is no longer current
 */
async function commit(space: Space, buffer: TxBuffer, writes: boolean, call: Call): Promise<boolean> {
  if (buffer.isInconsistent) return false;
  if (!writes && !buffer.needsValidation) return true;
  const transaction = { if: buffer.conditions(), then: writes ? buffer.operations() : [] };
  return (await sendTransaction(space, transaction, writes, call)).succeeded;
}

async function settle<R>(run: () => R | Promise<R>): Promise<Settled<R>> {
  try {
    return { value: await run() };
  } catch (error) {
    return { error };
  }
}

function tooSlow(): KvorumError {
  const facts = { status: 504, retryable: true, outcome: "not_applied" } as const;
  return new KvorumError("timeout", "transaction: the callback returned after the timeout", facts);
}

function contention(runs: number): KvorumError {
  const facts = { status: 409, retryable: true, outcome: "not_applied" } as const;
  return new KvorumError(
    "contention",
    `transaction: timed out, all ${runs} runs conflicted with other writes`,
    facts,
  );
}
