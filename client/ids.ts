import type { Seams } from "./seams.ts";

/** Ids made by a clock further off than this are made anew when a server refuses them, ms. */
const offMsMax = 5_000;

/**
 * Ids under which writes are done once: UUIDv7s, whose time tells servers whether they may have forgotten them. So it
 * follows the servers' time, not this machine's.
 */
export class WriteIds {
  readonly #seams: Pick<Seams, "wallMs" | "hex">;
  /** What the own clock lacks to the servers'. */
  #offMs = 0;

  constructor(seams: Pick<Seams, "wallMs" | "hex">) {
    this.#seams = seams;
  }

  next(): string {
    const time = Math.floor(this.nowMs).toString(16).padStart(12, "0");
    const chance = this.#seams.hex(9);
    return `${time.slice(0, 8)}-${time.slice(8)}-7${chance.slice(0, 3)}-8${chance.slice(3, 6)}-${chance.slice(6)}`;
  }

  /** @param date - the header of an answer that has just come: its second has begun, and is not over by much */
  follow(date: string | null): void {
    const fromMs = Date.parse(date ?? "") - this.#seams.wallMs();
    if (Number.isNaN(fromMs)) return;
    this.#offMs = Math.min(Math.max(this.#offMs, fromMs), fromMs + 1_000);
  }

  /** Whether its time is another than what is now known to be the right one. */
  isOff(id: string): boolean {
    // The time ends at the second dash, where `parseInt` stops.
    const timeMs = Number.parseInt(id.replace("-", ""), 16);
    return Math.abs(timeMs - this.nowMs) > offMsMax;
  }

  /** The servers' time, as far as it is known. */
  get nowMs(): number {
    return this.#seams.wallMs() + this.#offMs;
  }
}
