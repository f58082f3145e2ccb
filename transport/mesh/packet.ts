import { type Address, type BootId, type ClusterId, shortText } from "#proto";
import type { Channel } from "../transport.ts";
import type { SyncPoint } from "./lineage.ts";

/**
 * The packet layout, encoded by hand because it is on the hot path of every node. Numbers are little-endian.
 *
 * ```
 * u8 version | u8 flags
 * u8 length, cluster id | u8 length, destination | u8 length, source's boot id
 * u8 length, destination's boot id as known to the source (length 0 if unknown)
 * in version 3: f64 sequence | u32 check, the source's sync point
 * u32 source's connection epoch | f64 position | u32 granted window | f64 acknowledged position
 * with `flagFragment`: u32 packet number | u16 index | u16 count | u32 bytes per fragment | u32 total
 * then the heartbeat's body, or messages, each: u8 channel | u32 length | body
 * ```
 *
 * The source's address is the last token of the subject, where a NATS server can enforce it. The version also
 * covers the layout of message bodies: a node drops packets of a version that it does not know.
 */
const packetVersion = 2;
/** Version 2 with a sync point. Sent only to a process whose own packets have `flagLineage`. */
export const syncPointVersion = 3;

export const flagHeartbeat = 1;
export const flagFragment = 2;
/** Requests an immediate acknowledgement. */
export const flagProbe = 4;
/** Join traffic, which has a different layout. The mesh ignores it. */
export const flagJoin = 8;
/** With `flagJoin`: a notice, not a request to join. */
export const flagNotice = 16;
/** The source has a `LineageCheck` and reads `syncPointVersion`. */
export const flagLineage = 32;
/** The source has no CPU time for further reads. A hint for routers. */
export const flagSaturated = 64;

export const syncPointBytes = 12;
export const numbersBytes = 24;
export const fragmentBytes = 16;
/** Channel and length, which precede each message. */
export const messageHeaderBytes = 5;

/** Limit of messages per packet. Each message costs the receiver some work, however small it is (R40). */
export const messagesMax = 256;

/**
 * Limit of a packet, even if the server allows more, because a packet is processed without yielding (R40). A
 * larger message is fragmented, and shares its fragments with no other message.
 */
export const packetBytesMax: number = 1024 * 1024;

const channels: readonly Channel[] = ["raft", "request", "response", "bulk", "event"];
const channelCodes: Readonly<Record<Channel, number>> = {
  raft: 0,
  request: 1,
  response: 2,
  bulk: 3,
  event: 4,
};

export interface Fragment {
  /** Sequence number among the fragmented packets of one source and lane. */
  readonly packet: number;
  readonly index: number;
  readonly count: number;
  /** Size of every fragment but the last. */
  readonly step: number;
  /** Total size of all fragments. */
  readonly total: number;
}

export interface Header {
  readonly flags: number;
  readonly boot: BootId;
  /** The boot id that the acknowledgement is meant for; "" if the source does not know the destination's. */
  readonly knownBoot: BootId;
  /** The source's connection epoch. */
  readonly epoch: number;
  /** Bytes that the source has sent to this destination, including this packet. */
  readonly position: number;
  /** The window that the source grants to the destination. */
  readonly grantBytes: number;
  /** The last position that the source has received from the destination. */
  readonly acked: number;
  readonly syncPoint: SyncPoint | undefined;
  readonly fragment: Fragment | undefined;
  readonly bodyStart: number;
}

/** Why a packet's header was rejected. */
export type HeaderFault =
  | { readonly fault: "version" | "destination" | "malformed" }
  | { readonly fault: "cluster"; readonly cluster: ClusterId };

/**
 * Encodes the part of the header that is constant until the destination restarts, with space for a sync
 * point.
 */
export function headerPrefix(
  cluster: ClusterId,
  destination: Address,
  boot: BootId,
  knownBoot: BootId,
  hasSyncPoint = false,
): Buffer {
  const texts = [cluster, destination, boot, knownBoot].map((text) => Buffer.from(text, "latin1"));
  const parts = texts.flatMap((text) => [Buffer.of(text.length), text]);
  if (hasSyncPoint) parts.push(Buffer.alloc(syncPointBytes));
  return Buffer.concat([Buffer.of(hasSyncPoint ? syncPointVersion : packetVersion, 0), ...parts]);
}

export interface HeaderNumbers {
  readonly flags: number;
  readonly epoch: number;
  readonly position: number;
  readonly grantBytes: number;
  readonly acked: number;
  /** Written if the prefix has space for it. */
  readonly syncPoint?: SyncPoint | undefined;
}

export function isNotice(packet: Uint8Array): boolean {
  return packet[1] === (flagJoin | flagNotice);
}

export function headerBytes(prefix: Buffer, fragmented: boolean): number {
  return prefix.length + numbersBytes + (fragmented ? fragmentBytes : 0);
}

/** Writes a header at the start of `target` and returns the offset of the body. */
export function writeHeader(
  target: Buffer,
  prefix: Buffer,
  numbers: HeaderNumbers,
  fragment?: Fragment,
): number {
  target.set(prefix, 0);
  target[1] = numbers.flags | (fragment === undefined ? 0 : flagFragment);
  if (prefix[0] === syncPointVersion && numbers.syncPoint !== undefined) {
    const checkAt = target.writeDoubleLE(numbers.syncPoint.sequence, prefix.length - syncPointBytes);
    target.writeUInt32LE(numbers.syncPoint.check, checkAt);
  }
  let at = target.writeUInt32LE(numbers.epoch, prefix.length);
  at = target.writeDoubleLE(numbers.position, at);
  at = target.writeUInt32LE(numbers.grantBytes, at);
  at = target.writeDoubleLE(numbers.acked, at);
  return fragment === undefined ? at : writeFragment(target, at, fragment);
}

/** Writes the additional header fields of a fragment and returns the offset of its data. */
export function writeFragment(target: Buffer, start: number, fragment: Fragment): number {
  let at = target.writeUInt32LE(fragment.packet, start);
  at = target.writeUInt16LE(fragment.index, at);
  at = target.writeUInt16LE(fragment.count, at);
  at = target.writeUInt32LE(fragment.step, at);
  return target.writeUInt32LE(fragment.total, at);
}

/** Writes one message and returns the offset of the next. */
export function writeMessage(target: Buffer, at: number, channel: Channel, body: Uint8Array): number {
  const bodyAt = writeMessageHeader(target, at, channel, body.length);
  target.set(body, bodyAt);
  return bodyAt + body.length;
}

/** @returns the offset of the body */
export function writeMessageHeader(target: Buffer, at: number, channel: Channel, bodyBytes: number): number {
  target[at] = channelCodes[channel];
  target.writeUInt32LE(bodyBytes, at + 1);
  return at + messageHeaderBytes;
}

/** Parses and validates the headers of packets addressed to one node of one cluster. */
export class HeaderReader {
  /** The encoded cluster id and destination that each packet must have, so one comparison checks both. */
  readonly #expected: Buffer;
  readonly #clusterBytes: number;

  constructor(cluster: ClusterId, self: Address) {
    const prefix = headerPrefix(cluster, self, "", "");
    this.#expected = prefix.subarray(2, prefix.length - 2);
    this.#clusterBytes = cluster.length;
  }

  /** Reads a packet's header. It never throws, whatever the bytes of `packet` are. */
  read(packet: Buffer): Header | HeaderFault {
    if (packet.length < 2) return { fault: "malformed" };
    if (packet[0] !== packetVersion && packet[0] !== syncPointVersion) return { fault: "version" };
    const expected = this.#expected;
    const identityEnd = 2 + expected.length;
    if (packet.length < identityEnd || expected.compare(packet, 2, identityEnd) !== 0) {
      return this.#mismatch(packet);
    }
    const boot = readText(packet, identityEnd);
    if (boot === undefined || boot.length === 0) return { fault: "malformed" };
    const knownBootAt = identityEnd + 1 + boot.length;
    const knownBoot = readText(packet, knownBootAt);
    if (knownBoot === undefined) return { fault: "malformed" };
    return readNumbers(packet, knownBootAt + 1 + knownBoot.length, boot, knownBoot);
  }

  #mismatch(packet: Buffer): HeaderFault {
    const cluster = readText(packet, 2);
    if (cluster === undefined) return { fault: "malformed" };
    const same =
      cluster.length === this.#clusterBytes &&
      this.#expected.compare(packet, 2, 3 + cluster.length, 0, 1 + cluster.length) === 0;
    if (!same) return { fault: "cluster", cluster };
    return { fault: readText(packet, 3 + cluster.length) === undefined ? "malformed" : "destination" };
  }
}

function readNumbers(packet: Buffer, at: number, boot: BootId, knownBoot: BootId): Header | HeaderFault {
  const flags = packet[1] ?? 0;
  const start = packet[0] === syncPointVersion ? at + syncPointBytes : at;
  let bodyStart = start + numbersBytes;
  if (packet.length < bodyStart) return { fault: "malformed" };
  const position = packet.readDoubleLE(start + 4);
  const acked = packet.readDoubleLE(start + 16);
  if (!isPosition(position) || !isPosition(acked)) return { fault: "malformed" };
  const syncPoint =
    start === at ? undefined : { sequence: packet.readDoubleLE(at), check: packet.readUInt32LE(at + 8) };
  if (syncPoint !== undefined && !isPosition(syncPoint.sequence)) return { fault: "malformed" };
  let fragment: Fragment | undefined;
  if ((flags & flagFragment) !== 0) {
    fragment = readFragment(packet, bodyStart);
    if (fragment === undefined) return { fault: "malformed" };
    bodyStart += fragmentBytes;
  }
  const grantBytes = packet.readUInt32LE(start + 12);
  const epoch = packet.readUInt32LE(start);
  return { flags, boot, knownBoot, epoch, position, grantBytes, acked, syncPoint, fragment, bodyStart };
}

/** Accepts only a consistent fragment header, so that fragments neither overlap nor leave gaps. */
function readFragment(packet: Buffer, at: number): Fragment | undefined {
  const bodyBytes = packet.length - at - fragmentBytes;
  if (bodyBytes < 1) return undefined;
  const fragment = {
    packet: packet.readUInt32LE(at),
    index: packet.readUInt16LE(at + 4),
    count: packet.readUInt16LE(at + 6),
    step: packet.readUInt32LE(at + 8),
    total: packet.readUInt32LE(at + 12),
  };
  const { index, count, step, total } = fragment;
  if (step === 0 || index >= count || count !== Math.ceil(total / step)) return undefined;
  const expected = index === count - 1 ? total - index * step : step;
  return bodyBytes === expected ? fragment : undefined;
}

/**
 * Calls `visit` with a view of each message in `bytes`. The channel is undefined if this build does not know
 * it.
 * @returns false if the bytes end inside a message or hold more than `countMax` messages; the earlier
 *   messages have been visited
 */
export function readMessages(
  bytes: Buffer,
  start: number,
  visit: (channel: Channel | undefined, body: Uint8Array) => void,
  countMax: number = messagesMax,
): boolean {
  let at = start;
  for (let count = 0; at < bytes.length; count++) {
    if (count === countMax || bytes.length - at < messageHeaderBytes) return false;
    const length = bytes.readUInt32LE(at + 1);
    const bodyStart = at + messageHeaderBytes;
    if (bytes.length - bodyStart < length) return false;
    visit(channels[bytes[at] ?? 255], plainView(bytes, bodyStart, length));
    at = bodyStart + length;
  }
  return true;
}

/** Returns a plain `Uint8Array`, because `Buffer.slice` would return a view where callers expect a copy. */
export function plainView(bytes: Buffer, start: number, length: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + start, length);
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function readText(packet: Buffer, at: number): string | undefined {
  const length = packet[at];
  if (length === undefined || packet.length < at + 1 + length) return undefined;
  return shortText(packet, at + 1, at + 1 + length);
}

function isPosition(value: number): boolean {
  return value >= 0 && Number.isSafeInteger(value);
}
