import { crc32 } from "node:zlib";

/** Further unpaired messages are not recorded, and may pass twice. The protocols tolerate that. */
const unpairedMax = 65_536;

/** Passes each message once while a subject is subscribed on two connections. */
export class DuplicateFilter {
  /** For each message, its arrivals on the new connection minus those on the old one. */
  readonly #balances = new Map<string, number>();

  /** Arrivals are counted, because a publisher may send the same bytes several times. */
  admits(connection: "old" | "new", subject: string, data: Uint8Array): boolean {
    const key = `${subject} ${data.length} ${crc32(data)}`;
    const step = connection === "new" ? 1 : -1;
    const before = this.#balances.get(key) ?? 0;
    const balance = before + step;
    if (balance === 0) this.#balances.delete(key);
    else if (before !== 0 || this.#balances.size < unpairedMax) this.#balances.set(key, balance);
    return Math.sign(balance) === step;
  }
}
