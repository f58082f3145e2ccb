import { unreachable } from "#runtime";
import { stepCandidate } from "./candidate.ts";
import { campaignIfAllowed, handleVote, ignoresVote, learnCommit, rejectVote } from "./election.ts";
import { stepFollower } from "./follower.ts";
import { onForwardedRead, stepLeader } from "./leader.ts";
import type { Raft } from "./raft.ts";
import type { Entry, Message, StepResult } from "./types.ts";

/** Responses are accepted only from members. */
function isResponse(message: Message): boolean {
  switch (message.kind) {
    case "appendResponse":
    case "heartbeatResponse":
    case "voteResponse":
    case "preVoteResponse":
    case "readIndexResponse":
      return true;
    default:
      return false;
  }
}

/** Handles a message from another replica. */
export function receive(raft: Raft, message: Message): StepResult {
  if (message.to !== raft.id || message.from === raft.id) return "ignored";
  if (isResponse(message) && raft.peer(message.from) === undefined) return "ignored";
  switch (message.kind) {
    case "propose":
      // Proposals and reads are valid from any term, because they assert no leadership.
      return propose(raft, message.entries ?? []);
    case "readIndex":
      return raft.role === "leader" ? onForwardedRead(raft, message) : "not_leader";
    case "forgetLeader":
      return "ignored";
    case "voteResponse":
    case "preVoteResponse":
      learnCommit(raft, message);
      return message.term > 0 ? stepMessage(raft, message) : "ignored";
    default:
      return message.term > 0 ? stepMessage(raft, message) : "ignored";
  }
}

/** Proposes locally, forwards to the leader, or rejects. */
export function propose(raft: Raft, drafts: readonly Pick<Entry, "kind" | "data">[]): StepResult {
  if (drafts.length === 0) return "ignored";
  if (raft.role === "leader") return raft.propose(drafts);
  if (raft.lead === 0) return "no_leader";
  if (!raft.config.forwardProposals) return "not_leader";
  const entries = drafts.map(({ kind, data }) => ({ index: 0, term: 0, kind, data }));
  raft.send({ kind: "propose", to: raft.lead, term: 0, entries });
  return "ok";
}

/**
 * Applies the rules for all servers (figure 2), then those of the role. Also handles the replica's messages
 * to itself.
 */
export function stepMessage(raft: Raft, message: Message): StepResult {
  if (message.term > raft.term) {
    if (!handleNewerTerm(raft, message)) return "ignored";
  } else if (message.term < raft.term) {
    return handleOlderTerm(raft, message);
  } else if ((message.kind === "vote" || message.kind === "preVote") && ignoresVote(raft, message)) {
    return "ignored";
  }
  if (message.kind === "vote" || message.kind === "preVote") {
    handleVote(raft, message);
    return "ok";
  }
  switch (raft.role) {
    case "leader":
      stepLeader(raft, message);
      return "ok";
    case "candidate":
    case "preCandidate":
      stepCandidate(raft, message);
      return "ok";
    case "follower":
      stepFollower(raft, message);
      return "ok";
    default:
      return unreachable(raft.role);
  }
}

/** Returns false if the message must be ignored. */
function handleNewerTerm(raft: Raft, message: Message): boolean {
  switch (message.kind) {
    case "vote":
    case "preVote":
      forgetCampaigningLeader(raft, message);
      if (ignoresVote(raft, message)) return false;
      // A pre-vote never changes a term (thesis 9.6).
      if (message.kind === "vote") raft.becomeFollower(message.term, 0);
      return true;
    case "preVoteResponse":
      // A granted pre-vote carries the requested term. A rejection carries a newer term that really exists.
      if (message.reject === true) raft.becomeFollower(message.term, 0);
      return true;
    case "append":
    case "heartbeat":
    case "snapshot":
      raft.becomeFollower(message.term, message.from);
      return true;
    default:
      raft.becomeFollower(message.term, 0);
      return true;
  }
}

/** A leader that requests votes for a later term no longer leads, so its followers forget it (R20). */
function forgetCampaigningLeader(raft: Raft, message: Message): void {
  if (raft.config.leaseMs > 0 && raft.role === "follower" && raft.lead === message.from) raft.lead = 0;
}

function handleOlderTerm(raft: Raft, message: Message): StepResult {
  const { kind, from } = message;
  const { checkQuorum, preVote, leaseMs } = raft.config;
  if ((kind === "append" || kind === "heartbeat") && (checkQuorum || preVote || leaseMs > 0)) {
    // This replica's term advanced during a partition, and the others ignore its vote requests while their
    // leader is healthy. This response makes the leader adopt the higher term, so that the replica can
    // rejoin.
    raft.send({ kind: "appendResponse", to: from, index: 0 });
    return "ok";
  }
  if (kind === "preVote") {
    // As in etcd: otherwise a replica with a higher term but an older log could deadlock the election.
    rejectVote(raft, message);
    return "ok";
  }
  return "ignored";
}

export function tickFollower(raft: Raft, count: number): void {
  raft.electionElapsed += count;
  if (!raft.promotable || raft.electionElapsed < raft.electionTimeout) return;
  raft.electionElapsed = 0;
  campaignIfAllowed(raft, raft.config.preVote ? "preVote" : "vote");
}
