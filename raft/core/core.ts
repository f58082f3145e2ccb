import { invariant, pushed, unreachable } from "#runtime";
import { changeConf, confProblem, isJoint } from "./conf-change.ts";
import { encodeConfChange } from "./conf-codec.ts";
import { campaignIfAllowed } from "./election.ts";
import { hold, reportSnapshot, reportUnreachable, reportUnsent, tickLeader, transferTo } from "./leader.ts";
import { dataBytes, Raft } from "./raft.ts";
import { propose, receive, stepMessage, tickFollower } from "./step.ts";
import {
  type Acknowledged,
  type AppendAck,
  type ConfChange,
  type ConfState,
  type CoreConfig,
  type CoreStatus,
  type Entry,
  entryBytes,
  type HardState,
  type Input,
  type Message,
  type ProgressStatus,
  type ReadState,
  type Ready,
  type Role,
  type SnapshotMeta,
  type StepResult,
} from "./types.ts";

const noMessages: readonly Message[] = [];
const noReads: readonly ReadState[] = [];

/** Committed entries handed out for applying. */
interface Applying {
  readonly index: number;
  readonly entryBytes: number;
  readonly dataBytes: number;
}

/** A Ready taken and not yet advanced. */
interface Outstanding {
  readonly ready: Ready;
  readonly ack: AppendAck;
  readonly applying: Applying | undefined;
}

/**
 * The Raft algorithm for one replica, as a deterministic state machine. `step` processes an input, and
 * `takeReady` returns the accumulated work for the host. The core performs no I/O, and gets time and
 * randomness only from its inputs and configuration.
 *
 * With synchronous storage, call `takeReady`, do the work in the order that `Ready` specifies, then call
 * `advance`. Only one Ready may be outstanding, but inputs may be stepped meanwhile. With `asyncStorage`,
 * several Readys may be outstanding, and each write and each apply is acknowledged by an input.
 *
 * To quiesce a group, stop ticking it.
 */
export class Core {
  readonly #raft: Raft;
  readonly #async: boolean;
  /** The last hard state returned in a Ready, and the last one known to be durable. */
  #handedOut: HardState;
  #durable: HardState;
  #outstanding: Outstanding | undefined;
  /** With asynchronous storage, the runs of entries being applied, in order. */
  #applying: Applying[] = [];

  /** @throws InvariantError if the configuration or the stored state is invalid */
  constructor(config: CoreConfig) {
    checkConfig(config);
    this.#raft = new Raft(config);
    this.#async = config.asyncStorage;
    this.#handedOut = this.#raft.hardState;
    this.#durable = this.#handedOut;
  }

  // ---- Accessors

  get id(): number {
    return this.#raft.id;
  }

  get role(): Role {
    return this.#raft.role;
  }

  get term(): number {
    return this.#raft.term;
  }

  /** The leader's id, or 0 if unknown. */
  get leader(): number {
    return this.#raft.lead;
  }

  get commit(): number {
    return this.#raft.log.committed;
  }

  get applied(): number {
    return this.#raft.log.applied;
  }

  /** Index of the last entry, durable or not. After a leader accepts a proposal, that of its last entry. */
  get lastIndex(): number {
    return this.#raft.log.last;
  }

  /** Index of the last entry known to be locally durable. */
  get stableIndex(): number {
    return this.#raft.log.stable;
  }

  get conf(): ConfState {
    return this.#raft.conf;
  }

  /** The target of the leader transfer in progress, or 0. */
  get transferTarget(): number {
    return this.#raft.transferTarget;
  }

  /** This replica's last contact with a leader, on the host's monotonic clock; −Infinity if never (R17). */
  get contactMs(): number {
    return this.#raft.contactMs;
  }

  /** Whether this replica holds the leader lease at `nowMs`, so that no other leader can exist (R17). */
  leaseHeld(nowMs: number): boolean {
    return this.#raft.leaseHeld(nowMs);
  }

  /**
   * The send time, on the leader's clock, of the latest message of this term that a quorum has acknowledged
   * (R19). It is −Infinity if there is none, on other roles, and if `leaseMs` is 0.
   */
  get confirmedMs(): number {
    return this.#raft.config.leaseMs > 0 ? this.#raft.confirmedMs() : Number.NEGATIVE_INFINITY;
  }

  /** Whether this replica leads and has committed an entry of its term. Until then it serves no reads. */
  get committedInTerm(): boolean {
    return this.#raft.role === "leader" && this.#raft.committedInTerm();
  }

  /**
   * Whether this replica is an idle leader that may quiesce (R20): every member is caught up, all entries are
   * committed and applied, and no read, configuration change or leader transfer is in progress.
   */
  get isLevel(): boolean {
    const raft = this.#raft;
    const last = raft.log.last;
    if (raft.role !== "leader" || raft.transferTarget !== 0 || isJoint(raft.conf)) return false;
    if (raft.log.committed !== last || raft.log.applied !== last) return false;
    if (raft.reads.size > 0 || raft.postponedReads.length > 0) return false;
    return raft.peers.every((peer) => peer.match === last && peer.state === "Replicate");
  }

  /** Whether this replica leads, and streams its log to every member without probing for its position. */
  get isReplicating(): boolean {
    const { role, peers } = this.#raft;
    return role === "leader" && peers.every((peer) => peer.state === "Replicate" && !peer.paused);
  }

  /** Whether an accepted snapshot has yet to be installed. */
  get hasSnapshot(): boolean {
    return this.#raft.log.hasSnapshot();
  }

  /** Whether an accepted snapshot has yet to be returned in a Ready. */
  get hasPendingSnapshot(): boolean {
    return this.#raft.log.unwrittenSnapshot() !== undefined;
  }

  /**
   * The lowest match index of the peers in the Replicate state, which need no entry up to it. Infinity on
   * non-leaders.
   */
  get acknowledgedByAll(): number {
    const { role, peers } = this.#raft;
    let lowest = Number.POSITIVE_INFINITY;
    if (role === "leader")
      for (const peer of peers) if (peer.state === "Replicate") lowest = Math.min(lowest, peer.match);
    return lowest;
  }

  /** What a member has acknowledged to this leader in its term; undefined on other roles. */
  acknowledgedBy(id: number): Acknowledged | undefined {
    return this.#raft.role === "leader" ? this.#raft.peer(id) : undefined;
  }

  status(): CoreStatus {
    const raft = this.#raft;
    const progress = new Map<number, ProgressStatus>();
    if (raft.role === "leader") for (const peer of raft.peers) progress.set(peer.id, peer.status());
    return {
      id: raft.id,
      role: raft.role,
      term: raft.term,
      vote: raft.vote,
      leader: raft.lead,
      commit: raft.log.committed,
      applied: raft.log.applied,
      firstIndex: raft.log.firstIndex(),
      lastIndex: raft.log.last,
      conf: raft.conf,
      transferTarget: raft.transferTarget,
      progress,
    };
  }

  // ---- Inputs

  /** Processes one input. A rejected input changes nothing. */
  step(input: Input): StepResult {
    const raft = this.#raft;
    // Never let the clock go back, which would extend leases.
    if ("nowMs" in input && input.nowMs > raft.nowMs) raft.nowMs = input.nowMs;
    switch (input.kind) {
      case "tick":
        if (raft.role === "leader") tickLeader(raft, input.count ?? 1);
        else tickFollower(raft, input.count ?? 1);
        return "ok";
      case "message":
        return receive(raft, input.message);
      case "propose":
        return propose(raft, draftsOf(input.data));
      case "proposeConfChange":
        return propose(raft, [{ kind: "conf", data: encodeConfChange(input.change) }]);
      case "campaign":
        return this.#campaign();
      case "transferLeader":
        return this.#transfer(input.to);
      case "readIndex":
        return this.#read(input.context);
      case "reportUnreachable":
        return reportUnreachable(raft, input.id);
      case "reportUnsent":
        return reportUnsent(raft, input.id, input.index);
      case "hold":
        return hold(raft, input.id, input.held);
      case "reportSnapshot":
        return reportSnapshot(raft, input.id, input.ok);
      case "forgetLeader":
        return this.#forgetLeader();
      case "wake":
        raft.electionElapsed = 0;
        raft.heartbeatElapsed = input.toPropose === true ? 0 : raft.config.heartbeatTicks;
        return "ok";
      case "contact":
        if (raft.role !== "follower" || raft.lead === 0) return "ignored";
        raft.contactMs = Math.max(raft.contactMs, input.nowMs);
        return "ok";
      case "appended":
        return this.#appended(input.ack);
      case "applied":
        return this.#appliedAsync(input.index);
      default:
        return unreachable(input);
    }
  }

  #campaign(): StepResult {
    const raft = this.#raft;
    if (!raft.promotable) return "not_voter";
    return campaignIfAllowed(raft, raft.config.preVote ? "preVote" : "vote") ? "ok" : "ignored";
  }

  #transfer(to: number): StepResult {
    const raft = this.#raft;
    if (raft.role === "leader") return transferTo(raft, to);
    if (raft.role !== "follower" || raft.lead === 0) return "no_leader";
    raft.send({ kind: "transferLeader", to: raft.lead, index: to });
    return "ok";
  }

  #read(context: string): StepResult {
    const raft = this.#raft;
    if (raft.role === "leader") return raft.read({ from: raft.id, context }, false);
    if (raft.role !== "follower" || raft.lead === 0) return "no_leader";
    raft.send({ kind: "readIndex", to: raft.lead, context });
    return "ok";
  }

  /** The leader is known to have failed, so votes need not await the election timeout. Leases still apply. */
  #forgetLeader(): StepResult {
    const raft = this.#raft;
    // Without the timed leases of R17, lease reads are safe only if followers never forget their leader.
    const leaseRests = raft.config.readOnly === "lease" && raft.config.leaseMs === 0;
    if (raft.role !== "follower" || raft.lead === 0 || leaseRests) return "ignored";
    raft.lead = 0;
    return "ok";
  }

  /** With `lazyCommit`, sends the commit index to the followers now. Has no effect except on a leader. */
  shareCommit(): void {
    if (this.#raft.role === "leader") this.#raft.shareCommit();
  }

  /** Records which commit index the host has sent to a member, so that a read sends it only if necessary. */
  noteCommitSent(id: number, commit: number = this.commit): void {
    const peer = this.#raft.peer(id);
    if (peer !== undefined) peer.sentCommit = Math.min(peer.match, commit);
  }

  // ---- Configuration

  /**
   * Returns the configuration that `change` would produce, without applying it. For the host's checks at
   * apply (R6).
   */
  previewConfChange(change: ConfChange): ConfState {
    return changeConf(this.#raft.conf, change).conf;
  }

  /**
   * Puts the change of a committed `conf` entry into effect. Call this while applying the entry, before its
   * `advance` or `applied`; to void the entry, do not call it. Does nothing if a snapshot, whose
   * configuration is newer, has been accepted meanwhile.
   * @throws ConfChangeError if the change is invalid
   */
  applyConfChange(change: ConfChange): ConfState {
    if (this.#raft.log.hasSnapshot()) return this.#raft.conf;
    return this.#raft.applyConfChange(change);
  }

  // ---- Ready

  hasReady(): boolean {
    return this.#raft.messages.length > 0 || this.#raft.readStates.length > 0 || this.#hasStorageWork();
  }

  /**
   * Whether the next Ready has anything but `sendNow` and `readStates`. If not, the host can complete it at
   * any time, without its storage or its state machine.
   */
  needsStorage(): boolean {
    const mustWait = this.#raft.messages.length > 0 && !sameTermAndVote(this.#raft, this.#durable);
    return mustWait || this.#hasStorageWork();
  }

  #hasStorageWork(): boolean {
    const raft = this.#raft;
    return (
      raft.afterWrite.length > 0 ||
      raft.toSelf.length > 0 ||
      raft.log.hasUnwritten() ||
      raft.log.hasCommitted(!this.#async) ||
      raft.log.unwrittenSnapshot() !== undefined ||
      raft.term !== this.#handedOut.term ||
      raft.vote !== this.#handedOut.vote ||
      raft.log.committed !== this.#handedOut.commit
    );
  }

  /** Returns the work that the host must complete. Synchronous storage allows one Ready at a time. */
  takeReady(): Ready {
    const raft = this.#raft;
    invariant(this.#outstanding === undefined, "the previous Ready must be advanced first");
    const hardState = this.#changedHardState();
    const append = raft.log.unwritten();
    const snapshot = raft.log.unwrittenSnapshot();
    const committed = raft.log.nextCommitted(!this.#async);
    const stableIndex = Math.min(raft.log.stable, (append[0]?.index ?? Number.POSITIVE_INFINITY) - 1);
    const { sendNow, sendAfterSync, toSelf } = this.#takeMessages();
    const votes = hardState !== undefined && !sameTermAndVote(hardState, this.#handedOut);
    if (hardState !== undefined) this.#handedOut = hardState;
    const readStates = raft.readStates.length > 0 ? raft.readStates : noReads;
    if (readStates !== noReads) raft.readStates = [];
    raft.reads.close();
    raft.log.acceptWrite();
    const ack = this.#makeAck(snapshot, toSelf);
    const applying = this.#startApplying(committed);
    // Assigned field by field instead of with a spread, because this runs for every group in every turn.
    const ready: { -readonly [Field in keyof Ready]: Ready[Field] } = {
      append,
      sendNow,
      sendAfterSync,
      committed,
      stableIndex,
      readStates,
      mustSync: append.length > 0 || votes || snapshot !== undefined,
    };
    if (hardState !== undefined) ready.hardState = hardState;
    if (snapshot !== undefined) ready.snapshot = snapshot;
    const waits = sendAfterSync.length > 0 || toSelf.length > 0;
    const writes = append.length > 0 || hardState !== undefined || snapshot !== undefined;
    if (this.#async && (writes || waits)) ready.appendAck = ack;
    if (!this.#async) this.#outstanding = { ready, ack, applying };
    else if (applying !== undefined) this.#applying = pushed(this.#applying, applying);
    return ready;
  }

  #changedHardState(): HardState | undefined {
    const raft = this.#raft;
    const isSame = sameTermAndVote(raft, this.#handedOut) && raft.log.committed === this.#handedOut.commit;
    return isSame ? undefined : raft.hardState;
  }

  /**
   * Until the term and vote are durable, all messages wait for the sync, even those that normally do not
   * (R2).
   */
  #takeMessages(): {
    readonly sendNow: readonly Message[];
    readonly sendAfterSync: readonly Message[];
    readonly toSelf: readonly Message[];
  } {
    const raft = this.#raft;
    const { messages, afterWrite, toSelf } = raft;
    // The host owns the returned arrays, so the core must not push to them again.
    if (messages.length > 0) raft.messages = [];
    if (afterWrite.length > 0) raft.afterWrite = [];
    if (toSelf.length > 0) raft.toSelf = [];
    const now = messages.length > 0 ? messages : noMessages;
    const later = afterWrite.length > 0 ? afterWrite : noMessages;
    const own = toSelf.length > 0 ? toSelf : noMessages;
    if (sameTermAndVote(raft, this.#durable)) return { sendNow: now, sendAfterSync: later, toSelf: own };
    // The leader of a later term may have replaced the acknowledged entries before they were ever written.
    const valid = later.filter(({ kind, term }) => kind !== "appendResponse" || term === raft.term);
    return { sendNow: noMessages, sendAfterSync: now.concat(valid), toSelf: own };
  }

  #makeAck(snapshot: SnapshotMeta | undefined, toSelf: readonly Message[]): AppendAck {
    const { log, term } = this.#raft;
    const unstable = log.hasUnstable();
    return {
      // The last entry of the log, not just of this write, because an earlier acknowledgement may have been
      // ignored.
      index: unstable ? log.last : 0,
      term: unstable ? log.lastTerm() : 0,
      snapshotIndex: snapshot?.index ?? 0,
      coreTerm: term,
      hardState: this.#handedOut,
      toSelf,
    };
  }

  #startApplying(committed: readonly Entry[]): Applying | undefined {
    const last = committed.at(-1);
    if (last === undefined) return undefined;
    let bytes = 0;
    for (const entry of committed) bytes += entryBytes(entry);
    this.#raft.log.acceptApplying(last.index, bytes, !this.#async);
    return { index: last.index, entryBytes: bytes, dataBytes: dataBytes(committed) };
  }

  /**
   * Reports that the committed entries of the only outstanding Ready are applied, except for `rest` at their
   * end. Readys have no committed entries until `resumeApply`, and then continue with `rest`. Only for
   * asynchronous storage.
   */
  postponeApply(rest: readonly Entry[]): void {
    const applying = this.#applying.pop();
    const isLast = applying !== undefined && applying.index === rest.at(-1)?.index;
    invariant(isLast && this.#applying.length === 0, "only the last outstanding entries are postponed");
    const { log } = this.#raft;
    const index = applying.index - rest.length;
    log.rewindApplying(index);
    log.isApplyPostponed = true;
    this.#finishApplying({ ...applying, index, dataBytes: applying.dataBytes - dataBytes(rest) });
  }

  resumeApply(): void {
    this.#raft.log.isApplyPostponed = false;
  }

  /** A committed entry that is not applied yet, if it is in memory. */
  unappliedEntry(index: number): Entry | undefined {
    const { log } = this.#raft;
    return index > log.applied && index <= log.committed ? log.inMemory(index) : undefined;
  }

  /** Reports that the work of `ready` is complete. Only for synchronous storage. */
  advance(ready: Ready): void {
    const outstanding = this.#outstanding;
    invariant(
      outstanding !== undefined && outstanding.ready === ready,
      "only the outstanding Ready can be advanced",
    );
    this.#outstanding = undefined;
    this.#acknowledge(outstanding.ack);
    if (outstanding.applying !== undefined) this.#finishApplying(outstanding.applying);
  }

  #appended(ack: AppendAck): StepResult {
    if (!this.#async) return "ignored";
    this.#acknowledge(ack);
    return "ok";
  }

  #acknowledge(ack: AppendAck): void {
    const raft = this.#raft;
    this.#durable = ack.hardState;
    for (const message of ack.toSelf) stepMessage(raft, message);
    // ABA problem: after a term change, an entry may have been replaced and then restored while the write of
    // the replacement is still in flight. Only the acknowledgement of a later write counts then.
    if (ack.index > 0 && ack.coreTerm === raft.term) raft.log.stableTo(ack.index, ack.term);
    if (ack.snapshotIndex > 0) {
      raft.log.snapshotInstalled(ack.snapshotIndex);
      raft.appliedTo(ack.snapshotIndex, 0);
    }
  }

  #appliedAsync(index: number): StepResult {
    if (!this.#async) return "ignored";
    while (this.#applying[0] !== undefined && this.#applying[0].index <= index) {
      this.#finishApplying(this.#applying.shift() as Applying);
    }
    return "ok";
  }

  #finishApplying({ index, entryBytes: bytes, dataBytes: data }: Applying): void {
    this.#raft.appliedTo(index, bytes);
    this.#raft.reduceUncommitted(data);
  }
}

function draftsOf(data: readonly Uint8Array[]): Pick<Entry, "kind" | "data">[] {
  return data.map((bytes) => ({ kind: "normal", data: bytes }));
}

function sameTermAndVote(a: Pick<HardState, "term" | "vote">, b: Pick<HardState, "term" | "vote">): boolean {
  return a.term === b.term && a.vote === b.vote;
}

function checkConfig(config: CoreConfig): void {
  invariant(Number.isSafeInteger(config.id) && config.id > 0, "id must be a positive safe integer");
  invariant(config.heartbeatTicks > 0, "heartbeatTicks must be positive");
  invariant(config.electionTicks > config.heartbeatTicks, "electionTicks must exceed heartbeatTicks");
  invariant(config.maxInflightMessages > 0, "maxInflightMessages must be positive");
  invariant((config.maxEntriesPerMessage ?? 1) > 0, "maxEntriesPerMessage must be positive");
  invariant(config.maxCommittedBytesPerReady > 0, "maxCommittedBytesPerReady must be positive");
  invariant(
    config.maxInflightBytes === 0 || config.maxInflightBytes >= config.maxEntriesBytesPerMessage,
    "maxInflightBytes must fit at least one message",
  );
  invariant(config.readOnly !== "lease" || config.checkQuorum, "lease reads need checkQuorum");
  const problem = confProblem(config.storage.initialState().conf);
  invariant(problem === undefined, `invalid stored configuration: ${problem}`);
}
