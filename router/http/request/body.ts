import type { Readable } from "node:stream";
import { noBytes } from "#proto";
import type { Principal } from "#router/routing";
import { type Clock, fitsReserve } from "#runtime";
import { Problem } from "../api/problem.ts";
import type { Registered } from "../api/resources.ts";

/** Holds a reservation in the budget. */
export interface Holder {
  reservedBytes: number;
  /** The request has waited for an unavailable shard, and its bytes are counted apart (R111). */
  hasWaited?: boolean;
  /** Must not change while bytes are reserved. Absent if the request is not authenticated yet. */
  readonly permissions?: { readonly principal: Principal } | undefined;
}

/** A holder whose body is still arriving. */
export interface Receiver extends Holder {
  /** Called after the reservation was revoked for other requests. The partial body must be dropped. */
  evict(): void;
}

/** The request that takes over the reservation once the body is complete. */
interface BodyOwner extends Holder {
  readonly resource: Registered | undefined;
}

/** A receiver is not evicted during this initial period. */
const graceMs = 1_000;
const largeBytesMin = 64 * 1024;
/** The share of the limit that large bodies may use, so that they cannot starve small ones. */
const largeShare = 7 / 8;

interface PrincipalBytes {
  readonly name: string;
  bytes: number;
}

/**
 * Limits the memory of request bodies that are being received or served, across all connections. A reserve
 * above the limit is for principals that hold little (R86).
 */
export class BodyBudget {
  readonly #clock: Clock;
  #usedBytes = 0;
  #waitingBytes = 0;
  /** The time at which each incomplete body began to arrive, in ms. */
  readonly #receiving = new Map<Receiver, number>();
  readonly #byPrincipal = new Map<string, PrincipalBytes>();
  /** Consecutive requests usually have one token, so the last lookup is cached. */
  #last: PrincipalBytes | undefined;
  /** The bytes of the holders that have a principal. */
  #attributedBytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Includes the bytes of waiting requests. */
  get usedBytes(): number {
    return this.#usedBytes + this.#waitingBytes;
  }

  /**
   * A body that exceeds the whole limit is admitted if it is the only one.
   * @param ownBytes - what the requester has already reserved
   */
  fits(bytes: number, limitBytes: number, ownBytes = 0, principal?: Principal): boolean {
    const share = ownBytes + bytes > largeBytesMin ? largeShare : 1;
    if (this.#usedBytes === ownBytes || this.#usedBytes + bytes <= limitBytes * share) return true;
    if (principal === undefined) return false;
    // Bytes without a principal may be this one's.
    const heldBytes = this.#usedBytes - this.#attributedBytes + this.#bytesOf(principal).bytes;
    return fitsReserve(limitBytes, this.#usedBytes, heldBytes, bytes);
  }

  /** @returns false if the bytes do not fit */
  reserve(holder: Holder, bytes: number, limitBytes: number): boolean {
    const fits =
      holder.hasWaited === true
        ? this.#waitingBytes + bytes <= limitBytes
        : this.fits(bytes, limitBytes, holder.reservedBytes, holder.permissions?.principal);
    if (fits) this.take(holder, bytes);
    return fits;
  }

  /**
   * Moves a reservation to the budget for requests that wait for an unavailable shard (R111).
   * @returns false if it does not fit
   */
  beginWait(holder: Holder, waitingBytesMax: number): boolean {
    const bytes = holder.reservedBytes;
    if (holder.hasWaited === true) return true;
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes > waitingBytesMax) return false;
    this.release(holder);
    holder.hasWaited = true;
    this.take(holder, bytes);
    return true;
  }

  /**
   * Reserves memory for one chunk of an incomplete body.
   * @returns false if the chunk does not fit, even after evictions
   */
  receive(receiver: Receiver, bytes: number, limitBytes: number): boolean {
    if (!this.#receiving.has(receiver)) this.#receiving.set(receiver, this.#clock.nowMs());
    if (!this.makeSpace(bytes, limitBytes, receiver.permissions?.principal, receiver)) return false;
    this.take(receiver, bytes);
    return true;
  }

  /** Releases a receiver's reservation, when its body is complete or abandoned. */
  received(receiver: Receiver): void {
    this.#receiving.delete(receiver);
    this.release(receiver);
  }

  /**
   * Evicts the slowest receivers until the bytes fit, so that a client cannot hold memory by sending most of
   * a body and then stalling (R41).
   * @param requester - may evict only receivers that are slower than itself
   * @returns whether the bytes fit now
   */
  makeSpace(bytes: number, limitBytes: number, principal?: Principal, requester?: Receiver): boolean {
    const fits = (): boolean => this.fits(bytes, limitBytes, requester?.reservedBytes, principal);
    if (fits()) return true;
    for (const receiver of this.#slowest()) {
      if (receiver === requester) return false;
      this.received(receiver);
      receiver.evict();
      if (fits()) return true;
    }
    return false;
  }

  /** The receivers past their grace period, in ascending order of throughput. */
  #slowest(): Receiver[] {
    const nowMs = this.#clock.nowMs();
    const late = [...this.#receiving].filter(([, sinceMs]) => nowMs - sinceMs > graceMs);
    const rates = late.map(([receiver, sinceMs]) => ({
      receiver,
      bytesPerMs: receiver.reservedBytes / (nowMs - sinceMs),
    }));
    return rates.sort((a, b) => a.bytesPerMs - b.bytesPerMs).map(({ receiver }) => receiver);
  }

  /** Reserves unconditionally. Only for bytes that have arrived, never for an announced length (R41). */
  take(holder: Holder, bytes: number): void {
    if (bytes === 0) return;
    holder.reservedBytes += bytes;
    if (holder.hasWaited === true) {
      this.#waitingBytes += bytes;
      return;
    }
    this.#usedBytes += bytes;
    if (holder.permissions === undefined) return;
    this.#attributedBytes += bytes;
    this.#bytesOf(holder.permissions.principal).bytes += bytes;
  }

  release(holder: Holder): void {
    this.take(holder, -holder.reservedBytes);
  }

  #bytesOf({ name }: Principal): PrincipalBytes {
    if (this.#last?.name === name) return this.#last;
    this.#last = this.#byPrincipal.get(name) ?? { name, bytes: 0 };
    this.#byPrincipal.set(name, this.#last);
    return this.#last;
  }
}

export interface BodyLimits {
  readonly bodyBytes: number;
  readonly inflightBytes: number;
}

export function tooLarge({ resource }: Pick<BodyOwner, "resource">, limitBytes: number): Problem {
  return resource === undefined || resource.kind === "key"
    ? new Problem("value_too_large", `a value can have at most ${limitBytes} bytes`, { close: true })
    : new Problem("request_too_large", `the body can have at most ${limitBytes} bytes`, { close: true });
}

export function overBudget(): Problem {
  return new Problem(
    "too_busy",
    "too many request bytes are in flight on this node: see max_inflight_bytes",
    {
      rejectedBy: "request_bodies",
      retryAfterMs: 200,
      close: true,
    },
  );
}

/**
 * Collects a body, reserving memory for each chunk, and transfers the reservation to `request`. Calls `done`
 * once. A body of one chunk is not copied, because a received buffer is never reused.
 */
export function collectBody(
  stream: Readable,
  request: BodyOwner,
  budget: BodyBudget,
  limits: () => BodyLimits,
  done: (body: Uint8Array | Problem) => void,
): void {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const receiver: Receiver = {
    reservedBytes: 0,
    permissions: request.permissions,
    evict: () => stop(overBudget()),
  };
  const stop = (result: Uint8Array | Problem): void => {
    stream.off("data", onData);
    stream.off("end", onEnd);
    stream.off("error", onError);
    budget.received(receiver);
    // Discard the rest of the body. An error on the stream still needs a listener.
    if (result instanceof Problem) stream.on("error", () => {}).resume();
    else budget.take(request, bytes);
    done(result);
  };
  const onData = (chunk: Buffer): void => {
    bytes += chunk.length;
    const { bodyBytes, inflightBytes } = limits();
    if (bytes > bodyBytes) stop(tooLarge(request, bodyBytes));
    else if (budget.receive(receiver, chunk.length, inflightBytes)) chunks.push(chunk);
    else stop(overBudget());
  };
  const onEnd = (): void => {
    const [first] = chunks;
    if (first === undefined) stop(noBytes);
    else stop(chunks.length === 1 ? first : Buffer.concat(chunks, bytes));
  };
  const onError = (): void => stop(new Problem("bad_request", "the body is incomplete", { close: true }));
  stream.on("data", onData);
  stream.on("end", onEnd);
  stream.on("error", onError);
}
