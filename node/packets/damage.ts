import type { Message } from "#raft/core";
import type { GroupMessage } from "#raft/host";
import type { Random } from "#runtime";
import {
  messagesOf,
  type PacketMessage,
  withBoot,
  withMessages,
  withPosition,
} from "#transport/testing/forgery";
import { raftBody, raftMessagesOf } from "./wiretap.ts";

/** Boundary values. */
const extremes = [0, 1, 2 ** 16, 2 ** 31, 2 ** 32 - 1, 2 ** 40, 2 ** 48 - 1, Number.MAX_SAFE_INTEGER];
const numbers = ["term", "index", "commit", "logTerm", "rejectHint", "from", "to"] as const;

/**
 * Corrupts a packet as a buggy peer might. Statements about a replica's disk are made impossible, never
 * merely false: Raft cannot detect a plausible lie, such as an acknowledgement of a lost entry or a vote that
 * was never cast.
 */
export function damage(packet: Uint8Array, random: Random): Uint8Array {
  const messages = messagesOf(packet);
  if (messages.length === 0 || random.chance(0.1)) return damageHeader(packet, random);
  const hit = random.below(messages.length);
  const others = messages.map((message, at) =>
    at === hit ? damageMessage(message, packet, random) : message,
  );
  return withMessages(packet, others);
}

function damageHeader(packet: Uint8Array, random: Random): Uint8Array {
  switch (random.below(4)) {
    case 0:
      return withBoot(packet);
    case 1:
      return withPosition(packet, pick(extremes, random));
    case 2:
      return packet.subarray(0, random.below(packet.length));
    default:
      return damageBytes(packet.subarray(0, 120), random);
  }
}

function damageMessage(message: PacketMessage, packet: Uint8Array, random: Random): PacketMessage {
  if (message.channel !== "raft") return { ...message, body: damageBytes(message.body, random) };
  const found = raftMessagesOf(packet);
  const hit = random.below(found.length);
  return { ...message, body: raftBody(found.map((one, at) => (at === hit ? damageRaft(one, random) : one))) };
}

function damageRaft(one: GroupMessage, random: Random): GroupMessage {
  const { message } = one;
  if (message.entries !== undefined && random.chance(0.5)) {
    const entries = message.entries.map((entry) => ({ ...entry, data: damageStart(entry.data, random) }));
    return { ...one, message: { ...message, entries } };
  }
  const field = pick(numbers, random);
  const changed: Message = { ...message, [field]: pick(extremes, random) };
  return { ...one, message: changed };
}

/** Makes the entry undecodable. An entry that merely changed would be a different, valid write. */
function damageStart(data: Uint8Array, random: Random): Uint8Array {
  const damaged = Uint8Array.from(data);
  damaged[0] = 100 + random.below(100);
  return damaged;
}

/** Truncates or extends the bytes, or changes a few. */
export function damageBytes(bytes: Uint8Array, random: Random): Uint8Array {
  if (random.chance(0.2)) return bytes.subarray(0, random.below(bytes.length + 1));
  const longer = random.chance(0.2) ? random.below(200) : 0;
  const damaged = Buffer.concat([bytes, Buffer.alloc(longer, random.below(256))]);
  for (let flips = 1 + random.below(4); flips > 0 && damaged.length > 0; flips--)
    damaged[random.below(damaged.length)] = random.chance(0.5) ? 0xff : random.below(256);
  return damaged;
}

export function pick<T>(from: readonly T[], random: Random): T {
  return from[random.below(from.length)] as T;
}
