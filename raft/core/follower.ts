import { pushed } from "#runtime";
import { campaignIfAllowed } from "./election.ts";
import type { MessageDraft, Raft } from "./raft.ts";
import type { Message } from "./types.ts";

/** Handles a message of the current term on a follower. */
export function stepFollower(raft: Raft, message: Message): void {
  switch (message.kind) {
    case "append":
      raft.noteLeaderContact(message.from);
      handleAppend(raft, message);
      return;
    case "heartbeat":
      raft.noteLeaderContact(message.from);
      handleHeartbeat(raft, message);
      return;
    case "snapshot":
      raft.noteLeaderContact(message.from);
      handleSnapshot(raft, message);
      return;
    case "transferLeader":
      if (raft.lead !== 0) raft.send({ kind: "transferLeader", to: raft.lead, index: message.index ?? 0 });
      return;
    case "timeoutNow":
      // Thesis 3.10. The leader requested this election, so there is no pre-vote.
      campaignIfAllowed(raft, "transfer");
      return;
    case "readIndexResponse":
      if (message.context !== undefined && message.index !== undefined) {
        raft.readStates = pushed(raft.readStates, { context: message.context, index: message.index });
      }
      return;
    default:
  }
}

/** Responds to the leader and echoes the send time of its message, which renews its lease (R17). */
function respond(raft: Raft, { sentAtMs }: Message, draft: MessageDraft): void {
  if (sentAtMs !== undefined) draft.sentAtMs = sentAtMs;
  raft.send(draft);
}

/** Figure 2, AppendEntries, receiver. */
export function handleAppend(raft: Raft, message: Message): void {
  const previous = message.index ?? 0;
  const previousTerm = message.logTerm ?? 0;
  const entries = message.entries ?? [];
  // A correct leader never sends non-consecutive entries.
  if (entries.some((entry, at) => entry.index !== previous + 1 + at)) return;
  const to = message.from;
  if (previous < raft.log.committed) {
    respond(raft, message, { kind: "appendResponse", to, index: raft.log.committed });
    return;
  }
  const lastNew = raft.log.maybeAppend(previous, previousTerm, entries, message.commit ?? 0);
  if (lastNew !== undefined) {
    respond(raft, message, { kind: "appendResponse", to, index: lastNew });
    return;
  }
  // Section 5.3, fast backtracking: the leader's terms up to `previous` are at most `previousTerm`, so the
  // logs cannot match where the local term is higher.
  const hint = raft.log.findConflictByTerm(Math.min(previous, raft.log.last), previousTerm);
  const rejection = { index: previous, reject: true, rejectHint: hint.index, logTerm: hint.term };
  respond(raft, message, { kind: "appendResponse", to, ...rejection });
}

export function handleHeartbeat(raft: Raft, message: Message): void {
  raft.log.commitTo(message.commit ?? 0);
  const response: MessageDraft = { kind: "heartbeatResponse", to: message.from };
  if (message.context !== undefined) response.context = message.context;
  respond(raft, message, response);
}

export function handleSnapshot(raft: Raft, message: Message): void {
  const snapshot = message.snapshot;
  const restored = snapshot !== undefined && raft.restore(snapshot);
  raft.send({
    kind: "appendResponse",
    to: message.from,
    index: restored ? raft.log.last : raft.log.committed,
  });
}
