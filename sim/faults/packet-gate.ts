import type { Wire } from "#transport";

/** Counts the packets that a process sends, and can hold them back. */
export class PacketGate {
  #triggers: { left: number; readonly run: () => void }[] = [];
  #held: (() => void)[] | undefined;

  /** Calls `run` right after `count` more packets are sent. @returns a function that cancels the call */
  after(count: number, run: () => void): () => void {
    const trigger = { left: count, run };
    this.#triggers.push(trigger);
    return () => {
      this.#triggers = this.#triggers.filter((other) => other !== trigger);
    };
  }

  /** Holds back all packets from now on. */
  close(): void {
    this.#held ??= [];
  }

  /** Sends the packets that were held back, in order. */
  open(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const send of held) send();
  }

  wrap(inner: Wire): Wire {
    return {
      get connected() {
        return inner.connected;
      },
      get epoch() {
        return inner.epoch;
      },
      get maxPayloadBytes() {
        return inner.maxPayloadBytes;
      },
      publish: (subject, data, reply) => {
        if (this.#held === undefined) return this.#count(inner.publish(subject, data, reply));
        // The sender may reuse its buffer.
        const copy = Uint8Array.from(data);
        this.#held.push(() => void inner.publish(subject, copy, reply));
        return true;
      },
      subscribe: (subject, handler) => inner.subscribe(subject, handler),
      onStatus: (handler) => inner.onStatus(handler),
      close: () => inner.close(),
    };
  }

  #count(isSent: boolean): boolean {
    for (const trigger of this.#triggers) if (--trigger.left === 0) trigger.run();
    return isSent;
  }
}
