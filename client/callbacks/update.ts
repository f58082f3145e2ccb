import { timeoutError } from "../base/errors.ts";
import type { Attach, Entry, KeepTtl, Key, Keys, Write } from "../base/types.ts";
import { pause } from "../base/within.ts";
import type { Space } from "../calls/space.ts";
import { leaseIdOf } from "../coordination/lease.ts";
import { textOf } from "../values/bytes.ts";
import { type Codec, encodeValue } from "../values/codec.ts";
import { writtenEntry } from "../values/entry.ts";
import { CommitSlots } from "./commit-slots.ts";
import { Deadline } from "./deadline.ts";
import { OutsideWrites } from "./outside-writes.ts";

/** Exponential backoff after a conflict. The cap is low, because a writer that waits long would never win. */
const pauseMsMin = 10;
const pauseMsMax = 100;

/** One key of a view. */
export interface UpdateTarget<T> {
  readonly space: Space;
  readonly keys: Keys<T>;
  readonly codec: Codec<T>;
  readonly key: Key;
  /** The key with the view's prefix. */
  readonly whole: Key;
}

/** A compare-and-swap loop: reads, changes and writes until no other write intervenes. */
export async function update<T>(
  { space, keys, codec, key, whole }: UpdateTarget<T>,
  change: (old: T | null) => T | null | Promise<T | null>,
  { keepTtl, ttl, lease, idempotencyKey, ...options }: Write & KeepTtl & Attach,
): Promise<Entry<T> | null> {
  const { caller } = space;
  const deadline = new Deadline(caller, options);
  const slots = new CommitSlots(space, deadline, "update", idempotencyKey);
  const own = { keyspace: space.keyspace, key: textOf(whole) };
  for (let pauseMs = pauseMsMin; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    const old = await keys.get(key, deadline.call());
    const outside = new OutsideWrites(caller, () => ({ keys: [own], ranges: [] }));
    const result = await outside.during(() =>
      deadline.run("update", () => change(old === null ? null : old.value)),
    );
    if ("error" in result) {
      await slots.checkUnused(result.error, () => [own]);
      throw result.error;
    }
    const { value } = result;
    if (value === null && old === null) return null;
    // The server keeps the TTL. One computed from `old` would drift, and would undo a concurrent touch, which
    // leaves the revision unchanged.
    const keeps = keepTtl === true && old !== null;
    const done = await slots.commit(
      () => ({ keys: [own], home: "update" }),
      () => value === null || encodeValue(codec, value),
      async (sending) => {
        const call = { ...sending, ifRevision: old?.revision ?? 0 };
        const lifetime = keeps ? { keepTtl } : { ttl, lease };
        const written = await (value === null
          ? keys.delete(key, call)
          : keys.put(key, value, { ...call, ...lifetime }));
        return written.ok ? written : undefined;
      },
    );
    if (done !== undefined) {
      if (value === null) return null;
      const { expires, lease: id } = keeps
        ? old
        : { expires: caller.expiryOf({ ttl }), lease: leaseIdOf(lease) };
      return writtenEntry(key, value, codec, done.revision, expires, id);
    }
    outside.checkRepeatable("update", "return the new value instead");
    if (pauseMs >= deadline.leftMs)
      throw timeoutError("update: timed out, every attempt conflicted with another write", "not_applied");
    await pause(caller.seams, caller.jittered(pauseMs), options.signal);
  }
}
