import type { Readable } from "node:stream";
import { noBytes } from "#proto";
import type { Clock } from "#runtime";
import { Problem } from "../api/problem.ts";
import type { Registered } from "../api/resources.ts";

/** Who holds room in the budget. */
export interface Holder {
  reservedBytes: number;
}

/** Whose bytes are still coming. */
export interface Receiver extends Holder {
  /** Others need its room, and have it already: what it got so far is to be forgotten. */
  giveWay(): void;
}

/** The request that has the body in the end. */
interface BodyOf extends Holder {
  readonly resource: Registered | undefined;
}

/** So long nobody has to give way, ms. */
const graceMs = 1_000;
const largeBytesMin = 64 * 1024;
/** Of the limit; the rest is for small bodies, which else found no room for as long as large ones wait for theirs. */
const largeShare = 7 / 8;

/** Memory for bodies of requests that are being read or carried out, over all connections. */
export class BodyBudget {
  readonly #clock: Clock;
  #usedBytes = 0;
  /** Since when they have been coming, ms. */
  readonly #coming = new Map<Receiver, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /**
   * A body larger than the whole limit may come alone.
   * @param ownBytes - what the one who asks holds already
   */
  fits(bytes: number, limitBytes: number, ownBytes = 0): boolean {
    const share = ownBytes + bytes > largeBytesMin ? largeShare : 1;
    return this.#usedBytes === ownBytes || this.#usedBytes + bytes <= limitBytes * share;
  }

  /** @returns false: there is no room */
  reserve(holder: Holder, bytes: number, limitBytes: number): boolean {
    if (!this.fits(bytes, limitBytes, holder.reservedBytes)) return false;
    this.take(holder, bytes);
    return true;
  }

  /**
   * Takes room for a part of what is still coming.
   * @returns false: there is none, nor anybody who has to give way
   */
  receive(receiver: Receiver, bytes: number, limitBytes: number): boolean {
    if (!this.#coming.has(receiver)) this.#coming.set(receiver, this.#clock.nowMs());
    if (!this.makeRoom(bytes, limitBytes, receiver)) return false;
    this.take(receiver, bytes);
    return true;
  }

  /** All of it is here, or no more is wanted: gives its room back. */
  received(receiver: Receiver): void {
    this.#coming.delete(receiver);
    this.release(receiver);
  }

  /**
   * Where there is no room the slowest of those that are still coming give way: so nobody holds any for long by sending
   * most of a body, and then nothing (R41).
   * @param asking - gives way to those that are faster
   * @returns whether there is room now
   */
  makeRoom(bytes: number, limitBytes: number, asking?: Receiver): boolean {
    const fits = (): boolean => this.fits(bytes, limitBytes, asking?.reservedBytes);
    if (fits()) return true;
    for (const receiver of this.#slowest()) {
      if (receiver === asking) return false;
      this.received(receiver);
      receiver.giveWay();
      if (fits()) return true;
    }
    return false;
  }

  /** Of those that have been coming for a while, by the bytes they bring in a time. */
  #slowest(): Receiver[] {
    const nowMs = this.#clock.nowMs();
    const late = [...this.#coming].filter(([, sinceMs]) => nowMs - sinceMs > graceMs);
    const rates = late.map(([receiver, sinceMs]) => ({
      receiver,
      bytesPerMs: receiver.reservedBytes / (nowMs - sinceMs),
    }));
    return rates.sort((a, b) => a.bytesPerMs - b.bytesPerMs).map(({ receiver }) => receiver);
  }

  /** For bytes that are here, not for those that are only announced (R41). */
  take(holder: Holder, bytes: number): void {
    this.#usedBytes += bytes;
    holder.reservedBytes += bytes;
  }

  release(holder: Holder): void {
    this.#usedBytes -= holder.reservedBytes;
    holder.reservedBytes = 0;
  }
}

export interface BodyLimits {
  readonly bodyBytes: number;
  readonly inflightBytes: number;
}

export function tooLarge({ resource }: Pick<BodyOf, "resource">, limitBytes: number): Problem {
  return resource === undefined || resource.kind === "key"
    ? new Problem("value_too_large", `a value can have at most ${limitBytes} bytes`, { close: true })
    : new Problem("request_too_large", `the body can have at most ${limitBytes} bytes`, { close: true });
}

export function noRoom(): Problem {
  return new Problem("too_busy", "too many request bytes are in flight on this node", {
    retryAfterMs: 200,
    close: true,
  });
}

/**
 * Collects a body, taking room for it as it comes; `request` has it in the end. `done` is called once.
 * A body of one piece is handed on as it is: nobody writes into a received buffer again.
 */
export function collectBody(
  stream: Readable,
  request: BodyOf,
  budget: BodyBudget,
  limits: () => BodyLimits,
  done: (body: Uint8Array | Problem) => void,
): void {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const receiver: Receiver = { reservedBytes: 0, giveWay: () => stop(noRoom()) };
  const stop = (result: Uint8Array | Problem): void => {
    stream.off("data", onData);
    stream.off("end", onEnd);
    stream.off("error", onError);
    budget.received(receiver);
    // What still comes is thrown away, but an error of it must find a listener.
    if (result instanceof Problem) stream.on("error", () => {}).resume();
    else budget.take(request, bytes);
    done(result);
  };
  const onData = (chunk: Buffer): void => {
    bytes += chunk.length;
    const { bodyBytes, inflightBytes } = limits();
    if (bytes > bodyBytes) stop(tooLarge(request, bodyBytes));
    else if (budget.receive(receiver, chunk.length, inflightBytes)) chunks.push(chunk);
    else stop(noRoom());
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
