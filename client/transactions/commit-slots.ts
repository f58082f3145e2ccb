import { KvorumError, restated } from "../base/errors.ts";
import { toHex } from "../base/hex.ts";
import type { Key } from "../base/types.ts";
import type { Caller, CallOptions } from "../requests/caller.ts";
import type { Deadline } from "../requests/deadline.ts";
import { bodiesOf, type Condition, located, op, when } from "../requests/operations.ts";
import { fnv1a } from "../requests/route-table.ts";
import { jsonPost, type Space } from "../requests/space.ts";
import { escapeKey, textOf } from "../values/bytes.ts";

export interface Located {
  readonly keyspace: string;
  readonly key: Key;
}

export function idOf({ keyspace, key }: Located): string {
  return `${keyspace}/${textOf(key)}`;
}

export interface CommitOf {
  /** The idempotency key of the transaction whose commit the request is. */
  readonly commitOf?: string | undefined;
}

/** The headers by which a server finds a transaction's idempotency key, whatever keys it uses (R70). */
export function ownerHeaders({ scope }: Space, { commitOf }: CommitOf): Readonly<Record<string, string>> {
  return {
    ...(scope && { "kvorum-idempotency-scope": escapeKey(scope) }),
    ...(commitOf && { "kvorum-commit-of": commitOf }),
  };
}

/** @param detail - what is known of the earlier call */
export function usedKeyError(method: string, detail: string): KvorumError {
  const message = `${method}: an earlier call has used this idempotencyKey, so this call applied nothing`;
  return new KvorumError("idempotency_conflict", `${message}. ${detail}`, {
    status: 422,
    outcome: "unknown",
  });
}

/** Where a call claims its slots. */
export interface Scope {
  /** At least one key. Two calls with the same idempotency key exclude each other if they share a key. */
  readonly keys: readonly Located[];
  /** Commits with equal `keys` and `home` have their idempotency records in the same place. */
  readonly home: string;
}

/**
 * Sends a commit.
 * @returns undefined if its conditions failed
 */
type Send<T> = (options: CallOptions & CommitOf) => Promise<T | undefined>;

/** A commit whose call ended before it knew the result, or before it had released the slot. */
interface Unreleased {
  readonly slot: string;
  readonly send: Send<unknown>;
}

/** The binding of a call that has no commit. Every call passes such a slot. */
const skipped = "skipped";
/** How many unreleased commits a client keeps for the repeats of their calls. */
const unreleasedMax = 64;
const unreleasedByCaller = new WeakMap<Caller, readonly Unreleased[]>();

/**
 * Applies a read-modify-write at most once per idempotency key of the user (R67, ADR 39).
 *
 * A server records one request per key, even a commit whose conditions failed, and rejects every other. Each
 * run has a different commit, so the commits take numbered slots, each with its own derived key. A call moves
 * on to the next slot only if the current one has certainly failed. It leaves two kinds of records, which
 * change no key: a *binding* on the keys of the scope before the commit, and a *release* after a commit that
 * failed.
 *
 * Slots exclude only calls that share a key. The commits of a transaction therefore also name the user's
 * idempotency key, under which the server lets only one of them succeed (ADR 119).
 */
export class CommitSlots {
  readonly #space: Space;
  readonly #deadline: Deadline;
  readonly #method: string;
  /** The call's idempotency key; empty if it has none. */
  readonly #id: string;
  /** The key of an `update` is the scope of its idempotency key, as that of a put is. */
  readonly #commitOf: string | undefined;
  #next = 0;

  constructor(
    space: Space,
    deadline: Deadline,
    method: "transaction" | "update",
    idempotencyKey: string | undefined,
  ) {
    this.#space = space;
    this.#deadline = deadline;
    this.#method = method;
    this.#id = idempotencyKey ?? "";
    this.#commitOf = method === "transaction" ? idempotencyKey : undefined;
  }

  /**
   * @param encode - encodes the commit's values. A codec that rejects one counts as an error of the callback.
   * @throws KvorumError `idempotency_conflict` with the outcome `unknown` if an earlier call may have
   *   committed
   */
  async commit<T>(scopeOf: () => Scope, encode: () => unknown, send: Send<T>): Promise<T | undefined> {
    if (this.#id === "") return send(this.#deadline.call());
    const { keys, home } = scopeOf();
    try {
      await encode();
    } catch (error) {
      await this.checkUnused(error, () => keys);
      throw error;
    }
    // A server may not record the failure of a commit with `commitOf`, so none without it may share its slot.
    const binding = JSON.stringify([keys, home]) + (this.#commitOf ?? "");
    for (;;) {
      const slot = this.#next++;
      const idempotencyKey = slot === 0 ? this.#id : derived(this.#id, `commit${slot}`);
      const own = { slot: `${idempotencyKey} ${binding}`, send };
      const { taken } = await this.#record(keys, `claim${slot}`, binding);
      if (taken.length > 0) {
        const other = await this.#record(taken, `claim${slot}`, skipped);
        await this.#checkReleased(other.taken, slot);
        continue;
      }
      try {
        const result = await send(this.#optionsOf(idempotencyKey));
        if (result === undefined) await this.#release(keys, slot, own);
        return result;
      } catch (error) {
        if (!KvorumError.is(error, "idempotency_conflict")) {
          this.#remember(own);
          throw error;
        }
      }
      if (await this.#hasFailed(own.slot, idempotencyKey)) await this.#release(keys, slot, own);
      else await this.#checkReleased(keys, slot);
    }
  }

  /**
   * Called before a callback's error is passed on. The error may result from the writes of an earlier call,
   * as "sold out" does after the last item was ordered, and would then wrongly suggest that nothing was
   * applied.
   * @throws as `commit` does
   */
  async checkUnused(error: unknown, keysOf: () => readonly Located[]): Promise<void> {
    // A read that failed says nothing about the stored data.
    if (this.#id === "" || (KvorumError.is(error) && error.retryable)) return;
    const keys = keysOf();
    try {
      // The server rejects this commit, which cannot succeed, if another one has.
      if (
        this.#commitOf &&
        (await this.#record(keys.slice(0, 1), "probe", "", this.#commitOf)).taken.length > 0
      )
        throw this.#conflict();
      for (let slot = this.#next; ; slot++) {
        const { taken, areNew } = await this.#record(keys, `claim${slot}`, skipped);
        if (areNew) return;
        await this.#checkReleased(taken, slot);
      }
    } catch (failure) {
      // A token that may only read cannot have committed.
      if (!KvorumError.is(failure, "forbidden")) throw failure;
    }
  }

  /** Never throws. Without the release, another client's repeat stops at this slot, which is safe. */
  async #release(keys: readonly Located[], slot: number, commit: Unreleased): Promise<void> {
    const recorded = await this.#record(keys, `release${slot}`, "released").catch(() => undefined);
    if (recorded?.taken.length !== 0) this.#remember(commit);
  }

  /** A record cannot be read. It shows only by rejecting a different request. */
  async #checkReleased(keys: readonly Located[], slot: number): Promise<void> {
    const { taken } = await this.#record(keys, `release${slot}`, "probe");
    if (taken.length < keys.length) throw this.#conflict();
  }

  #optionsOf(idempotencyKey: string): CallOptions & CommitOf {
    return { ...this.#deadline.call(), idempotencyKey, commitOf: this.#commitOf };
  }

  #conflict(): KvorumError {
    const detail = "The earlier one has reached its commit, and was applied unless it was interrupted there";
    return usedKeyError(this.#method, detail);
  }

  #remember(commit: Unreleased): void {
    const { caller } = this.#space;
    unreleasedByCaller.set(caller, [...(unreleasedByCaller.get(caller) ?? []), commit].slice(-unreleasedMax));
  }

  /** Whether a slot records a failed commit of this client. The server replays that to the same request. */
  async #hasFailed(slot: string, idempotencyKey: string): Promise<boolean> {
    for (const earlier of unreleasedByCaller.get(this.#space.caller) ?? []) {
      if (earlier.slot !== slot) continue;
      try {
        return (await earlier.send(this.#optionsOf(idempotencyKey))) === undefined;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        // A later repeat may still learn the result.
        if (error.retryable) throw restated(error, error.message, { outcome: "unknown" });
      }
    }
    return false;
  }

  /** @returns the keys that have a record of this name with other content, and whether none had one before */
  async #record(
    keys: readonly Located[],
    name: string,
    content: string,
    commitOf?: string,
  ): Promise<{ readonly taken: readonly Located[]; readonly areNew: boolean }> {
    const { caller, path } = this.#space;
    const options = { ...this.#deadline.call(), idempotencyKey: derived(this.#id, name) };
    const replies = await Promise.all(
      keys.map(async ({ keyspace, key }) => {
        const bodies = (...parts: Condition[]): Promise<object[]> =>
          bodiesOf(parts.map((part) => located(this.#space, keyspace, part)));
        // Servers record only requests that may write. These conditions contradict each other, so this one
        // never does.
        const request = jsonPost(`${path}/txn`, {
          if: await bodies(when.value(key, content), when.absent(key)),
          then: await bodies(op.increment(key, 0)),
        });
        const headers = { ...request.headers, ...ownerHeaders(this.#space, { commitOf }) };
        return caller.call({ ...request, headers, accepts: ["idempotency_conflict"] }, options);
      }),
    );
    return {
      taken: keys.filter((_, i) => replies[i]?.status === 422),
      areNew: replies.every(({ status, headers }) => status !== 422 && !headers.get("idempotent-replay")),
    };
  }
}

/**
 * An idempotency key of at most 128 characters. A UUID keeps its form and time, so that it expires like the
 * original.
 */
function derived(id: string, name: string): string {
  const digits = toHex(fnv1a(`${id} ${name}`), 8);
  return /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(id)
    ? id.slice(0, -digits.length) + digits
    : `${id.slice(0, 119)}~${digits}`;
}
