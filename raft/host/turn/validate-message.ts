import { confContextCodec, ProtocolError } from "#proto";
import { ConfChangeError, decodeConfChange, type Entry, type Message } from "#raft/core";
import type { Group } from "../group/group.ts";

/**
 * The maximum term increase in one message. Each election takes a good part of a second, so no replica misses
 * this many. The bound keeps a bad message from exhausting the terms that a log row can hold.
 */
const termIncreaseMax = 2 ** 24;
/** The maximum term for an uninitialised replica, which has no term to compare with. */
const firstTermMax = 2 ** 40;

/**
 * Validates an incoming Raft message before it is stepped. Rejects a message that would violate a
 * precondition of the core or persist invalid state (R40). This is not authentication: a valid message may be
 * forged, but cannot crash the node.
 * @returns the reason for rejection, or undefined if the message is valid
 */
export function validateMessage(group: Group, message: Message): string | undefined {
  const { core } = group;
  const { kind, term } = message;
  if (term > (group.initialised ? core.term + termIncreaseMax : firstTermMax)) return "term is too far ahead";
  // The core handles messages from older terms safely.
  if (term < core.term) return undefined;
  switch (kind) {
    case "append":
      return validateLeader(group, message) ?? validateAppend(group, message);
    case "heartbeat":
      // A leader's heartbeat commits only entries that this replica has acknowledged.
      if ((message.commit ?? 0) > core.lastIndex) return "commit index is past the end of the log";
      return validateLeader(group, message);
    case "snapshot":
    case "timeoutNow":
      return validateLeader(group, message);
    case "vote":
    case "preVote":
      return (message.logTerm ?? 0) > term ? "log term exceeds the message's term" : undefined;
    default:
      return undefined;
  }
}

/** A term has at most one leader. */
function validateLeader({ core }: Group, { from, term }: Message): string | undefined {
  const isOther = term === core.term && core.leader !== 0 && core.leader !== from;
  return isOther ? "another replica leads this term" : undefined;
}

function validateAppend({ machine }: Group, message: Message): string | undefined {
  const { entries, index = 0, logTerm = 0, term } = message;
  if (entries === undefined) return undefined;
  let before = logTerm;
  for (let at = 0; at < entries.length; at++) {
    const entry = entries[at] as Entry;
    if (entry.index !== index + 1 + at) return "entries are not consecutive";
    if (entry.term < before || entry.term > term) return "entry terms are out of order";
    before = entry.term;
    if (entry.data.length === 0) continue;
    const isDecodable =
      entry.kind === "conf" ? isConfChange(entry.data) : (machine.canDecode?.(entry.data) ?? true);
    // Once committed, an undecodable entry would stop this replica, now and on every restart (R11).
    if (!isDecodable) return "entry cannot be decoded";
  }
  return undefined;
}

function isConfChange(data: Uint8Array): boolean {
  try {
    const { context } = decodeConfChange(data);
    if (context.length > 0) confContextCodec.decode(context);
    return true;
  } catch (error) {
    if (error instanceof ConfChangeError || error instanceof ProtocolError) return false;
    throw error;
  }
}
