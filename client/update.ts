import type { Caller } from "./caller.ts";
import type { Codec } from "./codec.ts";
import { writtenEntry } from "./entry.ts";
import { KvorumError } from "./errors.ts";
import type { Attach, Call, Entry, KeepTtl, Key, Keys, Write } from "./types.ts";
import { pause } from "./within.ts";

/** Exponential backoff after a conflict. The cap is low, because a writer that waits long would never win. */
const pauseMsMin = 10;
const pauseMsMax = 100;

/** A compare-and-swap loop: reads, changes and writes until no other write intervenes. */
export async function update<T>(
  caller: Caller,
  keys: Keys<T>,
  codec: Codec<T>,
  key: Key,
  change: (old: T | null) => T | null | Promise<T | null>,
  { keepTtl, ttl, lease, ...options }: Omit<Write, "idempotencyKey"> & KeepTtl & Attach,
): Promise<Entry<T> | null> {
  const { nowMs } = caller.seams;
  const endMs = nowMs() + caller.timeoutMs(options);
  const withTimeLeft = <O extends Call>(all: O): O => ({ ...all, timeout: Math.max(1, endMs - nowMs()) });
  for (let pauseMs = pauseMsMin; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    const old = await keys.get(key, withTimeLeft<Call>(options));
    const value = await change(old === null ? null : old.value);
    if (value === null && old === null) return null;
    const condition = old === null ? ({ ifAbsent: true } as const) : { ifRevision: old.revision };
    if (value === null) {
      const done = await keys.delete(key, withTimeLeft({ ...options, ifRevision: old?.revision ?? 0 }));
      if (done.ok) return null;
    } else {
      // The server keeps the TTL. One computed from `old` would drift, and would undo a concurrent touch, which leaves
      // the revision unchanged.
      const keeps = keepTtl === true && old !== null;
      const lifetime = keeps ? { keepTtl, lease } : { ttl, lease };
      const done = await keys.put(key, value, withTimeLeft({ ...options, ...lifetime, ...condition }));
      if (done.ok) {
        return writtenEntry(key, value, codec, done.revision, keeps ? old.expires : caller.expiryOf({ ttl }));
      }
    }
    if (nowMs() + pauseMs >= endMs) {
      const message = "update: timed out, every attempt conflicted with another write";
      throw new KvorumError("timeout", message, { status: 504, retryable: true, outcome: "not_applied" });
    }
    await pause(caller.seams, caller.jittered(pauseMs), options.signal);
  }
}
