import type { Address, BootId, ClusterId } from "#proto";
import type { Clock } from "#runtime";
import type { Channel } from "../transport.ts";
import type { Wire } from "../wire.ts";
import { CongestionWindow } from "./congestion-window.ts";
import type { TransportLimits } from "./limits.ts";
import type { LineageCheck } from "./lineage.ts";
import {
  type Fragment,
  flagLineage,
  flagProbe,
  flagSaturated,
  type Header,
  headerBytes,
  headerPrefix,
  messageHeaderBytes,
  messagesMax,
  packetBytesMax,
  writeHeader,
  writeMessage,
  writeMessageHeader,
} from "./packet.ts";
import { Reassembly } from "./reassembly.ts";
import type { TransportStats } from "./stats.ts";

/**
 * After this many heartbeat intervals without an acknowledgement, even a few bytes in flight are presumed
 * lost.
 */
const stalledTicksMax = 4;

const largeBytesMin = 64 * 1024;
/** A large request is rejected while more than this fraction of the window is in use. */
const largeRequestShare = 1 / 4;

/** State shared by all links of one connection. */
export interface LinkContext {
  readonly cluster: ClusterId;
  readonly boot: BootId;
  readonly wire: Wire;
  readonly stats: TransportStats;
  readonly clock: Clock;
  readonly lineage: LineageCheck | undefined;
  limits: TransportLimits;
  /** See `flagSaturated`. */
  isSaturated: boolean;
  /** The window that this node currently grants to each source. */
  grantBytes: number;
  /** Bytes sent over all links. A new link starts at this position, so that positions never decrease. */
  totalSent: number;
}

/**
 * The state between this process and one address over one connection: the send queue, the flow-control
 * windows of both directions, and incomplete fragmented messages.
 *
 * Flow control (R28): each packet carries `position`, a count of the bytes sent to the destination that never
 * decreases within a process. The receiver echoes the last position that it saw as a cumulative
 * acknowledgement. A lost packet or a wrong position (R40) therefore cannot stall the window: the next packet
 * or heartbeat supersedes it. A new connection epoch on either side resets the window.
 */
export class Link {
  readonly address: Address;
  /** True while queued messages or a due acknowledgement wait for the next flush. */
  dirty = false;
  ackDue = false;
  lastReceivedMs: number | undefined;
  readonly #context: LinkContext;
  readonly #subject: string;
  readonly #reply: string | undefined;
  #prefix: Buffer;
  #knownBoot: BootId = "";
  #peerEpoch = 0;
  #channels: Channel[] = [];
  #bodies: Uint8Array[] = [];
  #queuedBytes = 0;
  #bytesSinceLargeRequest = 0;
  #sent: number;
  #acked: number;
  #ackedAtTick: number;
  /** Consecutive calls of `tick` that found bytes in flight and no new acknowledgement. */
  #stalledTicks = 0;
  #windowBytes: number;
  readonly #congestion: CongestionWindow;
  #received = 0;
  #ackSent = 0;
  #fragmentedPackets = 0;
  readonly #reassembly = new Reassembly();

  /** @param reply - the subject on which the server reports "no responders" */
  constructor(context: LinkContext, address: Address, subject: string, reply: string | undefined) {
    this.#context = context;
    this.address = address;
    this.#subject = subject;
    this.#reply = reply;
    this.#congestion = new CongestionWindow(context.clock);
    this.#prefix = headerPrefix(context.cluster, address, context.boot, "");
    this.#sent = context.totalSent;
    this.#acked = this.#sent;
    this.#ackedAtTick = this.#sent;
    this.#windowBytes = Math.min(context.limits.windowBytes, context.limits.minWindowBytes);
  }

  get queuedMessages(): number {
    return this.#bodies.length;
  }

  get #packetBytesMax(): number {
    return Math.min(packetBytesMax, this.#context.wire.maxPayloadBytes);
  }

  get inFlightBytes(): number {
    return this.#sent - this.#acked;
  }

  /**
   * Whether a message of normal priority may be queued. With nothing in flight, any message may (R28).
   *
   * A large request needs most of the window to be free: it starts new work, and must not crowd out the Raft
   * appends that complete earlier writes (R42). A busy leader's appends never leave that much free, so to
   * prevent starvation one large request is exempt after each half window of other traffic.
   */
  admits(channel: Channel, bodyBytes: number): boolean {
    const usedBytes = this.#sent - this.#acked + this.#queuedBytes;
    const congestionBytes = Math.max(this.#congestion.bytes, this.#context.limits.minWindowBytes);
    const windowBytes = Math.min(this.#windowBytes, congestionBytes);
    if (isLargeRequest(channel, bodyBytes)) {
      const isDue = this.#bytesSinceLargeRequest >= windowBytes / 2;
      if (!isDue && usedBytes > windowBytes * largeRequestShare) return false;
    }
    return usedBytes === 0 || usedBytes + messageHeaderBytes + bodyBytes <= windowBytes;
  }

  enqueue(channel: Channel, body: Uint8Array): void {
    this.#channels.push(channel);
    this.#bodies.push(body);
    this.#queuedBytes += messageHeaderBytes + body.length;
    if (isLargeRequest(channel, body.length)) this.#bytesSinceLargeRequest = 0;
    else this.#bytesSinceLargeRequest += body.length;
  }

  /** Discards the queue and returns the number of messages lost. */
  dropQueue(): number {
    const lost = this.#bodies.length;
    this.#channels = [];
    this.#bodies = [];
    this.#queuedBytes = 0;
    return lost;
  }

  /** Reopens the window: whatever was in flight over an earlier connection is lost. */
  resetWindow(): void {
    this.#acked = this.#sent;
    this.#congestion.reset();
    this.#reassembly.clear();
  }

  /** Sends the queue in as few packets as possible. A message that exceeds one packet is fragmented. */
  flush(): void {
    const channels = this.#channels;
    const bodies = this.#bodies;
    if (bodies.length === 0) {
      if (this.ackDue) this.sendControl(0);
      return;
    }
    this.#channels = [];
    this.#bodies = [];
    this.#queuedBytes = 0;
    const capacityBytes = this.#packetBytesMax - headerBytes(this.#prefix, false);
    let first = 0;
    let bytes = 0;
    for (let next = 0; next < bodies.length; next++) {
      const messageBytes = messageHeaderBytes + (bodies[next]?.length ?? 0);
      if (next > first && (bytes + messageBytes > capacityBytes || next - first === messagesMax)) {
        this.#sendMessages(channels, bodies, first, next, bytes, capacityBytes);
        first = next;
        bytes = 0;
      }
      bytes += messageBytes;
    }
    this.#sendMessages(channels, bodies, first, bodies.length, bytes, capacityBytes);
  }

  #sendMessages(
    channels: readonly Channel[],
    bodies: readonly Uint8Array[],
    first: number,
    end: number,
    bytes: number,
    capacityBytes: number,
  ): void {
    this.#context.stats.messagesSent += end - first;
    // Only a message that is alone can exceed a packet.
    if (bytes > capacityBytes)
      return this.#sendFragments(channels[first] as Channel, bodies[first] as Uint8Array);
    const packet = Buffer.allocUnsafe(bytes + headerBytes(this.#prefix, false));
    let at = this.#writeHeader(packet, 0);
    for (let i = first; i < end; i++) {
      const body = bodies[i];
      const channel = channels[i];
      if (body !== undefined && channel !== undefined) at = writeMessage(packet, at, channel, body);
    }
    this.#publish(packet, true);
  }

  /** Copies each piece of a message straight from its body. The first piece begins with its header. */
  #sendFragments(channel: Channel, body: Uint8Array): void {
    const header = headerBytes(this.#prefix, true);
    const step = this.#packetBytesMax - header;
    const total = messageHeaderBytes + body.length;
    const count = Math.ceil(total / step);
    const packet = this.#fragmentedPackets++ >>> 0;
    for (let index = 0; index < count; index++) {
      const [from, to] = [index * step, Math.min((index + 1) * step, total)];
      const bytes = Buffer.allocUnsafe(header + to - from);
      let at = this.#writeHeader(bytes, 0, { packet, index, count, step, total });
      if (index === 0) at = writeMessageHeader(bytes, at, channel, body.length);
      bytes.set(body.subarray(Math.max(0, from - messageHeaderBytes), to - messageHeaderBytes), at);
      this.#context.stats.fragmentsSent++;
      this.#publish(bytes, true);
    }
  }

  /** Sends a header-only packet: an acknowledgement or a probe. It does not count against the window. */
  sendControl(flags: number): void {
    const packet = Buffer.allocUnsafe(headerBytes(this.#prefix, false));
    this.#writeHeader(packet, flags, undefined, 0);
    if (this.#publish(packet, false)) this.#context.stats.acksSent++;
  }

  sendHeartbeat(flags: number, body: Uint8Array): void {
    const packet = Buffer.allocUnsafe(headerBytes(this.#prefix, false) + body.length);
    packet.set(body, this.#writeHeader(packet, flags, undefined, 0));
    if (this.#publish(packet, false)) this.#context.stats.heartbeatsSent++;
  }

  #writeHeader(target: Buffer, flags: number, fragment?: Fragment, counted = target.length): number {
    const { wire, grantBytes, lineage, isSaturated } = this.#context;
    const position = this.#sent + counted;
    const numbers = {
      flags: flags | (lineage === undefined ? 0 : flagLineage) | (isSaturated ? flagSaturated : 0),
      epoch: wire.epoch,
      position,
      grantBytes,
      acked: this.#received,
      syncPoint: lineage?.syncPoint,
    };
    return writeHeader(target, this.#prefix, numbers, fragment);
  }

  #publish(packet: Buffer, counted: boolean): boolean {
    const { wire, stats } = this.#context;
    if (!wire.publish(this.#subject, packet, this.#reply)) return false;
    stats.packetsSent++;
    stats.bytesSent += packet.length;
    this.ackDue = false;
    this.#ackSent = this.#received;
    if (counted) {
      this.#sent += packet.length;
      this.#context.totalSent += packet.length;
      this.#congestion.sent(packet.length, this.#sent);
    }
    return true;
  }

  /**
   * Updates both directions from a received header. The caller must already have dropped packets of
   * superseded processes.
   * @returns true if the already known process has reconnected
   */
  onHeader(header: Header, nowMs: number): boolean {
    this.lastReceivedMs = nowMs;
    const reconnected = header.boot === this.#knownBoot && header.epoch > this.#peerEpoch;
    if (header.boot !== this.#knownBoot) {
      this.#knownBoot = header.boot;
      const { cluster, boot, lineage } = this.#context;
      const hasSyncPoint = lineage !== undefined && (header.flags & flagLineage) !== 0;
      this.#prefix = headerPrefix(cluster, this.address, boot, header.boot, hasSyncPoint);
      this.#received = 0;
      this.#ackSent = 0;
      this.#peerEpoch = header.epoch;
      this.resetWindow();
    } else if (reconnected) {
      this.#peerEpoch = header.epoch;
      this.resetWindow();
    }
    this.#windowBytes = Math.min(this.#context.limits.windowBytes, header.grantBytes);
    if (header.knownBoot === this.#context.boot && header.acked > this.#acked) {
      // A position beyond `#sent` can only acknowledge data from before this link was created.
      if (header.acked <= this.#sent) {
        this.#acked = header.acked;
        this.#congestion.acknowledged(header.acked, this.#windowBytes);
      }
    }
    this.#received = header.position;
    const probed = (header.flags & flagProbe) !== 0;
    if (probed || Math.abs(this.#received - this.#ackSent) >= this.#context.grantBytes / 4)
      this.ackDue = true;
    return reconnected;
  }

  /**
   * Another connection has shown that `boot` holds the address now. What this link knows about an earlier
   * process is void: the new one would drop packets that name the earlier boot id, or that have a layout it
   * cannot read.
   */
  forgetProcessOtherThan(boot: BootId): void {
    if (this.#knownBoot === boot || this.#knownBoot === "") return;
    this.#knownBoot = "";
    this.#prefix = headerPrefix(this.#context.cluster, this.address, this.#context.boot, "");
    this.resetWindow();
  }

  reassemble(fragment: Fragment, piece: Buffer, nowMs: number, onDropped: () => void): Buffer | undefined {
    const limitBytes = 2 * this.#context.limits.maxMessageBytes;
    return this.#reassembly.add(fragment, piece, nowMs, limitBytes, onDropped);
  }

  /**
   * Runs once per heartbeat interval. Sends a pending acknowledgement, and probes a stalled window so that
   * tail loss cannot close it permanently (R28). A window that is at least half full is probed at once. A
   * smaller tail may still be in flight, so it is probed after a few intervals; it would block a message that
   * needs nearly the whole window.
   * @param sendsHeartbeats - true if this peer gets heartbeats, which already serve as acknowledgement and
   *   probe
   */
  tick(sendsHeartbeats: boolean): void {
    const inFlightBytes = this.#sent - this.#acked;
    const stalled = inFlightBytes > 0 && this.#acked === this.#ackedAtTick;
    this.#stalledTicks = stalled ? this.#stalledTicks + 1 : 0;
    this.#ackedAtTick = this.#acked;
    if (sendsHeartbeats) return;
    const lost = inFlightBytes >= this.#windowBytes / 2 || this.#stalledTicks >= stalledTicksMax;
    if (stalled && lost) this.sendControl(flagProbe);
    else if (this.ackDue || this.#received !== this.#ackSent) this.sendControl(0);
  }

  expireFragments(beforeMs: number, onDropped: () => void): void {
    this.#reassembly.expire(beforeMs, onDropped);
  }
}

function isLargeRequest(channel: Channel, bodyBytes: number): boolean {
  return channel === "request" && bodyBytes > largeBytesMin;
}
