import type { Address, BootId, ClusterId } from "#proto";
import {
  type Cancel,
  type Clock,
  invariant,
  type Logger,
  reportException,
  untilNextMultiple,
} from "#runtime";
import {
  type Channel,
  type Priority,
  restFactor,
  type Sender,
  type SendResult,
  type Transport,
  type TransportEvent,
} from "../transport.ts";
import type { Wire } from "../wire.ts";
import { Lane } from "./lane.ts";
import { defaultLimits, type TransportLimits } from "./limits.ts";
import type { LineageCheck } from "./lineage.ts";
import {
  asBuffer,
  flagHeartbeat,
  flagJoin,
  flagLineage,
  flagProbe,
  flagSaturated,
  type Header,
  HeaderReader,
  packetBytesMax,
  plainView,
  readMessages,
} from "./packet.ts";
import { type AbsenceRule, type Doubt, PeerTable } from "./peers.ts";
import { type DropReason, TransportStats } from "./stats.ts";
import { isAddress, type LaneName, sourceOf } from "./subjects.ts";

export interface MeshOptions {
  /** Part of every subject. */
  readonly clusterName: string;
  readonly clusterId: ClusterId;
  readonly self: Address;
  /**
   * The boot id of this process. Create at most one mesh per boot id and address, because window positions
   * never restart.
   */
  readonly boot: BootId;
  readonly wire: Wire;
  /** A dedicated connection for the `bulk` channel. By default that channel shares `wire`. */
  readonly bulkWire?: Wire;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Set on nodes; absent on stateless routers. */
  readonly lineage?: LineageCheck;
  /** Default 100. */
  readonly heartbeatMs?: number;
  /**
   * When "no responders" marks a peer as absent (R21). Defaults: a lease of 200 ms and a connection age of
   * 600 ms.
   */
  readonly absence?: Partial<AbsenceRule>;
  readonly limits?: Partial<TransportLimits>;
}

type MessageHandler = (from: Sender, body: Uint8Array) => void;

/**
 * Rounds of local delivery per poll: enough for two request-response pairs. Further messages wait for the
 * next poll.
 */
const localRoundsMax = 4;
/** Heartbeats between two sweeps for idle links. */
const sweepEveryHeartbeats = 10;
const dropLogEveryMs = 1_000;

/**
 * The packet layer: implements `Transport` over any `Wire`. It uses only the injected clock and never awaits.
 * It owns its wires, so `close` closes them.
 */
export class Mesh implements Transport {
  readonly self: Address;
  readonly stats: TransportStats = new TransportStats();
  readonly #sender: Sender;
  readonly #options: MeshOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #heartbeatMs: number;
  #limits: TransportLimits;
  readonly #main: Lane;
  readonly #bulk: Lane;
  readonly #lanes: readonly Lane[];
  readonly #peers: PeerTable;
  readonly #reader: HeaderReader;
  readonly #handlers = new Map<Channel, MessageHandler>();
  readonly #eventHandlers: ((event: TransportEvent) => void)[] = [];
  readonly #burstHandlers: (() => void)[] = [];
  readonly #heartbeatHandlers: MessageHandler[] = [];
  readonly #foreignHandlers: ((from: Address, cluster: ClusterId) => void)[] = [];
  readonly #nextDropLogMs = new Map<DropReason, number>();
  #heartbeatPeers: ReadonlySet<Address> = new Set();
  #heartbeatBody: () => Uint8Array | undefined = () => undefined;
  #heartbeatCount = 0;
  #isResting = false;
  #cancelHeartbeat: Cancel = () => {};
  readonly #flushHooks: (() => void)[] = [];
  #local: { readonly channel: Channel; readonly body: Uint8Array }[] = [];
  /** An automatic flush is scheduled. It also delivers the messages that this node sent to itself. */
  #flushScheduled = false;
  /** `expectFlush` has announced a flush after the next poll. */
  #flushExpected = false;
  #burstOpen = false;
  #closed = false;

  constructor(options: MeshOptions) {
    invariant(isAddress(options.self), "an address must be a single subject token");
    invariant(options.boot.length > 0, "the boot id must not be empty");
    this.self = options.self;
    this.#options = options;
    this.#sender = { address: options.self, boot: options.boot };
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#heartbeatMs = options.heartbeatMs ?? 100;
    this.#limits = { ...defaultLimits, ...options.limits };
    this.#peers = new PeerTable({ leaseMs: 200, minConnectionAgeMs: 600, ...options.absence });
    this.#reader = new HeaderReader(options.clusterId, options.self);
    this.#main = this.#lane("main", options.wire);
    this.#bulk = options.bulkWire === undefined ? this.#main : this.#lane("bulk", options.bulkWire);
    this.#lanes = this.#bulk === this.#main ? [this.#main] : [this.#main, this.#bulk];
    for (const lane of this.#lanes) this.#start(lane);
    this.#scheduleHeartbeat();
  }

  get maxMessageBytes(): number {
    return this.#limits.maxMessageBytes;
  }

  get connected(): boolean {
    return !this.#closed && this.#main.wire.connected;
  }

  #lane(name: LaneName, wire: Wire): Lane {
    const { clusterName, clusterId, self, boot, lineage } = this.#options;
    return new Lane({
      name,
      clusterName,
      cluster: clusterId,
      self,
      boot,
      wire,
      stats: this.stats,
      clock: this.#clock,
      lineage,
      limits: this.#limits,
    });
  }

  #start(lane: Lane): void {
    lane.start(
      (subject, data, noResponders) => this.#onWire(lane, subject, data, noResponders),
      (connected) => this.#onStatus(lane, connected),
    );
    if (!lane.wire.connected) return;
    // The event is deferred so that handlers registered right after construction receive it.
    const { epoch } = lane.wire;
    lane.connectedAtMs = this.#clock.nowMs();
    this.#clock.soon(() => {
      if (lane.wire.connected && lane.wire.epoch === epoch) this.#onStatus(lane, true);
    });
  }

  /** Changes the limits, for example after a change of `max_value_bytes` (R29). */
  setLimits(limits: Partial<TransportLimits>): void {
    this.#limits = { ...this.#limits, ...limits };
    for (const lane of this.#lanes) lane.setLimits(this.#limits);
  }

  send(to: Address, channel: Channel, body: Uint8Array, priority: Priority = "normal"): SendResult {
    if (body.length > this.#limits.maxMessageBytes) return "too_large";
    if (this.#closed) return "disconnected";
    if (to === this.self) {
      this.#local.push({ channel, body });
      this.#scheduleFlush();
      return "queued";
    }
    const lane = channel === "bulk" ? this.#bulk : this.#main;
    // The address may come from a peer's message (R40).
    if (!lane.wire.connected || !lane.canAddress(to)) return "disconnected";
    const link = lane.link(to);
    if (priority === "normal" && !link.admits(channel, body.length)) {
      this.stats.windowStalls++;
      return "window_full";
    }
    link.enqueue(channel, body);
    lane.markDirty(link);
    this.#scheduleFlush();
    return "queued";
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.#clock.soon(() => this.#deliverAndFlush());
  }

  /**
   * Delivers local messages and flushes, repeatedly, so that a local request gets its response without
   * another poll.
   */
  #deliverAndFlush(): void {
    for (let round = 0; round < localRoundsMax; round++) {
      this.#deliverLocal();
      if (this.#flushExpected) {
        // The announced flush may carry responses for this node too, so run again after it.
        this.#clock.soon(() => {
          this.flush();
          this.#deliverAndFlush();
        });
        return;
      }
      this.flush();
      if (this.#local.length === 0) break;
    }
    this.#flushScheduled = false;
    if (this.#local.length > 0) this.#scheduleFlush();
  }

  flush(): void {
    this.#flushExpected = false;
    for (const hook of this.#flushHooks) hook();
    for (const lane of this.#lanes) lane.flush();
  }

  expectFlush(): void {
    this.#flushExpected = true;
  }

  onFlush(hook: () => void): () => void {
    this.#flushHooks.unshift(hook);
    return () => this.#scheduleFlush();
  }

  handle(channel: Channel, handler: MessageHandler): void {
    invariant(!this.#handlers.has(channel), `channel ${channel} already has a handler`);
    this.#handlers.set(channel, handler);
  }

  onEvent(handler: (event: TransportEvent) => void): void {
    this.#eventHandlers.push(handler);
  }

  onBurstEnd(handler: () => void): void {
    this.#burstHandlers.push(handler);
  }

  onHeartbeat(handler: MessageHandler): void {
    this.#heartbeatHandlers.push(handler);
  }

  /** Reports each dropped packet that came from a different cluster with the same name (R1, R30). */
  onForeignCluster(handler: (from: Address, cluster: ClusterId) => void): void {
    this.#foreignHandlers.push(handler);
  }

  heartbeat(peers: readonly Address[], body: () => Uint8Array | undefined): void {
    const hadPeers = this.#heartbeatPeers.size > 0;
    this.#heartbeatPeers = new Set(peers.filter((peer) => peer !== this.self));
    this.#heartbeatBody = body;
    if (!hadPeers && !this.#closed) this.#scheduleHeartbeat();
    this.#sendHeartbeats();
  }

  setResting(isResting: boolean): void {
    this.#isResting = isResting;
    if (isResting || this.#closed) return;
    this.#scheduleHeartbeat();
    this.#sendHeartbeats();
  }

  lastSeenMs(peer: Address): number | undefined {
    return peer === this.self ? this.#clock.nowMs() : this.#peers.lastSeenMs(peer);
  }

  /** Sets `flagSaturated` in all further packets, or clears it. */
  setSaturated(isSaturated: boolean): void {
    for (const lane of this.#lanes) lane.setSaturated(isSaturated);
  }

  /** Whether the latest packet of a peer had `flagSaturated`. */
  isPeerSaturated(peer: Address): boolean {
    return this.#peers.isSaturated(peer);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.flush();
    this.#closed = true;
    this.#cancelHeartbeat();
    for (const lane of this.#lanes) lane.stop();
    await Promise.all(this.#lanes.map((lane) => lane.wire.close()));
  }

  #onStatus(lane: Lane, connected: boolean): void {
    if (this.#closed) return;
    if (!connected) {
      lane.onDisconnected();
      if (lane === this.#main) this.#emit({ kind: "disconnected" });
      return;
    }
    lane.onConnected(this.#clock.nowMs());
    if (lane !== this.#main) return;
    this.#peers.resetAbsence();
    this.#emit({ kind: "connected", epoch: lane.wire.epoch });
    this.#sendHeartbeats();
  }

  #emit(event: TransportEvent): void {
    for (const handler of this.#eventHandlers) {
      this.#guard("event", this.self, () => handler(event));
    }
  }

  /** Runs a handler and catches its exceptions, which would otherwise stop the wire's reader. */
  #guard(what: string, from: Address, run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#onHandlerError(error, what, from);
    }
  }

  #onHandlerError(err: unknown, what: string, from: Address): void {
    this.stats.dropped.handler_threw++;
    reportException(this.#logger, "transport", { err, from, what }, "a transport handler threw");
  }

  // ---- Receiving

  #onWire(lane: Lane, subject: string, data: Uint8Array, noResponders: boolean): void {
    if (this.#closed) return;
    const from = sourceOf(subject);
    if (noResponders) {
      if (lane === this.#main) this.#onNoResponders(from);
      return;
    }
    const packet = asBuffer(data);
    if (((packet[1] ?? 0) & flagJoin) !== 0) return;
    this.stats.packetsReceived++;
    this.stats.bytesReceived += packet.length;
    if (packet.length > packetBytesMax || !isAddress(from)) return this.#drop("malformed", from);
    const header = this.#reader.read(packet);
    if ("fault" in header) {
      this.#drop(header.fault, from);
      if (header.fault !== "cluster") return;
      const { cluster } = header;
      for (const handler of this.#foreignHandlers) this.#guard("cluster", from, () => handler(from, cluster));
      return;
    }
    if (from !== this.self) this.#onPacket(lane, from, header, packet);
    else this.#drop("malformed", from);
  }

  #onPacket(lane: Lane, from: Address, header: Header, packet: Buffer): void {
    const { lineage } = this.#options;
    // First, so that a rejected process does not displace the current one in the peer table.
    if ((header.flags & flagLineage) !== 0 && lineage?.admit(from, header.boot, header.syncPoint) === false) {
      this.#drop("unverified_boot", from);
      return;
    }
    const nowMs = this.#clock.nowMs();
    const epoch = lane === this.#main ? lane.wire.epoch : undefined;
    const peerStatus = this.#peers.onPacket(from, header.boot, nowMs, epoch);
    const sender = this.#peers.sender(from);
    if (peerStatus === "stale" || sender === undefined) {
      this.#drop("stale_boot", from);
      return;
    }
    this.#peers.setSaturated(from, (header.flags & flagSaturated) !== 0);
    const link = lane.link(from);
    const reconnected = link.onHeader(header, nowMs);
    if (peerStatus === "up")
      for (const each of this.#lanes) each.link(from).forgetProcessOtherThan(header.boot);
    // Two processes at one address receive the same packets. Each must count only the votes and
    // acknowledgements that are meant for it, and serve only its own requests (R1). An acknowledgement tells
    // the sender which process is here.
    const isForOther =
      lineage !== undefined && header.knownBoot !== "" && header.knownBoot !== this.#sender.boot;
    if (isForOther) link.ackDue = true;
    if (link.ackDue) {
      lane.markDirty(link);
      this.#scheduleFlush();
    }
    this.#openBurst();
    if (peerStatus === "up") this.#emit({ kind: "peer_up", peer: sender });
    if (reconnected && lane === this.#main) this.#emit({ kind: "peer_reconnected", address: from });
    if ((header.flags & flagHeartbeat) !== 0) {
      this.stats.heartbeatsReceived++;
      const body = plainView(packet, header.bodyStart, packet.length - header.bodyStart);
      for (const handler of this.#heartbeatHandlers)
        this.#guard("heartbeat", from, () => handler(sender, body));
      return;
    }
    if (isForOther) {
      this.#drop("other_process", from);
      return;
    }
    // A response to an earlier process of this node may carry a request id that has since been reused.
    const acceptResponses = header.knownBoot === this.#sender.boot;
    if (header.fragment === undefined) {
      this.#deliver(sender, packet, header.bodyStart, acceptResponses);
      return;
    }
    this.stats.fragmentsReceived++;
    const piece = packet.subarray(header.bodyStart);
    const reassembled = link.reassemble(header.fragment, piece, nowMs, () => this.#drop("reassembly", from));
    if (reassembled === undefined) return;
    this.stats.packetsReassembled++;
    this.#deliver(sender, reassembled, 0, acceptResponses, 1);
  }

  #deliver(sender: Sender, bytes: Buffer, start: number, acceptResponses: boolean, countMax?: number): void {
    const visit = (channel: Channel | undefined, body: Uint8Array): void => {
      if (channel === undefined) this.#drop("unknown_channel", sender.address);
      else if (channel === "response" && !acceptResponses) this.#drop("stale_response", sender.address);
      else {
        this.stats.messagesReceived++;
        this.#dispatch(channel, sender, body);
      }
    };
    const complete = readMessages(bytes, start, visit, countMax);
    if (!complete) this.#drop("malformed", sender.address);
  }

  #dispatch(channel: Channel, sender: Sender, body: Uint8Array): void {
    const handler = this.#handlers.get(channel);
    if (handler === undefined) {
      this.#drop("unhandled", sender.address);
      return;
    }
    try {
      handler(sender, body);
    } catch (error) {
      this.#onHandlerError(error, channel, sender.address);
    }
  }

  #deliverLocal(): void {
    const messages = this.#local;
    if (messages.length === 0) return;
    this.#local = [];
    if (this.#closed) return;
    for (const { channel, body } of messages) {
      this.stats.messagesLocal++;
      this.#dispatch(channel, this.#sender, plainView(asBuffer(body), 0, body.length));
    }
    if (!this.#burstOpen) this.#endBurst();
  }

  /**
   * A burst ends after the next poll. By then every packet that was waiting in the socket has been
   * dispatched, even if that took several reads. This adds no latency, because a Raft turn would not start
   * before that poll.
   */
  #openBurst(): void {
    if (this.#burstOpen) return;
    this.#burstOpen = true;
    this.#clock.soon(() => {
      this.#burstOpen = false;
      this.#endBurst();
    });
  }

  #endBurst(): void {
    if (this.#closed) return;
    for (const handler of this.#burstHandlers) this.#guard("burst end", this.self, handler);
  }

  #onNoResponders(address: Address): void {
    this.stats.noRespondersReceived++;
    const nowMs = this.#clock.nowMs();
    const { wire, connectedAtMs } = this.#main;
    const doubt = this.#peers.noResponders(address, nowMs, wire.epoch, nowMs - connectedAtMs);
    if (doubt === undefined) return;
    if (doubt.reports === 1) {
      this.#emit({ kind: "peer_doubted", address });
      this.#clock.after(doubt.waitMs / 2, () => this.#probe(address, doubt));
      this.#clock.after(doubt.waitMs, () => {
        doubt.isDue = true;
        this.#probe(address, doubt);
      });
    }
    if (!doubt.isDue) return;
    // After a stall of this process, the report may be old, and followed by a packet from the peer (R15).
    this.#clock.soon(() => {
      if (!this.#closed && this.#peers.conclude(address, doubt)) this.#emit({ kind: "peer_absent", address });
    });
  }

  /** Causes a further report, or a packet from the peer, without waiting for the next heartbeat. */
  #probe(address: Address, doubt: Doubt): void {
    if (!this.#closed && this.#peers.isOpen(address, doubt)) this.#main.link(address).sendControl(flagProbe);
  }

  #drop(reason: DropReason, from: Address): void {
    this.stats.dropped[reason]++;
    const nowMs = this.#clock.nowMs();
    if (nowMs < (this.#nextDropLogMs.get(reason) ?? Number.NEGATIVE_INFINITY)) return;
    this.#nextDropLogMs.set(reason, nowMs + dropLogEveryMs);
    this.#logger.warn({ from, reason, total: this.stats.dropped[reason] }, "dropped a packet");
  }

  // ---- Heartbeats

  /** A stall causes one late heartbeat, rather than one for each that was missed (R15). */
  #scheduleHeartbeat(): void {
    const isIdle = this.#heartbeatPeers.size === 0 && !this.#lanes.some((lane) => lane.hasBytesInFlight);
    const intervalMs = this.#heartbeatMs * (this.#isResting || isIdle ? restFactor : 1);
    this.#cancelHeartbeat();
    this.#cancelHeartbeat = this.#clock.after(untilNextMultiple(this.#clock, intervalMs), () =>
      this.#onHeartbeatTimer(),
    );
  }

  #onHeartbeatTimer(): void {
    if (this.#closed) return;
    this.#scheduleHeartbeat();
    const suppressed = !this.#sendHeartbeats() && this.#heartbeatPeers.size > 0;
    for (const lane of this.#lanes) {
      if (!lane.wire.connected || suppressed) continue;
      for (const link of lane.links())
        link.tick(lane === this.#main && this.#heartbeatPeers.has(link.address));
    }
    this.#heartbeatCount++;
    if (this.#heartbeatCount % sweepEveryHeartbeats === 0) this.#sweep();
  }

  /**
   * @returns false if nothing was sent, for example because the wire is disconnected or heartbeats are
   *   suppressed (R8)
   */
  #sendHeartbeats(): boolean {
    const { wire } = this.#main;
    if (this.#closed || !wire.connected || this.#heartbeatPeers.size === 0) return false;
    let body: Uint8Array | undefined;
    this.#guard("heartbeat body", this.self, () => {
      body = this.#heartbeatBody();
    });
    if (body === undefined) return false;
    for (const peer of this.#heartbeatPeers) this.#main.link(peer).sendHeartbeat(flagHeartbeat, body);
    return true;
  }

  #sweep(): void {
    const nowMs = this.#clock.nowMs();
    const forgotten = this.#main.sweep(nowMs, this.#heartbeatPeers);
    if (this.#bulk !== this.#main) this.#bulk.sweep(nowMs, this.#heartbeatPeers);
    for (const address of forgotten) this.#peers.forget(address);
  }
}
