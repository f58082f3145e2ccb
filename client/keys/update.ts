import { type Backoff, backoffMs } from "../base/backoff.ts";
import { KvorumError, restated, timeoutError } from "../base/errors.ts";
import type { Attach, Done, Entry, KeepTtl, Key, Keys, Refused, Write } from "../base/types.ts";
import { pause } from "../base/within.ts";
import { Deadline } from "../requests/deadline.ts";
import { leaseIdOf, type Space } from "../requests/space.ts";
import { contentionOf } from "../transactions/contention.ts";
import { idOf } from "../transactions/located.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { Reservation } from "../transactions/reservation.ts";
import { checkUnused, inDoubtIfUsed } from "../transactions/used-key.ts";
import { textOf } from "../values/bytes.ts";
import { bytes, type Codec, contentTypeOf, schemaOf } from "../values/codec.ts";
import { KeyEntry } from "../values/entry.ts";
import { keepsLifetime } from "../values/lifetime.ts";
import type { KeyPrefix } from "../values/ranges.ts";
import { Rewrite } from "../values/rewrite.ts";
import { inputOf, type SchemaParts, type StoredForm, storedFormOf } from "../values/stored-form.ts";
import { jsonCopyOf } from "../values/structure.ts";
import { updateHoldMsMax, type WriteEntry } from "./write-order.ts";

/** Exponential backoff after a conflict. The cap is low, because a writer that waits long would never win. */
const conflictBackoff: Backoff = { minMs: 10, maxMs: 100 };

/** A reservation lasts for this many times the previous run, plus a margin. */
const reservedRuns = 2;
const reservedMarginMs = 250;

/** One key of a view. */
export interface UpdateTarget<T> {
  readonly space: Space;
  readonly keys: Keys<T>;
  readonly codec: Codec<T>;
  readonly prefix: KeyPrefix;
  readonly key: Key;
  /** The call's place among the client's writes to the key. The writes of `keys` take none of their own. */
  readonly queueEntry: Pick<WriteEntry, "wait" | "leave">;
}

interface Rewriting<T> extends Pick<UpdateTarget<T>, "keys" | "codec"> {
  /** Returns what a read gives for the value that `codec` has encoded. */
  outputOf(value: T): T;
}

/** The view and the codec for one read and one write, which keeps what the read has hidden (R98). */
function rewriting<T>({ space, keys, codec, prefix, key }: UpdateTarget<T>, rewrite: Rewrite): Rewriting<T> {
  const place = { keyspace: space.keyspace, prefix: prefix.text, key };
  const reader = rewrite.readerOf(codec, place);
  if (reader === codec) return { keys, codec, outputOf: (value) => value };
  const parts = schemaOf(codec);
  let stored: StoredForm<T> | undefined;
  async function encode(value: T): Promise<string | Uint8Array> {
    if (!parts) return await rewrite.encodeUpdate(codec, place, value);
    stored = await rewrite.merge(parts, place, inputOf(parts, value));
    return stored.encoded;
  }
  const own = { ...reader, encode };
  return { keys: keys.at("", own), codec: own, outputOf: (value) => (stored ? stored.value : value) };
}

/**
 * A compare-and-swap loop: reads, changes and writes until no other write intervenes. The updates of one
 * client take turns. After a conflict, it also queues with those of other clients, as a transaction does (ADR
 * 59).
 */
export async function update<T>(
  target: UpdateTarget<T>,
  change: (old: T | null) => T | null | Promise<T | null>,
  { keepTtl, ttl, lease, idempotencyKey, ...options }: Write & KeepTtl & Attach,
): Promise<Entry<T> | null> {
  const { space, prefix, key, queueEntry } = target;
  const { caller } = space;
  const deadline = new Deadline(caller, options);
  const keyedCall = () => ({ ...deadline.call(), idempotencyKey });
  const own = { keyspace: space.keyspace, key: textOf(prefix.wholeKey(key)) };

  async function fail(error: unknown): Promise<never> {
    await checkUnused({ ...space, scope: prefix.text }, keyedCall(), error, [own]);
    throw error;
  }

  /** @returns undefined after a conflict */
  async function run(
    { keys, codec, outputOf }: Rewriting<T>,
    outside: OutsideWrites,
  ): Promise<Entry<T> | null | undefined> {
    const old = await keys.get(key, deadline.call());
    const cancel = caller.seams.after(updateHoldMsMax, queueEntry.leave);
    const result = await outside
      .during(() => deadline.run("update", () => change(old === null ? null : old.value)))
      .finally(cancel);
    if ("error" in result) return await fail(result.error);
    const { value } = result;
    if (value === null && old === null) return null;
    // The server keeps the TTL. One computed from `old` would drift, and would undo a concurrent touch, which
    // leaves the revision unchanged.
    const keeps = old !== null && keepsLifetime({ keepTtl, ttl, lease });
    const call = { ...keyedCall(), ifRevision: old?.revision ?? 0 };
    const writing =
      value === null
        ? keys.delete(key, call)
        : keys.put(key, value, { ...call, ...(keeps ? { keepTtl: true } : { ttl, lease }) });
    // A codec that rejects the value counts as an error of `change`.
    const done = await writing.catch((error: unknown) =>
      KvorumError.is(error) && error.code !== "invalid_value" ? inDoubtIfUsed(error) : fail(error),
    );
    if (!done.ok) return undefined;
    if (value === null) return null;
    const lifetime = keeps ? old : { expires: caller.expiryOf({ ttl }), lease: leaseIdOf(lease) };
    const contentType = contentTypeOf(codec, value);
    return new KeyEntry(key, outputOf(value), { ...lifetime, revision: done.revision, contentType });
  }

  await queueEntry.wait(deadline.leftMs, options);
  const contention = contentionOf(caller);
  const reservation = new Reservation(space, deadline, contention);
  for (let conflicts = 0, runMs = 0; ; conflicts++) {
    const rewrite = new Rewrite();
    const outside = new OutsideWrites(caller);
    try {
      // The callback around a nested update may hold the reservation.
      if (!outside.isNested && (conflicts > 0 || contention.isHot([idOf(own)])))
        await reservation.acquire([own], reservedRuns * runMs + reservedMarginMs, deadline.leftMs / 2, false);
      const startMs = caller.seams.nowMs();
      const entry = await run(rewriting(target, rewrite), outside);
      if (entry !== undefined) return entry;
      runMs = caller.seams.nowMs() - startMs;
    } finally {
      rewrite.end();
      reservation.release();
    }
    const pauseMs = backoffMs(conflictBackoff, conflicts);
    if (pauseMs >= deadline.leftMs)
      throw timeoutError("update: timed out, all runs conflicted with other writes", "not_applied");
    await pause(caller.seams, caller.jittered(pauseMs), options.signal);
  }
}

/**
 * A `put` with `ifRevision` through a schema. It completes a read-modify-write, whose read may have been in
 * another process, so it reads that revision again and keeps its unknown fields, as `update` does (R98).
 */
export async function putOver<T>(
  target: UpdateTarget<T>,
  parts: SchemaParts<T>,
  value: T,
  options: Write & KeepTtl & Attach & { readonly ifRevision?: number; readonly ifAbsent?: boolean },
): Promise<Done | Refused> {
  const { space, keys, codec, prefix, key } = target;
  const { ifRevision, ifAbsent: _, keepTtl, ttl, lease, idempotencyKey, ...call } = options;
  const deadline = new Deadline(space.caller, call);
  const place = { keyspace: space.keyspace, prefix: prefix.text, key };
  const given = inputOf(parts, value);
  // The copy keeps later changes of `value` from counting.
  const form = jsonCopyOf(given.form);
  const input = { ...given, value: form, form };
  await target.queueEntry.wait(deadline.leftMs, call);
  const old = await keys.at("", bytes).get(key, deadline.call()).catch(unreadable);
  const rewrite = new Rewrite();
  try {
    if (old) await rewrite.readerOf(codec, place).decode(old.value, old.contentType);
  } catch {
    // A value that the schema rejects was not the source of the new one, and is replaced.
  }
  const { encoded } = await rewrite.merge(parts, place, input).catch((error: unknown) => {
    // The condition fails, so the fields of another revision must not reject the put.
    if (old?.revision !== ifRevision) return storedFormOf(parts, input);
    throw error;
  });
  return await keys
    .at("", { ...codec, encode: () => encoded })
    .put(key, value, { ...options, ...deadline.call() });
}

/** The put has not been sent when its read fails. Without access, the put reports that itself. */
function unreadable(error: unknown): null {
  if (KvorumError.is(error, "forbidden")) return null;
  if (!KvorumError.is(error)) throw error;
  throw restated(error, error.message, { outcome: "not_applied" });
}
