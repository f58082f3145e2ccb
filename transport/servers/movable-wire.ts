import { type Cancel, type Clock, invariant } from "#runtime";
import type { ServerWire, WireHandler } from "../wire.ts";
import { DuplicateFilter } from "./duplicate-filter.ts";

/** Time for a subscription to reach all servers, and for the messages in flight to arrive. */
const overlapMs = 1_000;

interface Subscription {
  readonly subject: string;
  readonly handler: WireHandler;
  /** Unsubscribes on the current connection. */
  cancel: Cancel;
  /** Set during a move. */
  filter: DuplicateFilter | undefined;
}

/**
 * A wire that can change its server without a disconnect. It subscribes on the new connection before it
 * closes the old one, and keeps its epoch, so peers get no "no responders" (R21) and fail no request (R109).
 * The messages in flight during a move may be reordered.
 */
export class MovableWire implements ServerWire {
  readonly #clock: Clock;
  readonly #subscriptions = new Set<Subscription>();
  readonly #statusHandlers = new Map<(connected: boolean) => void, Cancel>();
  #current: ServerWire;
  #epochOffset = 0;
  #onClose: () => void = () => {};
  #move: { readonly from: ServerWire; readonly timers: readonly Cancel[] } | undefined;

  constructor(first: ServerWire, clock: Clock) {
    this.#current = first;
    this.#clock = clock;
  }

  get connected(): boolean {
    return this.#current.connected;
  }

  get epoch(): number {
    return this.#current.epoch + this.#epochOffset;
  }

  get maxPayloadBytes(): number {
    return this.#current.maxPayloadBytes;
  }

  get server(): string {
    return this.#current.server;
  }

  get serverName(): string {
    return this.#current.serverName;
  }

  get serverVersion(): string {
    return this.#current.serverVersion;
  }

  get subjects(): string[] {
    return [...this.#subscriptions].map(({ subject }) => subject);
  }

  get canMove(): boolean {
    return this.connected && this.#move === undefined;
  }

  publish(subject: string, data: Uint8Array, reply?: string): boolean {
    return this.#current.publish(subject, data, reply);
  }

  subscribe(subject: string, handler: WireHandler): Cancel {
    const subscription: Subscription = { subject, handler, cancel: () => {}, filter: undefined };
    this.#subscriptions.add(subscription);
    this.#attach(subscription);
    return () => {
      this.#subscriptions.delete(subscription);
      subscription.cancel();
    };
  }

  onStatus(handler: (connected: boolean) => void): Cancel {
    this.#statusHandlers.set(handler, this.#current.onStatus(handler));
    return () => {
      this.#statusHandlers.get(handler)?.();
      this.#statusHandlers.delete(handler);
    };
  }

  /** Continues on `next`, and takes ownership of it. */
  moveTo(next: ServerWire): void {
    invariant(this.canMove && next.connected, "a wire makes one move at a time, between live connections");
    const from = this.#current;
    this.#epochOffset = this.epoch - next.epoch;
    this.#current = next;
    for (const [handler, cancel] of this.#statusHandlers) {
      cancel();
      this.#statusHandlers.set(handler, next.onStatus(handler));
    }
    for (const subscription of this.#subscriptions) {
      subscription.filter = new DuplicateFilter();
      this.#attach(subscription);
    }
    const timers = [
      this.#clock.after(overlapMs, () => void from.close()),
      // The new connection may still deliver copies of the last messages of the old one.
      this.#clock.after(2 * overlapMs, () => {
        this.#move = undefined;
        for (const subscription of this.#subscriptions) subscription.filter = undefined;
      }),
    ];
    this.#move = { from, timers };
  }

  onClose(handler: () => void): void {
    this.#onClose = handler;
  }

  async close(): Promise<void> {
    this.#onClose();
    for (const cancel of this.#move?.timers ?? []) cancel();
    await Promise.all([this.#current.close(), this.#move?.from.close()]);
  }

  #attach(subscription: Subscription): void {
    const wire = this.#current;
    subscription.cancel = wire.subscribe(subscription.subject, (subject, data, noResponders) => {
      const { filter, handler } = subscription;
      const isOld = wire !== this.#current;
      // The old server may be cut off, so its "no responders" says nothing about a peer.
      if (isOld && (noResponders || filter === undefined || !this.#subscriptions.has(subscription))) return;
      if (filter === undefined || noResponders || filter.admits(isOld ? "old" : "new", subject, data))
        handler(subject, data, noResponders);
    });
  }
}
