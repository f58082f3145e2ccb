import { invariant, pushed } from "#runtime";
import { changeConf, isJoint } from "./conf-change.ts";
import { decodeConfChange } from "./conf-codec.ts";
import { RaftLog } from "./log.ts";
import { Progress } from "./progress.ts";
import { jointVote, majorityValue } from "./quorum.ts";
import { ReadQueue, type ReadRequest } from "./reads.ts";
import type {
  ConfChange,
  ConfState,
  CoreConfig,
  Entry,
  HardState,
  Message,
  ReadState,
  Refusal,
  Role,
} from "./types.ts";

/** Maximum number of postponed and in-flight reads on a leader. Further reads are rejected. */
const MAX_WAITING_READS = 16_384;

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

/** A message under construction. `send` fills in the sender, and the term if it is missing. */
export type MessageDraft = Omit<Mutable<Message>, "from" | "term"> & { term?: number };

/**
 * The state of one replica and the operations that all roles share: sending, counting quorums and changing
 * roles. Message handling is in leader.ts, follower.ts and candidate.ts, and the public interface is in
 * core.ts. Messages and writes accumulate here until the host takes them.
 */
export class Raft {
  readonly config: CoreConfig;
  readonly id: number;
  readonly log: RaftLog;

  // Figure 2, persistent state besides the log.
  term: number;
  vote: number;

  role: Role = "follower";
  /** The leader of `term`, 0 when unknown. */
  lead = 0;
  conf: ConfState;
  /** Every member, learners and this replica included, by ascending id. */
  peers: readonly Progress[] = [];
  readonly #byId = new Map<number, Progress>();
  #voters: readonly Progress[] = [];
  #outgoing: readonly Progress[] = [];
  /** The responses in the current (pre-)election. */
  readonly votes: Map<number, boolean> = new Map();

  /** Ticks since the last contact with the leader or, on a leader, since the last check-quorum round. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  electionTimeout = 0;

  /** Leader only: the target of the leader transfer in progress (thesis 3.10), or 0. */
  transferTarget = 0;
  /**
   * After a TimeoutNow, the target may win at any moment, so the leader holds no lease for the rest of the
   * term (R17).
   */
  sentTimeoutNow = false;
  /** Leader only: no configuration change may be proposed until this index is applied. */
  pendingConfIndex = 0;
  /** Leader only: data bytes of appended but unapplied entries. An underestimate after an election. */
  uncommittedBytes = 0;
  readonly reads: ReadQueue = new ReadQueue();
  /** Leader only: reads that arrived before the first commit of this term. */
  postponedReads: { readonly request: ReadRequest; readonly confirmed: boolean }[] = [];

  /** The host's monotonic clock at the last input that carried it. */
  nowMs: number = Number.NEGATIVE_INFINITY;
  /** The last contact with a leader of any term. Elections and `forgetLeader` do not reset it (R17). */
  contactMs: number = Number.NEGATIVE_INFINITY;
  /** True if this replica has never had a leader, not even before a restart (R17). */
  neverHadLeader: boolean;

  /** Messages that may be sent before the write. */
  messages: Message[] = [];
  /** Messages that must wait until all pending and in-flight writes are durable. */
  afterWrite: Message[] = [];
  /** Like `afterWrite`, for the replica's own vote and its acknowledgement of its own append (R2). */
  toSelf: Message[] = [];
  readStates: ReadState[] = [];
  #scratch: number[] = [];

  constructor(config: CoreConfig) {
    this.config = config;
    this.id = config.id;
    const { hardState, conf } = config.storage.initialState();
    this.log = new RaftLog(config.storage, config.maxCommittedBytesPerReady);
    this.term = hardState.term;
    this.vote = hardState.vote;
    // A replica without a configuration may be the successor of one whose creation a power loss undid.
    this.neverHadLeader = hardState.term === 0 && conf.voters.length > 0;
    this.conf = conf;
    this.#adoptConf(conf, new Set());
    invariant(hardState.commit <= this.log.last, "stored commit index is past the end of the log");
    invariant(config.applied <= this.log.last, "applied index is past the end of the log");
    // The stored commit index may lag the applied index, because it is not synced on its own.
    this.log.commitTo(Math.max(hardState.commit, config.applied));
    if (config.applied > this.log.applied) this.log.appliedTo(config.applied, 0);
    this.becomeFollower(this.term, 0);
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  get self(): Progress | undefined {
    return this.#byId.get(this.id);
  }

  peer(id: number): Progress | undefined {
    return this.#byId.get(id);
  }

  isVoter(id: number): boolean {
    return this.conf.voters.includes(id) || this.conf.outgoing.includes(id);
  }

  /** Whether this replica is the only voter. */
  get isLoneVoter(): boolean {
    return this.conf.voters.length === 1 && this.conf.voters[0] === this.id && !isJoint(this.conf);
  }

  /** Whether this replica may become leader: it is a voter with no snapshot pending. */
  get promotable(): boolean {
    const self = this.self;
    return self !== undefined && !self.isLearner && !this.log.hasSnapshot();
  }

  // ---- Sending

  /** Queues a message. Votes and append acknowledgements wait until the write is durable (R2, thesis 3.8). */
  send(draft: MessageDraft): void {
    // Mutate the draft instead of copying it: messages are most of a group's allocations.
    const message = draft as Mutable<Message>;
    message.from = this.id;
    message.term = draft.term ?? this.term;
    switch (message.kind) {
      case "appendResponse":
      case "voteResponse":
      case "preVoteResponse":
        if (message.to === this.id) this.toSelf = pushed(this.toSelf, message);
        else this.afterWrite = pushed(this.afterWrite, message);
        return;
      default:
        invariant(message.to !== this.id, "only votes and acks may be self-addressed");
        this.messages = pushed(this.messages, message);
    }
  }

  /** Sends a message with its send time, which the receiver echoes for leases and staleness bounds (R17). */
  #sendWithTimestamp(draft: MessageDraft): void {
    if (this.config.leaseMs > 0 && this.nowMs !== Number.NEGATIVE_INFINITY) draft.sentAtMs = this.nowMs;
    this.send(draft);
  }

  /** Sends `peer` its missing entries, or an empty append with the commit index. */
  sendAppend(peer: Progress): void {
    this.maybeSendAppend(peer, true);
  }

  /** Sends an append if flow control allows, an empty one only if `ifEmpty`. Returns whether it did. */
  maybeSendAppend(peer: Progress, ifEmpty: boolean): boolean {
    if (peer.paused) return false;
    const previous = peer.next - 1;
    const previousTerm = this.log.term(previous);
    if (previousTerm === undefined) return this.#sendSnapshot(peer);
    const { maxEntriesBytesPerMessage, maxEntriesPerMessage } = this.config;
    let entries: readonly Entry[] | undefined = [];
    // With a full window, send only empty appends. They reveal whether the appends in flight were lost.
    if (peer.state !== "Replicate" || !peer.isWindowFull) {
      const bytesMax = peer.isResuming ? maxEntriesBytesPerMessage / 8 : maxEntriesBytesPerMessage;
      entries = this.log.entriesFrom(peer.next, bytesMax, maxEntriesPerMessage);
      if (entries === undefined) return this.#sendSnapshot(peer);
    }
    if (entries.length === 0 && !ifEmpty) return false;
    const commit = this.log.committed;
    this.#sendWithTimestamp({
      kind: "append",
      to: peer.id,
      index: previous,
      logTerm: previousTerm,
      entries,
      commit,
    });
    peer.sentEntries(entries.length, dataBytes(entries));
    if (entries.length === maxEntriesPerMessage) peer.flowPaused = true;
    peer.sentCommit = commit;
    return true;
  }

  #sendSnapshot(peer: Progress): boolean {
    // Do not create a snapshot for an unresponsive follower.
    if (!peer.recentActive) return false;
    const snapshot = this.log.snapshot();
    if (snapshot === undefined) return false;
    peer.becomeSnapshot(snapshot.index);
    this.send({ kind: "snapshot", to: peer.id, snapshot });
    return true;
  }

  broadcastAppend(): void {
    for (const peer of this.peers) if (peer.id !== this.id) this.maybeSendAppend(peer, true);
  }

  /**
   * Whether commits are broadcast immediately. Despite `lazyCommit`, they are while a configuration change is
   * pending.
   */
  get commitsAtOnce(): boolean {
    return this.config.lazyCommit !== true || this.pendingConfIndex > this.log.applied;
  }

  /** Sends the commit index to followers that have the entries but do not know that they are committed. */
  shareCommit(): void {
    for (const peer of this.peers) {
      if (peer.id !== this.id && peer.canBumpCommit(this.log.committed)) this.sendAppend(peer);
    }
  }

  /** @param isForReads - the host may omit such a heartbeat, so a lazy commit index does not count as sent */
  broadcastHeartbeat(isForReads = false): void {
    const read = this.reads.waitingNumber;
    for (const peer of this.peers) {
      if (peer.id === this.id) continue;
      // Never commit beyond the match index: the rest of the follower's log may come from another leader.
      const commit = Math.min(peer.match, this.log.committed);
      const heartbeat: MessageDraft = { kind: "heartbeat", to: peer.id, commit };
      if (read > 0) heartbeat.context = String(read);
      this.#sendWithTimestamp(heartbeat);
      if (!isForReads || this.commitsAtOnce) peer.sentCommit = commit;
    }
  }

  // ---- Quorums

  #quorumValue(of: (peer: Progress) => number): number {
    const incoming = this.#majorityOf(this.#voters, of);
    return this.#outgoing.length === 0 ? incoming : Math.min(incoming, this.#majorityOf(this.#outgoing, of));
  }

  #majorityOf(peers: readonly Progress[], of: (peer: Progress) => number): number {
    const values = this.#scratch;
    values.length = peers.length;
    for (let at = 0; at < peers.length; at++) values[at] = of(peers[at] as Progress);
    return majorityValue(values);
  }

  /** Figure 2, leaders: commits the highest index that a quorum has, if its entry is of this term. */
  maybeCommit(): boolean {
    const index = this.#quorumValue(matchOf);
    return this.log.maybeCommit(Math.min(index, this.log.last), this.term);
  }

  /** The latest read batch that a quorum has confirmed. */
  confirmedRead(): number {
    const own = this.reads.lastNumber;
    return this.#quorumValue((peer) => (peer.id === this.id ? own : peer.confirmedRead));
  }

  /** The send time of the latest message of this term that a quorum has acknowledged (R17, R19). */
  confirmedMs(): number {
    if (this.role !== "leader") return Number.NEGATIVE_INFINITY;
    return this.#quorumValue((peer) => (peer.id === this.id ? this.nowMs : peer.ackedSentAtMs));
  }

  quorumActive(): boolean {
    return this.#tally((peer) => peer.recentActive) === "won";
  }

  #tally(has: (peer: Progress) => boolean): "won" | "lost" | "pending" {
    return jointVote(this.conf.voters, this.conf.outgoing, (id) => {
      const peer = this.#byId.get(id);
      return peer !== undefined && has(peer);
    });
  }

  voteOutcome(): "won" | "lost" | "pending" {
    return jointVote(this.conf.voters, this.conf.outgoing, (id) => this.votes.get(id));
  }

  /** Thesis 6.4: only after such a commit does the leader know that its commit index is up to date. */
  committedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }

  /**
   * Whether the lease is held (R17). False until the term's first commit, because the commit index may lag
   * until then.
   */
  leaseHeld(nowMs: number): boolean {
    if (this.config.leaseMs === 0 || this.role !== "leader" || this.sentTimeoutNow) return false;
    if (!this.committedInTerm()) return false;
    const confirmed = this.isLoneVoter ? nowMs : this.confirmedMs();
    return nowMs - confirmed < this.config.leaseMs;
  }

  // ---- Roles

  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = 0;
    }
    this.lead = 0;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.electionTimeout = this.config.drawElectionTicks();
    this.transferTarget = 0;
    this.sentTimeoutNow = false;
    this.votes.clear();
    const last = this.log.last;
    for (const peer of this.peers) peer.restart(last + 1, peer.id === this.id ? last : 0);
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.reads.clear();
    this.postponedReads = [];
  }

  becomeFollower(term: number, lead: number): void {
    this.#reset(term);
    this.role = "follower";
    this.lead = lead;
  }

  becomePreCandidate(): void {
    invariant(this.role !== "leader", "a leader cannot campaign");
    // Neither term nor vote changes (thesis 9.6).
    this.votes.clear();
    this.lead = 0;
    this.role = "preCandidate";
  }

  becomeCandidate(): void {
    invariant(this.role !== "leader", "a leader cannot campaign");
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = "candidate";
  }

  becomeLeader(): void {
    invariant(this.role === "candidate", "only a candidate can become leader");
    const self = this.self;
    invariant(self !== undefined, "a leader must be a member");
    this.#reset(this.term);
    this.role = "leader";
    this.lead = this.id;
    this.neverHadLeader = false;
    self.becomeReplicate();
    self.recentActive = true;
    // The inherited entries may include a configuration change, so propose none until they are applied.
    this.pendingConfIndex = this.log.last;
    // Section 8, thesis 6.4: append a no-op entry of this term to learn the commit index.
    this.appendOwn([{ kind: "normal", data: noData }]);
  }

  /** Records contact with the leader of this term. */
  noteLeaderContact(lead: number): void {
    this.electionElapsed = 0;
    this.lead = lead;
    this.contactMs = this.nowMs;
    this.neverHadLeader = false;
  }

  // ---- The leader's own log

  /**
   * Appends entries on the leader. Returns false, and appends nothing, if they exceed the uncommitted-bytes
   * limit.
   */
  appendOwn(drafts: readonly Pick<Entry, "kind" | "data">[]): boolean {
    let bytes = 0;
    for (const draft of drafts) bytes += draft.data.length;
    const limit = this.config.maxUncommittedBytes;
    // An oversized proposal passes if nothing is uncommitted. Empty entries (no-ops, leaving joint) always
    // pass.
    if (limit > 0 && bytes > 0 && this.uncommittedBytes > 0 && this.uncommittedBytes + bytes > limit) {
      return false;
    }
    this.uncommittedBytes += bytes;
    let index = this.log.last;
    const term = this.term;
    const entries: Entry[] = [];
    for (const { kind, data } of drafts) entries.push({ index: ++index, term, kind, data });
    this.log.append(entries);
    // The leader counts itself through this message, which is delivered once the append is durable (R2).
    this.send({ kind: "appendResponse", to: this.id, index });
    return true;
  }

  /** Appends and broadcasts a proposal on the leader. A rejected proposal changes nothing. */
  propose(drafts: readonly Pick<Entry, "kind" | "data">[]): "ok" | Refusal {
    if (this.self === undefined) return "not_leader";
    if (this.transferTarget !== 0) return "transferring";
    let pending = this.pendingConfIndex;
    const blanked: Pick<Entry, "kind" | "data">[] = [];
    for (const [at, draft] of drafts.entries()) {
      const rejection = draft.kind === "conf" ? this.#checkConfChange(draft.data, pending) : undefined;
      if (rejection !== undefined && this.config.validateConfChanges) {
        if (this.config.invalidConfChange !== "blank") return rejection;
        blanked.push({ kind: "normal", data: noData });
        continue;
      }
      if (draft.kind === "conf") pending = this.log.last + at + 1;
      blanked.push(draft);
    }
    if (!this.appendOwn(blanked)) return "uncommitted_limit";
    this.pendingConfIndex = pending;
    this.broadcastAppend();
    return "ok";
  }

  /** Thesis 4.1, 4.3: allows one change at a time, and only if it is valid for the current configuration. */
  #checkConfChange(data: Uint8Array, pending: number): Refusal | undefined {
    if (pending > this.log.applied) return "conf_change_pending";
    try {
      changeConf(this.conf, decodeConfChange(data));
      return undefined;
    } catch {
      return "conf_change_invalid";
    }
  }

  // ---- Applying

  /** Called when the host has applied up to `index`. */
  appliedTo(index: number, bytes: number): void {
    const applied = Math.max(index, this.log.applied);
    this.log.appliedTo(applied, bytes);
    if (this.role !== "leader" || !this.conf.autoLeave || applied < this.pendingConfIndex) return;
    // Leave the joint configuration. During a leader transfer this is rejected, and retried after the next
    // apply.
    this.propose([{ kind: "conf", data: noData }]);
  }

  reduceUncommitted(bytes: number): void {
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - bytes);
  }

  /** Section 7, receiver. Returns whether the snapshot replaced the log. */
  restore(snapshot: { readonly index: number; readonly term: number; readonly conf: ConfState }): boolean {
    if (snapshot.index <= this.log.committed) return false;
    const { voters, learners, outgoing } = snapshot.conf;
    // Ignore a snapshot whose configuration does not include this replica.
    if (![voters, learners, outgoing].some((ids) => ids.includes(this.id))) return false;
    if (this.log.matches(snapshot.index, snapshot.term)) {
      this.log.commitTo(snapshot.index);
      return false;
    }
    this.log.restore(snapshot);
    this.#byId.clear();
    this.#adoptConf(snapshot.conf, new Set());
    return true;
  }

  applyConfChange(change: ConfChange): ConfState {
    const { conf, renewed } = changeConf(this.conf, change);
    this.#adoptConf(conf, renewed);
    const self = this.self;
    if (this.role !== "leader") return conf;
    if (self === undefined || self.isLearner) {
      if (this.config.stepDownOnRemoval) this.becomeFollower(this.term, 0);
      return conf;
    }
    // A smaller quorum may commit more entries. New members are probed immediately.
    if (this.maybeCommit()) this.broadcastAppend();
    else for (const peer of this.peers) if (peer.id !== this.id) this.maybeSendAppend(peer, false);
    if (this.transferTarget !== 0 && !this.isVoter(this.transferTarget)) this.transferTarget = 0;
    return conf;
  }

  #adoptConf(conf: ConfState, renewed: ReadonlySet<number>): void {
    this.conf = conf;
    const learners = new Set(conf.learners);
    const ids = new Set([...conf.voters, ...conf.outgoing, ...conf.learners]);
    for (const id of this.#byId.keys()) if (!ids.has(id) || renewed.has(id)) this.#byId.delete(id);
    for (const id of ids) {
      const known = this.#byId.get(id);
      if (known !== undefined) known.isLearner = learners.has(id);
      else this.#byId.set(id, this.#newcomer(id, learners.has(id)));
    }
    this.peers = [...this.#byId.values()].sort((a, b) => a.id - b.id);
    this.#voters = this.peers.filter((peer) => conf.voters.includes(peer.id));
    this.#outgoing = this.peers.filter((peer) => conf.outgoing.includes(peer.id));
  }

  #newcomer(id: number, isLearner: boolean): Progress {
    const { maxInflightMessages, maxInflightBytes } = this.config;
    const peer = new Progress(
      id,
      Math.max(this.log.last, 1),
      isLearner,
      maxInflightMessages,
      maxInflightBytes,
    );
    // Otherwise check-quorum could depose the leader before the new member has had time to respond.
    peer.recentActive = true;
    return peer;
  }

  // ---- Reads

  /** Handles a ReadIndex request on the leader. If `confirmed`, the request itself proves a quorum (R18). */
  read(request: ReadRequest, confirmed: boolean): "ok" | "ignored" | Refusal {
    if (
      this.reads.has(request) ||
      this.postponedReads.some(({ request: other }) => sameRead(other, request))
    ) {
      return "ignored";
    }
    if (this.reads.size + this.postponedReads.length >= MAX_WAITING_READS) return "read_not_ready";
    if (!this.committedInTerm()) {
      this.postponedReads.push({ request, confirmed });
      return "ok";
    }
    this.#serveRead(request, confirmed);
    return "ok";
  }

  #serveRead(request: ReadRequest, confirmed: boolean): void {
    if (confirmed || this.isLoneVoter || this.#readsByLease())
      this.respondToRead(request, this.log.committed);
    else if (this.reads.add(request, this.log.committed)) this.broadcastHeartbeat(true);
  }

  #readsByLease(): boolean {
    if (this.config.readOnly !== "lease") return false;
    return this.config.leaseMs === 0 || this.leaseHeld(this.nowMs);
  }

  /** Serves the reads that were waiting for the first commit of this term. */
  releasePostponedReads(): void {
    if (this.postponedReads.length === 0 || !this.committedInTerm()) return;
    const postponed = this.postponedReads;
    this.postponedReads = [];
    for (const { request, confirmed } of postponed) this.#serveRead(request, confirmed);
  }

  respondToRead(request: ReadRequest, index: number): void {
    if (request.from === this.id)
      this.readStates = pushed(this.readStates, { context: request.context, index });
    else {
      // The follower waits for this commit index, which `lazyCommit` may not have sent yet.
      const requester = this.peer(request.from);
      if (requester !== undefined && !this.commitsAtOnce && requester.canBumpCommit(index))
        this.sendAppend(requester);
      this.send({ kind: "readIndexResponse", to: request.from, index, context: request.context });
    }
  }
}

const noData = new Uint8Array(0);

function matchOf(peer: Progress): number {
  return peer.match;
}

function sameRead(a: ReadRequest, b: ReadRequest): boolean {
  return a.from === b.from && a.context === b.context;
}

export function dataBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}
