import type { Caller } from "./caller.ts";
import { msOf } from "./duration.ts";
import { KvorumError } from "./errors.ts";
import type { Call, Key, Keys, Lock, LockOptions, Value } from "./types.ts";
import { atMost, rest } from "./within.ts";

/** TTLs end by the leader's clock, and the next leader's may be so far ahead: each is within 500 ms of some third one. */
const skewMs = 1_000;
/** How often a waiting caller reads the lock. */
const pollMs = 1_000;

/** @throws KvorumError `conflict` where others have it for too long */
export async function acquireLock(
  caller: Caller,
  keys: Keys<Value>,
  key: Key,
  { ttl, wait, value = "", ...call }: LockOptions,
): Promise<Lock> {
  const { nowMs } = caller.seams;
  const ttlMs = msOf(ttl);
  if (ttlMs < 3 * skewMs) {
    throw new KvorumError("bad_parameter", "the ttl of a lock is 3 s or more", { outcome: "not_applied" });
  }
  const timeout = Math.min(ttlMs, caller.timeoutMs(call));
  const endMs = nowMs() + (typeof wait === "string" ? msOf(wait) : (wait ?? caller.timeoutMs(call)));
  for (;;) {
    const startMs = nowMs();
    const taken = await keys.put(key, value, { ...call, timeout, ttl: ttlMs, ifAbsent: true });
    if (taken.ok) return new HeldLock(caller, keys, key, taken.revision, ttlMs, startMs);
    if (nowMs() >= endMs) {
      throw conflict(`the lock is held by others, since revision ${taken.current}`);
    }
    await atMost(caller.seams, endMs - nowMs(), call.signal, (signal) =>
      untilFree(caller, keys, key, call, signal),
    );
  }
}

/** Watches the key, and also polls it: after a mass expiry its `expire` event comes seconds after it is absent. */
async function untilFree(
  caller: Caller,
  keys: Keys<Value>,
  key: Key,
  call: Call,
  outer: AbortSignal,
): Promise<void> {
  const control = new AbortController();
  const stop = (): void => control.abort();
  outer.addEventListener("abort", stop);
  const options = { ...call, signal: control.signal };
  try {
    await Promise.race([untilRemoved(keys, key, options), untilAbsent(caller, keys, key, options)]);
  } finally {
    stop();
  }
}

async function untilAbsent({ seams }: Caller, keys: Keys<Value>, key: Key, options: Call): Promise<void> {
  for (;;) {
    await rest(seams, pollMs, options.signal);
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

class HeldLock implements Lock {
  readonly fence: number;
  readonly #caller: Caller;
  readonly #keys: Keys<Value>;
  readonly #key: Key;
  readonly #ttlMs: number;
  readonly #control = new AbortController();

  /** @param startMs - when it was asked for, as its TTL began at some moment after that */
  constructor(caller: Caller, keys: Keys<Value>, key: Key, fence: number, ttlMs: number, startMs: number) {
    this.#caller = caller;
    this.#keys = keys;
    this.#key = key;
    this.fence = fence;
    this.#ttlMs = ttlMs;
    this.#keep(startMs).catch((reason: unknown) => this.#control.abort(reason));
  }

  get lost(): AbortSignal {
    return this.#control.signal;
  }

  async release(): Promise<void> {
    this.#control.abort(conflict("the lock is released"));
    const options = { ifRevision: this.fence, timeout: this.#ttlMs };
    await this.#keys.delete(this.#key, options).catch(() => {});
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Renews it for as long as that can be. @throws why it is lost */
  async #keep(startMs: number): Promise<never> {
    const { seams } = this.#caller;
    const ttlMs = this.#ttlMs;
    for (let renewedMs = startMs; ; ) {
      const endMs = renewedMs + ttlMs - skewMs;
      await rest(seams, renewedMs + ttlMs / 3 - seams.nowMs(), this.lost);
      renewedMs = seams.nowMs();
      const timeout = Math.max(1, endMs - renewedMs);
      const options = { ifRevision: this.fence, timeout, signal: this.lost };
      const { ok } = await this.#keys.touch(this.#key, ttlMs, options);
      if (!ok) throw conflict("the lock is lost: its TTL was over, or somebody has removed it");
    }
  }
}

function conflict(message: string): KvorumError {
  return new KvorumError("conflict", message, { status: 409, retryable: true, outcome: "not_applied" });
}
