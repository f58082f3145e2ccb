import {
  type Candidate,
  type Charter,
  type ClusterId,
  type FoundingPoll,
  joinReplyCodec,
  joinRequestCodec,
  tryDecode,
} from "#proto";
import type { Cancel, Clock, Random } from "#runtime";
import type { JoinExchange } from "#transport";
import { chooseFounders, clusterIdOf, describeTerms, namesOf, type Response } from "./charter.ts";

/** The interval between polls. A response counts only within its round. */
const roundMs = 500;
/** The rounds for which a node only listens for an existing cluster, while it is connected (R30). */
const listeningRounds = 2;
/** A coordinator abandons a proposal that lacks a pledge after this many rounds. */
const proposalRoundsMax = 4;

export interface FoundingParts {
  /** Its nonce must be durable. */
  readonly self: Candidate;
  /** The charter to which this data directory last pledged. */
  readonly pledge: Charter | undefined;
  readonly joins: Pick<JoinExchange, "request" | "serve">;
  readonly clock: Clock;
  readonly random: Random;
  /** Stores a pledge, and calls `done` once it is durable. */
  readonly savePledge: (charter: Charter, done: () => void) => void;
  readonly onWaiting: (why: string, missingFounders?: number) => void;
  /** The charter is decided, and lists this node. That must be durable before any peer learns of it. */
  readonly onFounded: (charter: Charter) => void;
  /** A cluster exists that this node has not founded. */
  readonly onCluster: (cluster: ClusterId) => void;
}

interface Round {
  readonly token: string;
  readonly isClosing: boolean;
  /** The poll's responses, by nonce. */
  readonly responses: Map<string, Response>;
  /** Stops receiving responses; undefined if the poll could not be sent. */
  readonly stopListening: Cancel | undefined;
}

/**
 * Founds a cluster by a two-phase commit with presumed abort among N nodes that have empty data directories
 * (R64).
 *
 * The coordinator proposes a charter. Each other founder pledges to it durably, and is then bound: it neither
 * proposes nor pledges again until the charter is known to be dead. With all pledges, the coordinator decides
 * by becoming a member. The other founders learn of the decision when any member responds with the charter's
 * cluster ID.
 */
export class Founding {
  readonly #parts: FoundingParts;
  /** The last pledge. It is kept after its release, so that a decision is still recognised. */
  #pledge: Charter | undefined;
  #isBound: boolean;
  #isSaving = false;
  /** This process has pledged, and has received no member's probe since. */
  #awaitsProbe = false;
  /** Another directory has responded under the name of the pledge's coordinator. */
  #isCoordinatorLost = false;
  /** Not stored: a coordinator that restarts has abandoned its proposal. */
  #proposal: { readonly charter: Charter; readonly pledged: Set<string>; rounds: number } | undefined;
  #listenedRounds = 0;
  #round: Round | undefined;
  #cancelTimer: Cancel = () => {};
  #isStopped = false;

  constructor(parts: FoundingParts) {
    this.#parts = parts;
    this.#pledge = parts.pledge;
    this.#isBound = parts.pledge !== undefined;
  }

  start(): void {
    this.#parts.joins.serve((_from, body, reply) => {
      const request = tryDecode(joinRequestCodec.decode, body);
      if (request?.kind !== "probe") return;
      if (request.poll === undefined) this.#onProbe();
      else this.#onPoll(request.poll, reply);
    });
    this.#parts.onWaiting("listening for an existing cluster");
    this.#poll();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#round?.stopListening?.();
  }

  /** Starts a round. Responses to earlier polls are ignored from now on. */
  #poll(): void {
    const { joins, clock, random } = this.#parts;
    this.#cancelTimer();
    this.#round?.stopListening?.();
    const isClosing = this.#isBound && this.#isCoordinatorLost;
    const poll: FoundingPoll = {
      round: random.hex(8),
      ...(this.#proposal === undefined ? {} : { proposal: this.#proposal.charter }),
      ...(isClosing ? { isClosing } : {}),
    };
    // Members of every build respond to a probe, and ignore the poll in it.
    const stopListening = joins.request(joinRequestCodec.encode({ kind: "probe", poll }), (response) => {
      if (response.kind === "answer") this.#onResponse(round, response.body);
    });
    const round: Round = { token: poll.round, isClosing, responses: new Map(), stopListening };
    this.#round = round;
    this.#cancelTimer = clock.after(roundMs, () => this.#endRound(round));
  }

  #onResponse(round: Round, body: Uint8Array): void {
    const reply = tryDecode(joinReplyCodec.decode, body);
    if (reply === undefined) return;
    if (reply.kind !== "candidate") return this.#onCluster(reply.clusterId);
    const { nonce } = reply.candidate;
    if (reply.round !== round.token || nonce === this.#parts.self.nonce) return;
    round.responses.set(nonce, reply);
    const proposal = this.#proposal;
    if (proposal === undefined || reply.boundTo !== clusterIdOf(proposal.charter)) return;
    proposal.pledged.add(nonce);
    this.#decideIfPledged(proposal.charter, proposal.pledged);
  }

  #onCluster(cluster: ClusterId): void {
    this.stop();
    const pledge = this.#pledge;
    if (pledge !== undefined && clusterIdOf(pledge) === cluster) this.#parts.onFounded(pledge);
    else this.#parts.onCluster(cluster);
  }

  #decideIfPledged(charter: Charter, pledged: ReadonlySet<string>): void {
    if (!charter.founders.every(({ nonce }) => pledged.has(nonce))) return;
    // No response may follow: one that lacked the proposal would release the pledges.
    this.stop();
    this.#parts.onFounded(charter);
  }

  #endRound(round: Round): void {
    if (round.stopListening === undefined) this.#parts.onWaiting("there is no connection to NATS");
    else if (this.#listenedRounds < listeningRounds) this.#listenedRounds += 1;
    else if (this.#pledge !== undefined && this.#isBound) this.#reviewPledge(this.#pledge, round);
    else if (this.#proposal === undefined) this.#proposeIfFirst(round);
    else if (++this.#proposal.rounds >= proposalRoundsMax) this.#proposal = undefined;
    if (!this.#isStopped) this.#poll();
  }

  #proposeIfFirst({ responses }: Round): void {
    const { self, clock, random, onWaiting } = this.#parts;
    const founders = chooseFounders(self, [...responses.values()]);
    if ("why" in founders) return onWaiting(founders.why, founders.missingFounders);
    const charter = { secret: random.hex(16), wallMicros: clock.wallMicros(), terms: self.terms, founders };
    this.#proposal = { charter, pledged: new Set([self.nonce]), rounds: 0 };
    onWaiting(`proposing a cluster of ${namesOf(founders)}`);
    this.#decideIfPledged(charter, this.#proposal.pledged);
  }

  /**
   * Releases the pledge if the round proves that the charter has no member and never will. A timeout proves
   * nothing.
   */
  #reviewPledge(charter: Charter, { responses, isClosing }: Round): void {
    const { self, onWaiting } = this.#parts;
    const [coordinator, ...others] = charter.founders;
    if (coordinator === undefined || this.#isSaving) return;
    const response = responses.get(coordinator.nonce);
    const silent = others.filter(({ nonce }) => nonce !== self.nonce && !responses.has(nonce));
    const isAbandoned = response !== undefined && response.boundTo !== clusterIdOf(charter);
    this.#isCoordinatorLost =
      response === undefined &&
      [...responses.values()].some(({ candidate }) => candidate.name === coordinator.name);
    if (isAbandoned || (isClosing && this.#isCoordinatorLost && silent.length === 0)) {
      this.#isBound = false;
    } else if (this.#isCoordinatorLost && silent.length > 0) {
      onWaiting(
        `${coordinator.name} lost its data directory while founding the cluster, and only the original directory of ${namesOf(silent)} can tell whether the cluster exists`,
      );
    } else {
      onWaiting(`${coordinator.name} has proposed a cluster, and its decision has not arrived`);
    }
  }

  /**
   * A member probes as soon as it starts, so the coordinator may have decided. Only one probe per pledge
   * starts a round early, because rounds must also end for a pledge to be released.
   */
  #onProbe(): void {
    if (this.#isStopped || !this.#awaitsProbe) return;
    this.#awaitsProbe = false;
    this.#poll();
  }

  #onPoll({ round, proposal, isClosing }: FoundingPoll, reply: (body: Uint8Array) => void): void {
    if (this.#isStopped || this.#isSaving || this.#listenedRounds < listeningRounds) return;
    // This response states that the node is no member, so a decision still in flight from the lost
    // coordinator must not make it one. A node that is closing itself sent its current poll after the loss.
    if (isClosing === true && this.#isBound && this.#round?.isClosing === false) this.#poll();
    const respond = (): void => {
      const bound = this.#isBound ? this.#pledge : this.#proposal?.charter;
      const boundTo = bound === undefined ? {} : { boundTo: clusterIdOf(bound) };
      reply(joinReplyCodec.encode({ kind: "candidate", round, candidate: this.#parts.self, ...boundTo }));
    };
    if (proposal !== undefined && this.#canPledge(proposal)) this.#pledgeTo(proposal, respond);
    else respond();
  }

  #canPledge({ founders, terms }: Charter): boolean {
    const { self } = this.#parts;
    if (this.#isBound || this.#proposal !== undefined) return false;
    // The first founder is the coordinator, which never pledges: it may receive its own abandoned proposal.
    const own = founders.slice(1).find(({ nonce }) => nonce === self.nonce);
    if (own === undefined || (self.id ?? own.id) !== own.id) return false;
    return describeTerms(terms) === describeTerms(self.terms);
  }

  #pledgeTo(charter: Charter, respond: () => void): void {
    this.#pledge = charter;
    this.#isBound = true;
    this.#isCoordinatorLost = false;
    this.#isSaving = true;
    this.#parts.savePledge(charter, () => {
      this.#isSaving = false;
      if (this.#isStopped) return;
      respond();
      this.#awaitsProbe = true;
      // The coordinator's response to an earlier poll would look as if it had abandoned this charter.
      this.#poll();
    });
  }
}
