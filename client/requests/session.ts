import { isolatesRequests } from "../base/sharing.ts";

/**
 * A client opens a session after this many writes within `busyMs`, so that short-lived clients take no place
 * in shards.
 */
const busyWrites = 64;
const busyMs = 10_000;
/** Shards keep an idle client session for 10 minutes. A longer call needs an idempotency key. */
const timeoutMsMax = 300_000;

/**
 * Numbers the writes of a busy client, so that shards deduplicate their retries without storing a row for
 * each (R59; ADR 25). Each attempt carries the low watermark: the lowest number whose call has not ended.
 */
export class WriteSession {
  readonly #newId: () => string;
  #id: string | undefined;
  #isOpen = false;
  #next = 1;
  #lowest = 1;
  /** The numbers above `#lowest` whose calls have ended. */
  readonly #ended = new Set<number>();
  #writes = 0;
  #writesMin = busyWrites;
  #sinceMs = 0;

  constructor(newId: () => string) {
    this.#newId = newId;
  }

  /** Counts a write under an idempotency key. */
  onWrite(nowMs: number): void {
    if (nowMs - this.#sinceMs > busyMs) {
      this.#writes = 0;
      this.#sinceMs = nowMs;
    }
    this.#writes += 1;
    // On workerd, a call of a cancelled request never ends, and would hold the watermark back permanently.
    if (this.#writes >= this.#writesMin) this.#isOpen = !isolatesRequests();
  }

  /**
   * Returns to idempotency keys. A proxy may reject sessions every time, so the next one needs twice as many
   * writes.
   */
  onRejected(): void {
    if (this.#isOpen) this.#writesMin *= 2;
    this.#isOpen = false;
    this.#writes = 0;
  }

  /** @returns the write's sequence number, or 0 if it must use an idempotency key */
  begin(timeoutMs: number): number {
    return this.#isOpen && timeoutMs <= timeoutMsMax ? this.#next++ : 0;
  }

  /**
   * The `Kvorum-Session` header of an attempt. With `.all`, the session also records a transaction whose keys
   * are in several shards.
   * @param startedMs - the start of the call, which all its attempts must share
   */
  header(sequence: number, startedMs: number): string {
    this.#id ??= this.#newId();
    return `${this.#id}.${sequence}.${this.#lowest}.${Math.floor(startedMs)}.all`;
  }

  /** Declares that the write will not be sent again. */
  end(sequence: number): void {
    if (sequence !== this.#lowest) this.#ended.add(sequence);
    else while (this.#ended.delete(++this.#lowest));
  }
}
