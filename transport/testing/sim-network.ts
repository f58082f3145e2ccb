import { type Clock, type Logger, type Random, silentLogger } from "#runtime";
import type { ServerWire, WireHandler } from "../wire.ts";

/** The properties of the one-way link from one host to another. */
export interface SimLink {
  /** The delay of each message is drawn uniformly from this range. */
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** Probabilities per message. A real NATS connection neither duplicates nor reorders. */
  readonly loss: number;
  readonly duplicate: number;
  readonly reorder: number;
  /** Maximum additional delay of a duplicate. */
  readonly duplicateLateMs: number;
  /** Bandwidth; messages queue behind each other. Infinity means unlimited. */
  readonly bytesPerMs: number;
  /** True if the link drops every message. */
  readonly cut: boolean;
}

export const calmLink: SimLink = {
  delayMsMin: 0.1,
  delayMsMax: 0.5,
  loss: 0,
  duplicate: 0,
  reorder: 0,
  duplicateLateMs: 0,
  bytesPerMs: Number.POSITIVE_INFINITY,
  cut: false,
};

export interface SimNetworkOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger?: Logger;
  /** NATS's `max_payload`; default 1 MiB. */
  readonly maxPayloadBytes?: number;
  /** The backlog of a paused host beyond which the server disconnects it. Defaults to 64 MiB. */
  readonly maxPendingBytes?: number;
  /** Default properties of all links, applied over `calmLink`. */
  readonly link?: Partial<SimLink>;
  /** Range of the reconnect delay. Defaults to 50 to 120 ms, as measured with NATS. */
  readonly reconnectMsMin?: number;
  readonly reconnectMsMax?: number;
}

interface Subscription {
  readonly wire: SimWire;
  readonly handler: WireHandler;
}

interface Delivery {
  readonly subscription: Subscription;
  readonly subject: string;
  readonly data: Uint8Array;
  readonly noResponders: boolean;
  /** For a further handler of one wire. It uses no bandwidth, because a real wire receives a message once. */
  readonly isCopy?: boolean;
}

/** The messages in flight from one wire to another, in order. */
interface Pipe {
  readonly queue: Delivery[];
  /** Arrival time of the last message. `busyUntilMs` is when the link has finished transmitting it. */
  lastAtMs: number;
  busyUntilMs: number;
  /** True if either end has disconnected, which loses the messages in flight. */
  broken: boolean;
}

/** Message counters for tests and reports. */
export interface SimNetworkStats {
  published: number;
  delivered: number;
  lost: number;
  duplicated: number;
  reordered: number;
  noResponders: number;
}

/**
 * Simulates a NATS server and its client connections under an injected clock. By default, delivery is at most
 * once and ordered between two connections. Each wire belongs to a host, and faults are injected between
 * hosts. The same seed and the same calls produce the same run.
 */
export class SimNetwork {
  readonly stats: SimNetworkStats = {
    published: 0,
    delivered: 0,
    lost: 0,
    duplicated: 0,
    reordered: 0,
    noResponders: 0,
  };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly maxPayloadBytes: number;
  readonly #random: Random;
  readonly #maxPendingBytes: number;
  readonly #reconnectMs: readonly [number, number];
  #default: SimLink;
  readonly #links = new Map<string, SimLink>();
  readonly #wires = new Set<SimWire>();
  /** Keyed by subject, whose last token may be `*`. */
  readonly #subscriptions = new Map<string, Set<Subscription>>();
  readonly #pipes = new Map<SimWire, Map<SimWire, Pipe>>();
  readonly #paused = new Set<string>();
  /** Hosts that are cut off from the server without either side noticing. */
  readonly #isolated = new Set<string>();
  readonly #cutRoutes = new Set<string>();
  #up = true;

  constructor(options: SimNetworkOptions) {
    this.clock = options.clock;
    this.logger = options.logger ?? silentLogger;
    this.#random = options.random;
    this.maxPayloadBytes = options.maxPayloadBytes ?? 1024 * 1024;
    this.#maxPendingBytes = options.maxPendingBytes ?? 64 * 1024 * 1024;
    this.#reconnectMs = [options.reconnectMsMin ?? 50, options.reconnectMsMax ?? 120];
    this.#default = { ...calmLink, ...options.link };
  }

  /**
   * Creates a connection of `host`. It connects asynchronously, once the server is up.
   * @param server - its URL and name. All servers act as one, except for `cutRoutes`.
   */
  wire(host: string, server = ""): ServerWire {
    const wire = new SimWire(this, host, server);
    this.#wires.add(wire);
    this.clock.soon(() => this.#connect(wire));
    return wire;
  }

  // ---- Fault injection

  /** Changes every link that `setLink` has not overridden. */
  setDefaultLink(link: Partial<SimLink>): void {
    this.#default = { ...this.#default, ...link };
  }

  /** Changes the link from one host to another. The reverse direction is not affected. */
  setLink(from: string, to: string, link: Partial<SimLink>): void {
    this.#links.set(`${from}>${to}`, { ...this.#link(from, to), ...link });
  }

  /** Cuts the link from each host in `from` to each host in `to`, and by default the reverse links too. */
  partition(from: readonly string[], to: readonly string[], bothWays = true): void {
    for (const a of from) {
      for (const b of to) {
        if (a === b) continue;
        this.setLink(a, b, { cut: true });
        if (bothWays) this.setLink(b, a, { cut: true });
      }
    }
  }

  /**
   * Silently cuts a host off from the server in both directions, like a pulled cable. Its connection and
   * subscriptions remain, so other hosts get no "no responders".
   */
  isolate(host: string): void {
    this.#isolated.add(host);
  }

  /** Cuts the routes between a server and others. As in NATS, no third server forwards their messages. */
  cutRoutes(server: string, others: readonly string[]): void {
    for (const other of others) this.#cutRoutes.add(`${server}>${other}`).add(`${other}>${server}`);
  }

  /** Removes all partitions, pauses and link overrides. Lost messages stay lost. */
  heal(): void {
    this.#links.clear();
    this.#isolated.clear();
    this.#cutRoutes.clear();
    for (const host of [...this.#paused]) this.resume(host);
  }

  /** Stops a host's reads. Its messages queue up, and the server disconnects it beyond `maxPendingBytes`. */
  pause(host: string): void {
    this.#paused.add(host);
  }

  resume(host: string): void {
    if (!this.#paused.delete(host)) return;
    for (const wire of this.#wires) {
      if (wire.host !== host) continue;
      for (const delivery of wire.takeHeld()) this.#deliver(delivery);
    }
  }

  /** Drops the connections of a host. They reconnect automatically. */
  disconnect(host: string): void {
    for (const wire of this.#wires) if (wire.host === host) this.#drop(wire);
  }

  /** Kills the server: all connections drop, and messages in flight are lost. */
  stopServer(): void {
    this.#up = false;
    for (const wire of this.#wires) this.#drop(wire);
  }

  /** Restarts the server. Each connection returns after its own random delay. */
  startServer(): void {
    if (this.#up) return;
    this.#up = true;
    for (const wire of this.#wires) this.#reconnectLater(wire);
  }

  #drop(wire: SimWire): void {
    if (!wire.connected) return;
    wire.setConnected(false);
    this.#breakPipesTo(wire);
    this.#breakPipesFrom(wire);
    this.clock.soon(() => wire.notifyStatus());
    this.#reconnectLater(wire);
  }

  #reconnectLater(wire: SimWire): void {
    if (!this.#up) return;
    const [min, max] = this.#reconnectMs;
    this.clock.after(this.#between(min, max), () => this.#connect(wire));
  }

  #connect(wire: SimWire): void {
    if (!this.#up || wire.closed || wire.connected) return;
    wire.setConnected(true);
    wire.notifyStatus();
  }

  // ---- Called by `SimWire`

  addSubscription(subject: string, subscription: Subscription): () => void {
    const at = this.#subscriptions.get(subject) ?? new Set();
    this.#subscriptions.set(subject, at.add(subscription));
    return () => {
      at.delete(subscription);
    };
  }

  remove(wire: SimWire): void {
    this.#wires.delete(wire);
    this.#breakPipesTo(wire);
    // Messages that the wire published before it closed have reached the server and are still delivered.
    this.#pipes.delete(wire);
    for (const at of this.#subscriptions.values()) {
      for (const subscription of at) if (subscription.wire === wire) at.delete(subscription);
    }
  }

  publish(from: SimWire, subject: string, data: Uint8Array, reply: string | undefined): void {
    this.stats.published++;
    if (this.#isolated.has(from.host)) {
      this.stats.lost++;
      return;
    }
    const listeners = this.#matching(subject, from);
    for (const subscription of listeners) {
      const isCopy = listeners.find(({ wire }) => wire === subscription.wire) !== subscription;
      this.#route(from, { subscription, subject, data, noResponders: false, isCopy });
    }
    if (listeners.length > 0 || reply === undefined) return;
    for (const subscription of this.#matching(reply, from)) {
      if (subscription.wire !== from) continue;
      this.stats.noResponders++;
      this.#route(from, { subscription, subject: reply, data: new Uint8Array(0), noResponders: true });
    }
  }

  /** The matching subscriptions of connected wires; the server forgets those of a dropped connection. */
  #matching(subject: string, from: SimWire): Subscription[] {
    const wildcard = `${subject.slice(0, subject.lastIndexOf(".") + 1)}*`;
    const found: Subscription[] = [];
    for (const key of [subject, wildcard]) {
      for (const subscription of this.#subscriptions.get(key) ?? []) {
        const { connected, server } = subscription.wire;
        const isCut = server !== from.server && this.#cutRoutes.has(`${from.server}>${server}`);
        if (connected && !isCut) found.push(subscription);
      }
    }
    return found;
  }

  #route(from: SimWire, delivery: Delivery): void {
    const to = delivery.subscription.wire;
    // A "no responders" reply comes from the server itself, so no link between hosts applies.
    const link = delivery.noResponders
      ? { ...this.#default, loss: 0, cut: false }
      : this.#link(from.host, to.host);
    if (link.cut || this.#isolated.has(to.host) || this.#random.chance(link.loss)) {
      this.stats.lost++;
      return;
    }
    this.#schedule(from, delivery, link);
    if (!this.#random.chance(link.duplicate)) return;
    this.stats.duplicated++;
    const { duplicateLateMs } = link;
    this.#schedule(from, delivery, link, duplicateLateMs > 0 ? this.#between(0, duplicateLateMs) : 0);
  }

  #schedule(from: SimWire, delivery: Delivery, link: SimLink, lateMs = 0): void {
    const nowMs = this.clock.nowMs();
    const to = delivery.subscription.wire;
    const pipe = this.#pipe(from, to);
    const bytes = delivery.isCopy === true ? 0 : delivery.data.length;
    pipe.busyUntilMs = Math.max(pipe.busyUntilMs, nowMs) + bytes / link.bytesPerMs;
    const atMs = pipe.busyUntilMs + this.#between(link.delayMsMin, link.delayMsMax);
    const arrive = (arrived: Delivery): void => {
      if (!pipe.broken && !this.#isolated.has(to.host)) this.#deliver(arrived);
      else this.stats.lost++;
    };
    if (this.#random.chance(link.reorder) || lateMs > 0) {
      this.stats.reordered++;
      this.clock.after(atMs - nowMs + lateMs, () => arrive(delivery));
      return;
    }
    // The queue decides the order, not the timers: rounding can make equal arrival times differ.
    pipe.lastAtMs = Math.max(pipe.lastAtMs, atMs);
    pipe.queue.push(delivery);
    this.clock.after(pipe.lastAtMs - nowMs, () => {
      const next = pipe.queue.shift();
      if (next !== undefined) arrive(next);
    });
  }

  #deliver(delivery: Delivery): void {
    const { wire, handler } = delivery.subscription;
    if (wire.closed) return;
    if (this.#paused.has(wire.host)) {
      if (wire.hold(delivery) > this.#maxPendingBytes) this.#drop(wire);
      return;
    }
    this.stats.delivered++;
    try {
      handler(delivery.subject, delivery.data, delivery.noResponders);
    } catch (error) {
      this.logger.error({ err: error, subject: delivery.subject }, "a wire handler threw");
    }
  }

  #pipe(from: SimWire, to: SimWire): Pipe {
    const pipes = this.#pipes.get(from) ?? new Map<SimWire, Pipe>();
    this.#pipes.set(from, pipes);
    const pipe = pipes.get(to) ?? { queue: [], lastAtMs: 0, busyUntilMs: 0, broken: false };
    pipes.set(to, pipe);
    return pipe;
  }

  #breakPipesTo(wire: SimWire): void {
    for (const pipes of this.#pipes.values()) {
      const pipe = pipes.get(wire);
      if (pipe !== undefined) pipe.broken = true;
      pipes.delete(wire);
    }
  }

  #breakPipesFrom(wire: SimWire): void {
    for (const pipe of this.#pipes.get(wire)?.values() ?? []) pipe.broken = true;
    this.#pipes.delete(wire);
  }

  #link(from: string, to: string): SimLink {
    return this.#links.get(`${from}>${to}`) ?? this.#default;
  }

  /** Draws whole microseconds, so that sums are identical on every machine. */
  #between(minMs: number, maxMs: number): number {
    const spanMicros = Math.max(0, Math.round((maxMs - minMs) * 1000));
    return minMs + this.#random.below(spanMicros + 1) / 1000;
  }
}

class SimWire implements ServerWire {
  readonly host: string;
  readonly server: string;
  readonly serverName: string;
  readonly serverVersion: string = "simulated";
  readonly #network: SimNetwork;
  #connected = false;
  #notifiedConnected = false;
  #epoch = 0;
  #closed = false;
  #held: Delivery[] = [];
  #heldBytes = 0;
  readonly #statusHandlers = new Set<(connected: boolean) => void>();

  constructor(network: SimNetwork, host: string, server: string) {
    this.#network = network;
    this.host = host;
    this.server = server;
    this.serverName = server;
  }

  get connected(): boolean {
    return this.#connected;
  }

  get closed(): boolean {
    return this.#closed;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get maxPayloadBytes(): number {
    return this.#network.maxPayloadBytes;
  }

  publish(subject: string, data: Uint8Array, reply?: string): boolean {
    if (!this.#connected || data.length > this.maxPayloadBytes) return false;
    this.#network.publish(this, subject, data, reply);
    return true;
  }

  subscribe(subject: string, handler: WireHandler): () => void {
    return this.#network.addSubscription(subject, { wire: this, handler });
  }

  onStatus(handler: (connected: boolean) => void): () => void {
    this.#statusHandlers.add(handler);
    return () => {
      this.#statusHandlers.delete(handler);
    };
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#connected = false;
    this.#statusHandlers.clear();
    this.#network.remove(this);
    return Promise.resolve();
  }

  setConnected(connected: boolean): void {
    this.#connected = connected;
    if (connected) this.#epoch++;
    this.#held = [];
    this.#heldBytes = 0;
  }

  /** Notifies the status handlers if the status has changed since the last notification. */
  notifyStatus(): void {
    if (this.#notifiedConnected === this.#connected) return;
    this.#notifiedConnected = this.#connected;
    for (const handler of [...this.#statusHandlers]) {
      try {
        handler(this.#connected);
      } catch (error) {
        this.#network.logger.error({ err: error }, "a wire status handler threw");
      }
    }
  }

  /** Buffers a message for a paused host and returns the size of the backlog in bytes. */
  hold(delivery: Delivery): number {
    this.#held.push(delivery);
    this.#heldBytes += delivery.data.length;
    return this.#heldBytes;
  }

  takeHeld(): Delivery[] {
    const held = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    return held;
  }
}
