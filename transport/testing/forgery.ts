import {
  asBuffer,
  flagFenced,
  flagFragment,
  flagHeartbeat,
  flagJoin,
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
 * Packets as a peer with a bug might send them (R40), made out of real ones: for tests and for the search for packets
 * that do harm.
 * @module
 */
export interface PacketMessage {
  readonly channel: Channel;
  readonly body: Uint8Array;
}

const flagsOfOtherLayouts = flagHeartbeat | flagJoin | flagFragment;

/** Where the numbers of a sound packet's header begin: after four texts and the sync point. */
function numbersAt(packet: Buffer): number {
  let at = 2;
  for (let text = 0; text < 4; text++) at += 1 + (packet[at] ?? 0);
  return packet[0] === syncPointVersion ? at + syncPointBytes : at;
}

/** Those of a packet that holds whole messages; none of any other. */
export function messagesOf(packet: Uint8Array): PacketMessage[] {
  const bytes = asBuffer(packet);
  const messages: PacketMessage[] = [];
  if (((bytes[1] ?? 0) & flagsOfOtherLayouts) !== 0) return messages;
  readMessages(bytes, numbersAt(bytes) + numbersBytes, (channel, body) => {
    if (channel !== undefined) messages.push({ channel, body });
  });
  return messages;
}

/** The header of `packet`, with other messages behind it. */
export function withMessages(packet: Uint8Array, messages: readonly PacketMessage[]): Buffer {
  const bytes = asBuffer(packet);
  const head = bytes.subarray(0, numbersAt(bytes) + numbersBytes);
  const bodyBytes = messages.reduce((sum, { body }) => sum + messageHeaderBytes + body.length, 0);
  const forged = Buffer.alloc(head.length + bodyBytes);
  head.copy(forged);
  forged[1] = (bytes[1] ?? 0) & flagFenced;
  let at = head.length;
  for (const { channel, body } of messages) at = writeMessage(forged, at, channel, body);
  return forged;
}

/** Likewise, in pieces of `step` bytes. */
export function withFragments(
  packet: Uint8Array,
  messages: readonly PacketMessage[],
  step: number,
): Buffer[] {
  const bytes = asBuffer(packet);
  const head = Buffer.from(bytes.subarray(0, numbersAt(bytes) + numbersBytes));
  head[1] = flagFragment | ((bytes[1] ?? 0) & flagFenced);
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

/** `packet` as if its source had sent so many bytes before. */
export function withPosition(packet: Uint8Array, position: number): Buffer {
  const forged = Buffer.from(packet);
  forged.writeDoubleLE(position, numbersAt(forged) + 4);
  return forged;
}

/** `packet` as if another process had sent it. */
export function withBoot(packet: Uint8Array): Buffer {
  const forged = Buffer.from(packet);
  const clusterAt = 2;
  const destinationAt = clusterAt + 1 + (forged[clusterAt] ?? 0);
  const bootAt = destinationAt + 1 + (forged[destinationAt] ?? 0);
  forged[bootAt + 1] = (forged[bootAt + 1] ?? 0) ^ 1;
  return forged;
}

/** Makes the process behind `wire` look like one without a fence, which neither sends nor receives notices. */
export function withoutFence(wire: Wire): Wire {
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
      if (isNotice(data)) return wire.connected;
      data[1] = (data[1] ?? 0) & ~flagFenced;
      return wire.publish(subject, data, reply);
    },
    subscribe: (pattern, handler) =>
      wire.subscribe(pattern, (subject, data, noResponders) => {
        if (!isNotice(data)) handler(subject, data, noResponders);
      }),
    onStatus: (handler) => wire.onStatus(handler),
    close: () => wire.close(),
  };
}
