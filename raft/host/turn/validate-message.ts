import { decodeConfContext, ProtocolError } from "#proto";
import { ConfChangeError, decodeConfChange, type Entry, type Message } from "#raft/core";
import type { Group } from "../group/group.ts";

/**
 * How far a term may be ahead of a replica's own in one message. An election takes a term and a good part of a second:
 * nobody misses so many. What remains of the numbers that a log row can hold is never used up.
 */
const termLeapMax = 2 ** 24;
/** A replica that has no state yet knows of no term at all. */
const firstTermMax = 2 ** 40;

/**
 * Why no replica that works as it should can have sent `message` to this one (R40): what the core takes for granted,
 * and what would stay on disk. Undefined where one can; then the message may be a lie still, but none that ends a node.
 */
export function whyIncredible(group: Group, message: Message): string | undefined {
  const { core } = group;
  const { kind, term } = message;
  if (term > (group.initialised ? core.term + termLeapMax : firstTermMax)) return "its term is too far ahead";
  // An answer to an older term is a core's own affair.
  if (term < core.term) return undefined;
  switch (kind) {
    case "append":
      return whyNotLeader(group, message) ?? whyNoAppend(group, message);
    case "heartbeat":
      // What a leader commits by a heartbeat is durable here, or was.
      if ((message.commit ?? 0) > core.lastIndex) return "it commits what is not in the log";
      return whyNotLeader(group, message);
    case "snapshot":
    case "timeoutNow":
      return whyNotLeader(group, message);
    case "vote":
    case "preVote":
      return (message.logTerm ?? 0) > term ? "its log is ahead of its term" : undefined;
    default:
      return undefined;
  }
}

/** Nobody leads a term but who was elected in it. */
function whyNotLeader({ core }: Group, { from, term }: Message): string | undefined {
  const isOther = term === core.term && core.leader !== 0 && core.leader !== from;
  return isOther ? "another replica leads this term" : undefined;
}

function whyNoAppend({ machine }: Group, message: Message): string | undefined {
  const { entries, index = 0, logTerm = 0, term } = message;
  if (entries === undefined) return undefined;
  let before = logTerm;
  for (let at = 0; at < entries.length; at++) {
    const entry = entries[at] as Entry;
    if (entry.index !== index + 1 + at) return "its entries do not follow one another";
    if (entry.term < before || entry.term > term) return "its entries' terms are out of order";
    before = entry.term;
    const isRead = entry.kind === "conf" ? isConfChange(entry.data) : (machine.reads?.(entry.data) ?? true);
    // Committed, it would stop this replica, now and at each start (R11).
    if (entry.data.length > 0 && !isRead) return "an entry cannot be read";
  }
  return undefined;
}

function isConfChange(data: Uint8Array): boolean {
  try {
    const { context } = decodeConfChange(data);
    if (context.length > 0) decodeConfContext(context);
    return true;
  } catch (error) {
    if (error instanceof ConfChangeError || error instanceof ProtocolError) return false;
    throw error;
  }
}
