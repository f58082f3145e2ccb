/** A clock this far from the server's is wrong, ms; the header that tells the server's is in seconds. */
const skewMsMax = 30_000;

/** The id of one write: under it the cluster applies it at most once, however often it is sent. */
export class RequestId {
  #text: string;
  #isFixed: boolean;

  /** @param given - by the user; absent: one of our own */
  constructor(given?: string) {
    this.#text = given ?? uuidV7(Date.now());
    this.#isFixed = given !== undefined;
  }

  get text(): string {
    return this.#text;
  }

  /**
   * The cluster refuses ids whose time is too far from its own, and without a clock that is right all of ours would be.
   * @param serverMs - wall-clock time of the refusal; NaN when it told none
   * @returns whether there is another id now, made by the server's clock
   */
  follow(serverMs: number): boolean {
    if (this.#isFixed || !(Math.abs(serverMs - Date.now()) > skewMsMax)) return false;
    this.#isFixed = true;
    this.#text = uuidV7(serverMs);
    return true;
  }
}

/**
 * Its time lets shards refuse for good what they no longer have a record of. The global `crypto` is loaded when it is first
 * used: reads do not wait for it.
 */
function uuidV7(nowMs: number): string {
  const time = Math.floor(nowMs).toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${crypto.randomUUID().slice(15)}`;
}
