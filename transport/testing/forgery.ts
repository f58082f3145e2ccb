import {
  asBuffer,
  flagFragment,
  flagHeartbeat,
  flagJoin,
  flagLineage,
  fragmentBytes,
  isNotice,
  messageHeaderBytes,
  numbersBytes,
  readMessages,
  syncPointBytes,
  syncPointVersion,
  writeFragment,
  writeMessage,
} from "../mesh/packet.ts";
import type { Channel } from "../transport.ts";
import type { Wire } from "../wire.ts";

/**
 * Derives from real packets the ones that a faulty peer might send (R40). Used by tests and the packet
 * fuzzer.
 * @module
 */
export interface PacketMessage {
  readonly channel: Channel;
  readonly body: Uint8Array;
}

const flagsOfOtherLayouts = flagHeartbeat | flagJoin | flagFragment;

/** Offset of the numeric header fields of a valid packet, after four strings and the sync point. */
function numbersAt(packet: Buffer): number {
  let at = 2;
  for (let text = 0; text < 4; text++) at += 1 + (packet[at] ?? 0);
  return packet[0] === syncPointVersion ? at + syncPointBytes : at;
}

/** Returns the messages of a packet; none for a heartbeat, a join packet or a fragment. */
export function messagesOf(packet: Uint8Array): PacketMessage[] {
  const bytes = asBuffer(packet);
  const messages: PacketMessage[] = [];
  if (((bytes[1] ?? 0) & flagsOfOtherLayouts) !== 0) return messages;
  readMessages(bytes, numbersAt(bytes) + numbersBytes, (channel, body) => {
    if (channel !== undefined) messages.push({ channel, body });
  });
  return messages;
}

/** Builds a packet with the header of `packet` and different messages. */
export function withMessages(packet: Uint8Array, messages: readonly PacketMessage[]): Buffer {
  const bytes = asBuffer(packet);
  const head = bytes.subarray(0, numbersAt(bytes) + numbersBytes);
  const bodyBytes = messages.reduce((sum, { body }) => sum + messageHeaderBytes + body.length, 0);
  const forged = Buffer.alloc(head.length + bodyBytes);
  head.copy(forged);
  forged[1] = (bytes[1] ?? 0) & flagLineage;
  let at = head.length;
  for (const { channel, body } of messages) at = writeMessage(forged, at, channel, body);
  return forged;
}

/** Like `withMessages`, but in fragments of `step` bytes. */
export function withFragments(
  packet: Uint8Array,
  messages: readonly PacketMessage[],
  step: number,
): Buffer[] {
  const bytes = asBuffer(packet);
  const head = Buffer.from(bytes.subarray(0, numbersAt(bytes) + numbersBytes));
  head[1] = flagFragment | ((bytes[1] ?? 0) & flagLineage);
  const whole = Buffer.alloc(messages.reduce((sum, { body }) => sum + messageHeaderBytes + body.length, 0));
  let end = 0;
  for (const { channel, body } of messages) end = writeMessage(whole, end, channel, body);
  const count = Math.ceil(whole.length / step);
  return Array.from({ length: count }, (_, index) => {
    const numbers = Buffer.alloc(fragmentBytes);
    writeFragment(numbers, 0, { packet: 0xffffffff, index, count, step, total: whole.length });
    return Buffer.concat([head, numbers, whole.subarray(index * step, (index + 1) * step)]);
  });
}

/** Copies `packet` with a different window position. Join traffic has none, and stays as it is. */
export function withPosition(packet: Uint8Array, position: number): Buffer {
  const forged = Buffer.from(packet);
  if (((forged[1] ?? 0) & flagJoin) === 0) forged.writeDoubleLE(position, numbersAt(forged) + 4);
  return forged;
}

/** Copies `packet` with a different boot id of the source. */
export function withBoot(packet: Uint8Array): Buffer {
  const forged = Buffer.from(packet);
  const clusterAt = 2;
  const destinationAt = clusterAt + 1 + (forged[clusterAt] ?? 0);
  const bootAt = destinationAt + 1 + (forged[destinationAt] ?? 0);
  forged[bootAt + 1] = (forged[bootAt + 1] ?? 0) ^ 1;
  return forged;
}

/** Whether the packet belongs to a poll of the clocks. Its topic follows four bytes of headers. */
export function isClockNotice(data: Uint8Array): boolean {
  return isNotice(data) && Buffer.from(data.subarray(4, 9)).toString("latin1") === "clock";
}

/** Makes the process behind `wire` look like one without a lineage check, which lacks its notices. */
export function withoutLineageCheck(wire: Wire): Wire {
  return {
    get connected() {
      return wire.connected;
    },
    get epoch() {
      return wire.epoch;
    },
    get maxPayloadBytes() {
      return wire.maxPayloadBytes;
    },
    publish: (subject, data, reply) => {
      if (isClockNotice(data)) return wire.publish(subject, data, reply);
      if (isNotice(data)) return wire.connected;
      data[1] = (data[1] ?? 0) & ~flagLineage;
      return wire.publish(subject, data, reply);
    },
    subscribe: (pattern, handler) =>
      wire.subscribe(pattern, (subject, data, noResponders) => {
        if (!isNotice(data) || isClockNotice(data)) handler(subject, data, noResponders);
      }),
    onStatus: (handler) => wire.onStatus(handler),
    close: () => wire.close(),
  };
}
