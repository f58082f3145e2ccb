import { toHex } from "../base/hex.ts";
import type { Seams } from "../base/seams.ts";

/** A rejected key is replaced if its timestamp is further than this from the servers' time. */
const skewMsMax = 5_000;

/**
 * Generates idempotency keys. They are UUIDv7s, whose timestamp tells a server whether the key's record may
 * have expired. The timestamp therefore follows the servers' clock, not the local one. Some fixed digits
 * mark them as generated, so that they evict no record of a caller's own key (R69).
 */
export class WriteIds {
  readonly #seams: Pick<Seams, "wallMs" | "hex">;
  /** The servers' clock minus the local clock. */
  #offsetMs = 0;
  /** The last `Date` header, which all responses of one second share. */
  #date: string | null | undefined;
  #dateMs = 0;

  constructor(seams: Pick<Seams, "wallMs" | "hex">) {
    this.#seams = seams;
  }

  next(): string {
    const time = toHex(Math.floor(this.nowMs), 12);
    const random = this.#seams.hex(7);
    return `${time.slice(0, 8)}-${time.slice(8)}-7c0d-8a${random.slice(0, 2)}-${random.slice(2)}`;
  }

  /**
   * Corrects the offset.
   * @param date - the `Date` header of a fresh response, accurate to one second
   */
  follow(date: string | null): void {
    if (date !== this.#date) this.#dateMs = Date.parse(date ?? "");
    this.#date = date;
    const fromMs = this.#dateMs - this.#seams.wallMs();
    if (Number.isNaN(fromMs)) return;
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, fromMs), fromMs + 1_000);
  }

  /** Whether the key's timestamp is far from the servers' time as it is now known. */
  isSkewed(id: string): boolean {
    // The time ends at the second dash, where `parseInt` stops.
    const timeMs = Number.parseInt(id.replace("-", ""), 16);
    return Math.abs(timeMs - this.nowMs) > skewMsMax;
  }

  /** The estimated time on the servers. */
  get nowMs(): number {
    return this.#seams.wallMs() + this.#offsetMs;
  }
}
