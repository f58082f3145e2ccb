import type { Address } from "#proto";
import type { SendResult, Transport } from "../transport.ts";

/** Limit of responses queued for all destinations. It equals a router's memory limit for its own requests. */
const queuedBytesMax = 64 * 1024 * 1024;

/**
 * Sends responses, and queues those that meet a full window (R28). Dropping them would leave the caller
 * waiting until its deadline for a request that has already taken effect. Each response is sent at most once,
 * in order.
 */
export class ResponseQueue {
  readonly #transport: Transport;
  readonly #queues = new Map<Address, Uint8Array[]>();
  #queuedBytes = 0;

  constructor(transport: Transport) {
    this.#transport = transport;
    // Only an incoming packet can open a window.
    transport.onBurstEnd(() => this.#drain());
  }

  /** Returns `window_full` only if the queue itself is full; the response is then dropped. */
  send(to: Address, response: Uint8Array): SendResult {
    const waiting = this.#queues.get(to);
    if (waiting === undefined) {
      const sent = this.#transport.send(to, "response", response);
      if (sent !== "window_full") return sent;
    }
    if (this.#queuedBytes + response.length > queuedBytesMax) return "window_full";
    this.#queuedBytes += response.length;
    if (waiting === undefined) this.#queues.set(to, [response]);
    else waiting.push(response);
    return "queued";
  }

  /** Drops the queued responses to the matching addresses and returns their number. */
  forget(matches: (to: Address) => boolean): number {
    let lost = 0;
    for (const [to, waiting] of this.#queues) {
      if (!matches(to)) continue;
      this.#queues.delete(to);
      lost += waiting.length;
      for (const { length } of waiting) this.#queuedBytes -= length;
    }
    return lost;
  }

  #drain(): void {
    for (const [to, waiting] of this.#queues) {
      let sent = 0;
      for (const response of waiting) {
        if (this.#transport.send(to, "response", response) === "window_full") break;
        this.#queuedBytes -= response.length;
        sent += 1;
      }
      if (sent === waiting.length) this.#queues.delete(to);
      else waiting.splice(0, sent);
    }
  }
}
