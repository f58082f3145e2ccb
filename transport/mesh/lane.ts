import type { Address } from "#proto";
import type { Wire, WireHandler } from "../wire.ts";
import type { TransportLimits } from "./limits.ts";
import { Link, type LinkContext } from "./link.ts";
import { inboxSubject, isAddress, type LaneName, packetSubject } from "./subjects.ts";

/** A source that has sent nothing for this long loses its share of the receive window. */
const idleAfterMs = 60_000;
const fragmentsAgeMsMax = 5_000;

export interface LaneOptions extends Omit<LinkContext, "isSaturated" | "grantBytes" | "totalSent"> {
  readonly name: LaneName;
  readonly clusterName: string;
  readonly self: Address;
}

/** One connection of a mesh (`main` or `bulk`), with a `Link` for each peer that uses it. */
export class Lane {
  readonly name: LaneName;
  readonly wire: Wire;
  /** Monotonic time; meaningless while disconnected. */
  connectedAtMs = 0;
  readonly #options: LaneOptions;
  readonly #context: LinkContext;
  readonly #links = new Map<Address, Link>();
  #dirty: Link[] = [];
  #stop: (() => void)[] = [];

  constructor(options: LaneOptions) {
    this.name = options.name;
    this.wire = options.wire;
    this.#options = options;
    this.#context = { ...options, grantBytes: options.limits.windowBytes, totalSent: 0, isSaturated: false };
    this.#shareWindow(0);
  }

  setSaturated(isSaturated: boolean): void {
    this.#context.isSaturated = isSaturated;
  }

  start(onMessage: WireHandler, onStatus: (connected: boolean) => void): void {
    const { name, clusterName, self } = this.#options;
    this.#stop = [
      this.wire.onStatus(onStatus),
      this.wire.subscribe(inboxSubject(name, clusterName, self), onMessage),
    ];
  }

  stop(): void {
    for (const stop of this.#stop) stop();
    this.#stop = [];
  }

  canAddress(address: Address): boolean {
    return this.#links.has(address) || isAddress(address);
  }

  link(address: Address): Link {
    const known = this.#links.get(address);
    if (known !== undefined) return known;
    const { name, clusterName, self } = this.#options;
    // "No responders" arrives in our inbox as if from the peer, which identifies that peer (R21).
    const reply = name === "main" ? packetSubject(name, clusterName, self, address) : undefined;
    const link = new Link(this.#context, address, packetSubject(name, clusterName, address, self), reply);
    this.#links.set(address, link);
    return link;
  }

  links(): MapIterator<Link> {
    return this.#links.values();
  }

  get hasBytesInFlight(): boolean {
    return this.links().some(({ inFlightBytes }) => inFlightBytes > 0);
  }

  markDirty(link: Link): void {
    if (link.dirty) return;
    link.dirty = true;
    this.#dirty.push(link);
  }

  flush(): void {
    if (this.#dirty.length === 0) return;
    const links = this.#dirty;
    this.#dirty = [];
    for (const link of links) {
      link.dirty = false;
      if (this.wire.connected) link.flush();
    }
  }

  /** A reconnect counts as message loss: queues are dropped here, and windows are reset in `onConnected`. */
  onDisconnected(): void {
    for (const link of this.#links.values()) {
      this.#options.stats.lostOnDisconnect += link.dropQueue();
    }
  }

  onConnected(nowMs: number): void {
    this.connectedAtMs = nowMs;
    for (const link of this.#links.values()) link.resetWindow();
  }

  setLimits(limits: TransportLimits): void {
    this.#context.limits = limits;
    this.#shareWindow(this.#links.size);
  }

  /**
   * Removes idle links and divides the receive window among the remaining ones.
   * @param keep - addresses that are never removed
   * @returns the removed addresses
   */
  sweep(nowMs: number, keep: ReadonlySet<Address>): Address[] {
    const removed: Address[] = [];
    let sources = 0;
    for (const link of this.#links.values()) {
      link.expireFragments(nowMs - fragmentsAgeMsMax, () => this.#options.stats.dropped.reassembly++);
      // A link that has never received a packet starts its idle period now.
      link.lastReceivedMs ??= nowMs;
      if (nowMs - link.lastReceivedMs < idleAfterMs || keep.has(link.address) || link.queuedMessages > 0) {
        sources++;
        continue;
      }
      this.#links.delete(link.address);
      removed.push(link.address);
    }
    this.#shareWindow(sources);
    return removed;
  }

  /**
   * Divides half of the server's buffer for this connection among the sources (R28). With very many sources,
   * their minimum windows exceed it.
   */
  #shareWindow(sources: number): void {
    const { windowBytes, minWindowBytes, natsMaxPendingBytes } = this.#context.limits;
    const share = Math.floor(natsMaxPendingBytes / 2 / Math.max(1, sources));
    this.#context.grantBytes = Math.max(minWindowBytes, Math.min(windowBytes, share));
  }
}
