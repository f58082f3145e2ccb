import type { Progress } from "./progress.ts";
import { isQuorum } from "./quorum.ts";
import type { Raft } from "./raft.ts";
import type { Message, StepResult } from "./types.ts";

/** Handles a message of the current term on the leader. */
export function stepLeader(raft: Raft, message: Message): void {
  if (message.kind === "transferLeader") {
    transferTo(raft, message.index ?? 0);
    return;
  }
  const peer = raft.peer(message.from);
  if (peer === undefined) return;
  switch (message.kind) {
    case "appendResponse":
      peer.recentActive = true;
      noteResponse(raft, peer, message);
      if (message.reject === true) onRejection(raft, peer, message);
      else onAcknowledgement(raft, peer, message.index ?? 0);
      return;
    case "heartbeatResponse":
      peer.recentActive = true;
      noteResponse(raft, peer, message);
      onHeartbeatResponse(raft, peer, message);
      return;
    default:
  }
}

/** A response proves that the peer still followed this leader when the request was sent (R17). */
function noteResponse(raft: Raft, peer: Progress, { sentAtMs }: Message): void {
  if (sentAtMs === undefined || sentAtMs > raft.nowMs) return;
  if (sentAtMs > peer.ackedSentAtMs) peer.ackedSentAtMs = sentAtMs;
}

function onRejection(raft: Raft, peer: Progress, message: Message): void {
  const hint = message.rejectHint ?? 0;
  const hintTerm = message.logTerm ?? 0;
  // The leader's half of fast backtracking. Terms never decrease along a log, so the logs cannot match where
  // the leader's term is above the follower's term at the hint.
  const meet = hintTerm > 0 ? raft.log.findConflictByTerm(hint, hintTerm).index : hint;
  if (!peer.rejectedAt(message.index ?? 0, meet)) return;
  if (peer.state === "Replicate") peer.becomeProbe();
  raft.sendAppend(peer);
}

function onAcknowledgement(raft: Raft, peer: Progress, index: number): void {
  // An index beyond the leader's log cannot be a valid acknowledgement.
  if (index > raft.log.last) return;
  const isNew = peer.acknowledge(index);
  if (!isNew && !(peer.match === index && peer.state === "Probe")) return;
  if (peer.state === "Probe") {
    peer.becomeReplicate();
  } else if (peer.state === "Snapshot") {
    // The log can now catch the follower up, regardless of which snapshot it installed.
    if (peer.match + 1 >= raft.log.firstIndex()) {
      peer.becomeProbe();
      peer.becomeReplicate();
    }
  } else {
    peer.inflights.freeThrough(index);
  }
  const isOther = peer.id !== raft.id;
  if (raft.maybeCommit()) {
    raft.releasePostponedReads();
    if (raft.commitsAtOnce) raft.broadcastAppend();
  } else if (isOther && raft.commitsAtOnce && peer.canBumpCommit(raft.log.committed)) {
    raft.sendAppend(peer);
  }
  if (!isOther) return;
  // Refill the window.
  while (raft.maybeSendAppend(peer, false));
  if (peer.id === raft.transferTarget && peer.match === raft.log.last) sendTimeoutNow(raft, peer.id);
}

function onHeartbeatResponse(raft: Raft, peer: Progress, message: Message): void {
  peer.flowPaused = false;
  if (peer.match < raft.log.last || peer.state === "Probe") raft.sendAppend(peer);
  if (message.context === undefined) return;
  const number = Number(message.context);
  if (!(number > peer.confirmedRead && number <= raft.reads.lastNumber)) return;
  peer.confirmedRead = number;
  raft.reads.confirmed(raft.confirmedRead(), (request, index) => raft.respondToRead(request, index));
}

function sendTimeoutNow(raft: Raft, to: number): void {
  raft.sentTimeoutNow = true;
  raft.send({ kind: "timeoutNow", to });
}

/** Thesis 3.10: catches `target` up, then tells it to campaign. An election timeout aborts the transfer. */
export function transferTo(raft: Raft, target: number): StepResult {
  const peer = raft.peer(target);
  if (peer === undefined || peer.isLearner) return "not_voter";
  if (raft.transferTarget !== 0) {
    if (raft.transferTarget === target) return "ignored";
    raft.transferTarget = 0;
  }
  if (target === raft.id) return "ignored";
  raft.electionElapsed = 0;
  raft.transferTarget = target;
  if (peer.match === raft.log.last) sendTimeoutNow(raft, target);
  else raft.sendAppend(peer);
  return "ok";
}

/** Handles a ReadIndex request from a follower. Its term is 0 if the sender gave none. */
export function onForwardedRead(raft: Raft, message: Message): StepResult {
  const { from, term, context } = message;
  if (context === undefined || from === raft.id) return "ignored";
  // A request of the current term proves that its sender followed this leader after the read arrived (R18).
  const confirmed =
    term === raft.term &&
    raft.isVoter(from) &&
    isQuorum(raft.conf.voters, raft.conf.outgoing, (id) => id === from || id === raft.id);
  return raft.read({ from, context }, confirmed);
}

export function tickLeader(raft: Raft, count: number): void {
  raft.heartbeatElapsed += count;
  raft.electionElapsed += count;
  if (raft.electionElapsed >= raft.config.electionTicks) {
    raft.electionElapsed = 0;
    if (raft.config.checkQuorum) checkQuorum(raft);
    // Abort a transfer that has taken this long, so that the leader accepts proposals again.
    raft.transferTarget = 0;
  }
  if (raft.role !== "leader" || raft.heartbeatElapsed < raft.config.heartbeatTicks) return;
  raft.heartbeatElapsed = 0;
  raft.broadcastHeartbeat();
}

/** Thesis 6.2: a leader that has not heard from a quorum for an election timeout steps down. */
function checkQuorum(raft: Raft): void {
  if (!raft.quorumActive()) {
    raft.becomeFollower(raft.term, 0);
    return;
  }
  for (const peer of raft.peers) peer.recentActive = peer.id === raft.id;
}

export function reportUnreachable(raft: Raft, id: number): StepResult {
  const peer = raft.peer(id);
  if (raft.role !== "leader" || peer?.state !== "Replicate") return "ignored";
  // The pipelined appends were probably lost.
  peer.becomeProbe();
  return "ok";
}

export function reportUnsent(raft: Raft, id: number, index: number): StepResult {
  const peer = raft.peer(id);
  if (raft.role !== "leader" || peer?.state !== "Replicate" || index >= peer.next - 1) return "ignored";
  peer.unsentAfter(index);
  return "ok";
}

export function hold(raft: Raft, id: number, held: boolean): StepResult {
  const peer = raft.peer(id);
  if (id === raft.id || peer === undefined || peer.held === held) return "ignored";
  peer.held = held;
  if (!held) peer.heldThrough = raft.log.last;
  if (!held && raft.role === "leader" && peer.match < raft.log.last) raft.sendAppend(peer);
  return "ok";
}

export function reportSnapshot(raft: Raft, id: number, ok: boolean): StepResult {
  const peer = raft.peer(id);
  if (raft.role !== "leader" || peer?.state !== "Snapshot") return "ignored";
  // After a failure, the probe must not start from a snapshot that the follower lacks.
  if (!ok) peer.pendingSnapshot = 0;
  peer.becomeProbe();
  // After a success, wait for the follower to acknowledge the install. After a failure, back off for one
  // heartbeat.
  peer.flowPaused = true;
  return "ok";
}
