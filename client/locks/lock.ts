import { msOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { handlesOf, releaseMsMax } from "../base/handles.ts";
import type { Call, Key, Keys, Lock, LockOptions, Value } from "../base/types.ts";
import { atMost, sleep } from "../base/within.ts";
import type { Caller } from "../requests/caller.ts";
import type { Space } from "../requests/space.ts";
import { conflict, Renewal, renewableMs, renewals } from "./renewal.ts";

/** How often a waiting caller reads the lock. */
const pollMs = 1_000;

/**
 * @param keys - the keys under the scope of the space
 * @param graceMs - the key outlasts `ttl` by this, so that work can end after the lock was reported lost
 * @throws KvorumError `conflict` if the lock is still held after `wait`
 */
export async function acquireLock(
  { caller, keyspace, scope }: Space,
  keys: Keys<Value>,
  key: Key,
  { ttl, wait, value = "", ...call }: LockOptions,
  graceMs = 0,
): Promise<Lock> {
  const { nowMs } = caller.seams;
  const ttlMs = renewableMs(ttl, "lock");
  const timeout = Math.min(ttlMs, caller.timeoutMs(call));
  const endMs = nowMs() + (typeof wait === "string" ? msOf(wait) : (wait ?? caller.timeoutMs(call)));
  const { others } = handlesOf(caller);
  for (;;) {
    // `close` also ends the watch of a waiter.
    others.checkOpen();
    const startMs = nowMs();
    const taken = await keys.put(key, value, { ...call, timeout, ttl: ttlMs + graceMs, ifAbsent: true });
    if (taken.ok) {
      const fence = taken.revision;
      const renewal = new Renewal(caller.seams, ttlMs, startMs, async (options) => {
        const touch = () => keys.touch(key, ttlMs + graceMs, { ...options, ifRevision: fence });
        const { ok } = await caller.tracer.untraced(touch);
        if (!ok) throw conflict("the lock has expired or was deleted");
      });
      const releaseWithin = async (timeoutMs: number): Promise<void> => {
        renewal.stop("the lock was released");
        await keys.delete(key, { ifRevision: fence, timeout: timeoutMs }).catch(() => {});
      };
      const release = (): Promise<void> => releaseWithin(ttlMs);
      onAbort(
        renewal.lost,
        others.add(() => releaseWithin(releaseMsMax)),
      );
      const lock = {
        keyspace,
        ...(scope !== "" && { prefix: scope }),
        key,
        fence,
        get lost() {
          return renewal.lost;
        },
        release,
        [Symbol.asyncDispose]: release,
      };
      renewals.set(lock, renewal);
      return lock;
    }
    if (nowMs() >= endMs) {
      throw conflict(`the lock has been held since revision ${taken.current}`);
    }
    // Polls as well as watches: after a mass expiry, the key's `expire` event comes seconds after it is
    // absent.
    await atMost(caller.seams, endMs - nowMs(), call.signal, ({ signal }) => {
      const done = new AbortController();
      // Not `AbortSignal.any`: it would pass on the reason `timedOut`, which `sleep` takes for a normal
      // wake-up.
      const stop = (): void => done.abort();
      onAbort(signal, stop);
      const options = { ...call, signal: done.signal };
      const waits = [untilRemoved(keys, key, options), untilAbsent(caller, keys, key, options)];
      return Promise.race(waits).finally(stop);
    });
  }
}

async function untilAbsent({ seams }: Caller, keys: Keys<Value>, key: Key, options: Call): Promise<void> {
  for (;;) {
    await sleep(seams, pollMs, options.signal);
    // A failed poll counts as "held". The watch reports errors that last.
    if ((await keys.get(key, options).catch(() => "held")) === null) return;
  }
}

async function untilRemoved(keys: Keys<Value>, key: Key, options: Call): Promise<void> {
  let isHeld = false;
  for await (const { type } of keys.watch({ key }, { ...options, initial: true })) {
    if (type === "put") isHeld = true;
    else if (type !== "ready" || !isHeld) return;
  }
}
