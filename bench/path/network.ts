import type { Wire, WireHandler } from "#transport";
import type { EventLoop } from "./event-loop.ts";

interface Subscription {
  readonly loop: EventLoop;
  readonly handler: WireHandler;
}

/** Network totals since the start. */
export interface NetworkCounts {
  packets: number;
  bytes: number;
}

/**
 * A lossless publish/subscribe network with a constant delay. `SimNetwork` draws random faults, which would
 * add to the measured cost.
 */
export class Network {
  readonly counts: NetworkCounts = { packets: 0, bytes: 0 };
  /** The time from a publish to its delivery. */
  delayMs: number;
  readonly #subscriptions = new Map<string, Subscription[]>();

  constructor(delayMs: number) {
    this.delayMs = delayMs;
  }

  wire(loop: EventLoop): Wire {
    return {
      connected: true,
      epoch: 1,
      maxPayloadBytes: 1024 * 1024,
      publish: (subject, data) => {
        this.#publish(subject, data);
        return true;
      },
      subscribe: (subject, handler) => this.#subscribe(subject, { loop, handler }),
      onStatus: () => () => {},
      close: () => Promise.resolve(),
    };
  }

  #subscribe(subject: string, subscription: Subscription): () => void {
    const at = this.#subscriptions.get(subject) ?? [];
    this.#subscriptions.set(subject, at);
    at.push(subscription);
    return () => {
      at.splice(at.indexOf(subscription), 1);
    };
  }

  #publish(subject: string, data: Uint8Array): void {
    this.counts.packets += 1;
    this.counts.bytes += data.length;
    this.#deliver(subject, subject, data);
    this.#deliver(`${subject.slice(0, subject.lastIndexOf("."))}.*`, subject, data);
  }

  #deliver(pattern: string, subject: string, data: Uint8Array): void {
    for (const { loop, handler } of this.#subscriptions.get(pattern) ?? []) {
      loop.arrive(this.delayMs, () => handler(subject, data, false));
    }
  }
}
