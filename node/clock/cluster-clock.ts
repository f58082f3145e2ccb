import { type Address, defaultSettings } from "#proto";
import type { Cancel, Clock, Logger, Random } from "#runtime";
import { Notices, type Wire } from "#transport";
import { type ClockMessage, decodeClockMessage, encodeClockMessage } from "./messages.ts";
import { agrees, type Choice, chooseTime, countVotes, isUnbeaten, type Reading, type Vote } from "./vote.ts";

/** The duration of a poll. Polls follow each other while the system clock is not the confirmed time. */
const pollMs = 500;
/** The pause between two polls otherwise. A step of any node's clock ends it early. */
const pauseMs = 10_000;
/** The longest round trip of a response that counts. A slower one measures a clock too imprecisely. */
const roundTripMsMax = 4_000;
/** The most peers in one poll, so that notices from invented addresses cannot fill the memory (R40). */
const peersMax = 1_000;
/** Without a decision on a step, the confirmed time continues this long after the first response. */
const undecidedMsMax = 10_000;
/** The same without any response. Only groups with one voter can work then. */
const doubtMsMax = 60_000;
/** At a start, the wait for another host's response. The nodes of one host may have a quorum of their own. */
const otherHostsMsMax = 3_000;

export interface ClusterClockParts {
  readonly cluster: string;
  readonly self: Address;
  /** A stateless router follows the nodes, and its own clock has no vote. */
  readonly isRouter?: boolean;
  /** Nodes with the same label `host` share one vote. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly wire: Wire;
  /** The system clock. */
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The last time that this node has stored. */
  readonly storedMicros?: number | undefined;
}

/** What a process knows about its cluster. */
export interface ClockMembership {
  /** 0 while the number is unknown. */
  readonly nodes: number;
  /** 0 unless the process is a member of the placement group. The others learn it from their polls. */
  readonly hosts: number;
  readonly skewMsMax: number;
}

/** One request to all nodes, and the responses that have arrived since. */
interface Poll {
  readonly readings: Map<Address, Reading>;
  /** The nodes that have received a second request. */
  readonly repeated: Set<Address>;
  /** The largest cluster that a response has reported. */
  nodes: number;
  hosts: number;
}

/** The time is in doubt from a step of the system clock until a poll has decided on it, or `endsAtMs`. */
type Doubt = { readonly state: "none" } | { readonly state: "doubting"; readonly endsAtMs: number };

/**
 * The clock of a node or router. Its wall time is the system clock while that agrees with most hosts, and
 * otherwise their time, continued by the monotonic clock (R112). All components read it, so a wrong system
 * clock reaches no timestamp, deadline, expiry or `Date` header.
 *
 * 1. A poll requests the system clock of every node. Each response gives an offset from the monotonic clock,
 *    with an error of half its round trip.
 * 2. After each response, `chooseTime` counts one vote for each host, and chooses the offset in use.
 * 3. Each reading compares the system clock with the monotonic one, so a step has no effect before a new poll
 *    has confirmed it. Until that poll has decided, the time is in doubt: after a suspend, the time before
 *    the step is the wrong one.
 */
export class ClusterClock implements Clock {
  readonly system: Clock;
  readonly #parts: ClusterClockParts;
  readonly #process: string;
  readonly #notices: Notices;
  #membership: () => ClockMembership = () => unknownMembership;
  #skewMsMax = unknownMembership.skewMsMax;
  #choice: Choice;
  /** The offset of the system clock at the last decision. */
  #judgedMs: number;
  /** The monotonic time of the latest step. The responses to earlier requests may precede it. */
  #steppedAtMs = Number.NEGATIVE_INFINITY;
  #doubt: Doubt = { state: "none" };
  #comparedAtMs = Number.POSITIVE_INFINITY;
  /** The size of the cluster in the latest poll that has reported its hosts. */
  #reported: Pick<ClockMembership, "hosts" | "nodes"> | undefined;
  #isCorrecting = false;
  #state: Poll | "paused" | "due" | "closed" = "due";
  #cancelTimer: Cancel = () => {};

  constructor(parts: ClusterClockParts) {
    const { cluster: clusterName, self, wire, clock, random, isRouter = false } = parts;
    this.system = clock;
    this.#parts = parts;
    this.#process = random.hex(6);
    this.#judgedMs = this.#systemOffsetMs();
    this.#choice = { offsetMs: this.#judgedMs, isConfirmed: false };
    const onNotice = (from: Address, body: Uint8Array): void => this.#receive(from, body);
    this.#notices = new Notices({ clusterName, self, wire, onNotice, ignoresBroadcasts: isRouter });
    this.#poll();
  }

  nowMs(): number {
    return this.system.nowMs();
  }

  wallMicros(): number {
    const systemMicros = this.system.wallMicros();
    const nowMs = this.system.nowMs();
    const systemMs = systemMicros / 1_000 - nowMs;
    if (this.#isWithinSkew(systemMs, this.#choice.offsetMs)) return systemMicros;
    this.#detectStep(systemMs);
    return Math.floor((nowMs + this.#choice.offsetMs) * 1_000);
  }

  isInDoubt(): boolean {
    this.#detectStep(this.#systemOffsetMs());
    return this.#doubt.state === "doubting";
  }

  after(delayMs: number, run: () => void): Cancel {
    return this.system.after(delayMs, run);
  }

  soon(run: () => void): void {
    this.system.soon(run);
  }

  idleMs(): number {
    return this.system.idleMs();
  }

  /** How far the system clock is ahead of the time in use; 0 while it is that time. */
  get systemAheadMs(): number {
    const aheadMs = this.#systemOffsetMs() - this.#choice.offsetMs;
    return Math.abs(aheadMs) > this.#skewMsMax ? aheadMs : 0;
  }

  /** Whether the time was compared with another host's, or the cluster has no other host. */
  get isCompared(): boolean {
    if (this.#choice.isConfirmed || this.system.nowMs() >= this.#comparedAtMs) return true;
    return this.#membership().hosts === 1;
  }

  /** Sets the source of the membership, which is read for each decision. */
  follow(membership: () => ClockMembership): void {
    this.#membership = membership;
  }

  /** The time continues, but follows no further step. */
  close(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#doubt = { state: "none" };
    this.#cancelTimer();
    this.#notices.close();
  }

  get #host(): string | undefined {
    return this.#parts.labels?.["host"];
  }

  #systemOffsetMs(): number {
    return this.system.wallMicros() / 1_000 - this.system.nowMs();
  }

  #isWithinSkew(aMs: number, bMs: number): boolean {
    return Math.abs(aMs - bMs) <= this.#skewMsMax;
  }

  /**
   * Begins a doubt and a new poll if the system clock has left both the time in use and its own offset at
   * the last decision. A further step does not prolong the doubt.
   */
  #detectStep(systemMs: number): void {
    if (this.#state === "closed") return;
    if (this.#isWithinSkew(systemMs, this.#choice.offsetMs)) return;
    if (this.#isWithinSkew(systemMs, this.#judgedMs)) return;
    this.#judgedMs = systemMs;
    if (this.#doubt.state === "doubting") return;
    this.#steppedAtMs = this.system.nowMs();
    this.#doubt = { state: "doubting", endsAtMs: this.#steppedAtMs + doubtMsMax };
    this.#pollSoon();
  }

  #pollSoon(): void {
    this.#state = "due";
    this.#schedule(0, () => this.#poll());
  }

  #schedule(delayMs: number, run: () => void): void {
    this.#cancelTimer();
    this.#cancelTimer = this.system.after(delayMs, run);
  }

  #poll(): void {
    const poll: Poll = { readings: new Map(), repeated: new Set(), nodes: 0, hosts: 0 };
    this.#state = poll;
    this.#schedule(pollMs, () => this.#endPoll(poll));
    this.#notices.broadcast(this.#request());
    // A single host is its own majority.
    if (this.#choice.isConfirmed) this.#decide(poll);
  }

  #endPoll(poll: Poll): void {
    this.#decide(poll);
    if (this.#state !== poll) return;
    const isComplete = 2 * (poll.readings.size + 1) > this.#membership().nodes;
    if (!this.#choice.isConfirmed || this.#isCorrecting || !isComplete) return this.#poll();
    this.#state = "paused";
    this.#schedule(pauseMs, () => this.#poll());
  }

  #request(): Uint8Array {
    const id = { process: this.#process, sentMs: this.system.nowMs() };
    const systemMicros = this.#parts.isRouter === true ? undefined : this.system.wallMicros();
    return encodeClockMessage({ kind: "request", id, systemMicros });
  }

  #receive(from: Address, body: Uint8Array): void {
    if (from === this.#parts.self || this.#state === "closed") return;
    const message = decodeClockMessage(body);
    if (message?.kind === "response") this.#onResponse(from, message);
    else if (message !== undefined && this.#parts.isRouter !== true) this.#onRequest(from, message);
  }

  #onRequest(from: Address, { id, systemMicros }: Extract<ClockMessage, { kind: "request" }>): void {
    const { nodes, hosts } = this.#membership();
    const response: ClockMessage = {
      kind: "response",
      id,
      systemMicros: this.system.wallMicros(),
      nodes,
      confirmedMicros: this.#choice.isConfirmed && !this.isInDoubt() ? this.wallMicros() : undefined,
      site: { host: this.#host ?? "", hosts },
    };
    this.#notices.send(from, encodeClockMessage(response));
    if (systemMicros !== undefined) this.#noteClockOf(from, systemMicros / 1_000 - this.system.nowMs());
  }

  /**
   * Measures a node's clock again if its request suggests that it has started or stepped. The request itself
   * is no reading, because its delay is unknown.
   */
  #noteClockOf(node: Address, offsetMs: number): void {
    const poll = this.#state;
    if (typeof poll === "string") {
      if (poll === "paused" && !this.#isWithinSkew(offsetMs, this.#choice.offsetMs)) this.#pollSoon();
      return;
    }
    const reading = poll.readings.get(node);
    const isKnown = reading !== undefined && agrees(reading, offsetMs, this.#skewMsMax);
    if (isKnown || poll.repeated.has(node) || poll.repeated.size >= peersMax) return;
    poll.repeated.add(node);
    this.#notices.send(node, this.#request());
  }

  #onResponse(from: Address, response: Extract<ClockMessage, { kind: "response" }>): void {
    const { id, systemMicros, confirmedMicros, nodes, site } = response;
    const poll = this.#state;
    if (typeof poll === "string" || id.process !== this.#process || poll.readings.size >= peersMax) return;
    const nowMs = this.system.nowMs();
    const roundTripMs = nowMs - id.sentMs;
    // This process has sent no request with a time in the future.
    if (roundTripMs < 0) return;
    // The error of the reading would be too large.
    if (roundTripMs > roundTripMsMax) return;
    // The node may have read its clock before the step that this poll has to judge.
    if (id.sentMs < this.#steppedAtMs) return;
    const errorMs = roundTripMs / 2;
    const atMs = id.sentMs + errorMs;
    const confirmedMs = confirmedMicros === undefined ? undefined : confirmedMicros / 1_000 - atMs;
    const host = site.host || undefined;
    poll.readings.set(from, { offsetMs: systemMicros / 1_000 - atMs, errorMs, host, confirmedMs });
    poll.nodes = Math.max(poll.nodes, nodes);
    if (site.hosts > poll.hosts) {
      poll.hosts = site.hosts;
      this.#reported = { hosts: site.hosts, nodes };
    }
    const isOtherHost = host === undefined || host !== this.#host;
    this.#comparedAtMs = Math.min(this.#comparedAtMs, nowMs + (isOtherHost ? 0 : otherHostsMsMax));
    if (this.#doubt.state === "doubting" && isOtherHost)
      this.#doubt = { state: "doubting", endsAtMs: Math.min(this.#doubt.endsAtMs, nowMs + undecidedMsMax) };
    this.#decide(poll);
  }

  #decide(poll: Poll): void {
    // The readings of a poll that a step has ended may precede that step.
    this.#detectStep(this.#systemOffsetMs());
    if (this.#state !== poll) return;
    const vote = this.#voteOf(poll);
    this.#skewMsMax = vote.skewMsMax;
    this.#judgedMs = vote.systemMs;
    const before = this.#choice;
    this.#choice = chooseTime(before, vote);
    const isDecided =
      this.#choice !== before || this.systemAheadMs === 0 || isUnbeaten(before.offsetMs, vote);
    const hasTimedOut = this.#doubt.state === "doubting" && this.system.nowMs() >= this.#doubt.endsAtMs;
    if (isDecided || hasTimedOut) this.#doubt = { state: "none" };
    this.#logCorrection();
  }

  #voteOf(poll: Poll): Vote {
    const { isRouter, storedMicros = 0 } = this.#parts;
    const membership = this.#membership();
    const systemMs = this.#systemOffsetMs();
    const readings = [...poll.readings.values()];
    if (isRouter !== true) readings.push({ offsetMs: systemMs, errorMs: 0, host: this.#host });
    const responding = countVotes(readings, () => true);
    const nodes = Math.max(membership.nodes, poll.nodes) || Number.POSITIVE_INFINITY;
    const hosts = Math.max(membership.hosts, this.#reportedHostsAmong(nodes));
    // While the hosts are unknown, each silent node may have its own.
    const known = hosts || responding + nodes - readings.length;
    const voters = Math.max(responding, known);
    const storedMs = storedMicros / 1_000 - this.system.nowMs();
    return { systemMs, readings, voters, skewMsMax: membership.skewMsMax, storedMs };
  }

  /** Each node that has joined since the report may have a host of its own. */
  #reportedHostsAmong(nodes: number): number {
    const reported = this.#reported;
    return reported === undefined ? 0 : reported.hosts + Math.max(0, nodes - reported.nodes);
  }

  #logCorrection(): void {
    const aheadMs = Math.round(this.systemAheadMs);
    if (this.#isCorrecting === (aheadMs !== 0)) return;
    this.#isCorrecting = aheadMs !== 0;
    const { logger } = this.#parts;
    if (this.#isCorrecting)
      logger.warn({ aheadMs }, "ignoring the system clock, which most hosts do not confirm");
    else logger.info({}, "using the system clock again");
  }
}

/**
 * The membership that is assumed until the real one is known. It has other nodes that respond, so a process
 * cannot confirm its time alone.
 */
const unknownMembership: ClockMembership = {
  nodes: 0,
  hosts: 0,
  skewMsMax: defaultSettings.max_clock_skew_ms,
};
