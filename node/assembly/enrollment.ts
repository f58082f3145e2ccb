import { type JoinOutcome, probeCluster, requestToJoin } from "#placement";
import { type Address, addressOf, type Charter, coreLabel, type NodeId } from "#proto";
import { type Cancel, invariant } from "#runtime";
import { JoinExchange } from "#transport";
import { ClusterClock } from "../clock/cluster-clock.ts";
import { clusterIdOf } from "../founding/charter.ts";
import { Founding } from "../founding/founding.ts";
import { type Identity, type Joining, type Member, writeIdentity } from "../identity/identity.ts";
import { type AssembleOptions, type BootstrapSpec, supportedVersionOf } from "./options.ts";

/** The ID of the node that bootstraps a cluster. */
const firstNodeId: NodeId = 1;
/** How long a bootstrapping node probes for a cluster of the same name before it creates one (R30). */
const probeMs = 1_000;
/** The timeout of one join request. The node then updates what it waits for, and tries again. */
const joinTimeoutMs = 2_000;
/** The interval at which a waiting node repeats an unchanged reason in its log. */
const remindMs = 10_000;

export interface EnrollmentEvents {
  /**
   * The identity is durable.
   * @param members - nodes that may know placement's leader
   */
  readonly onMember: (identity: Member, members: readonly NodeId[]) => void;
  /** @param rejection - a message for the operator */
  readonly onRejected: (rejection: string, isPermanent: boolean) => void;
}

/** Only the first node of `kvorum host` is a candidate, so that one host cannot supply several founders. */
function candidacyOf({ founding, labels }: AssembleOptions): AssembleOptions["founding"] {
  return (labels[coreLabel] ?? "1") === "1" ? founding : undefined;
}

/** Gives an empty data directory its identity, by joining or founding a cluster. */
export class Enrollment {
  readonly #options: AssembleOptions;
  readonly #stored: Joining | undefined;
  readonly #base: Pick<Identity, "cluster" | "name" | "nonce">;
  readonly #self: Address;
  readonly #joins: JoinExchange;
  readonly #events: EnrollmentEvents;
  #cancel: Cancel = () => {};
  #isClosed = false;
  #logged = { why: "", atMs: 0 };

  constructor(options: AssembleOptions, stored: Joining | undefined, events: EnrollmentEvents) {
    const { logger, cluster, name, wire, random, bootstrap } = options;
    const randomAddress = `x${random.hex(8)}`;
    const nodeId = bootstrap === undefined ? options.nodeId : firstNodeId;
    const self = nodeId === undefined ? randomAddress : addressOf(nodeId);
    this.#options = options;
    this.#stored = stored;
    this.#self = self;
    this.#base = { cluster, name, nonce: stored?.nonce ?? random.hex(16) };
    this.#joins = new JoinExchange({ clusterName: cluster, self, wire, logger });
    this.#events = events;
  }

  start(): void {
    const { bootstrap } = this.#options;
    const terms = candidacyOf(this.#options);
    if (terms === undefined && this.#stored?.pledge !== undefined)
      return this.#reject(
        "this data directory has begun to found a cluster: start it with --bootstrap-expect again",
      );
    if (bootstrap !== undefined) return this.#bootstrap(bootstrap);
    const enter = (): void =>
      terms === undefined || this.#stored?.hasSeenCluster === true ? this.#join() : this.#found(terms);
    // The nonce is durable before it is sent, so a node that crashes while joining retries with the same one.
    if (this.#stored === undefined) this.#save({ kind: "joining", ...this.#base }, enter);
    else enter();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    this.#joins.close();
  }

  #reject(rejection: string, { isPermanent = true } = {}): void {
    this.close();
    this.#events.onRejected(rejection, isPermanent);
  }

  #save(identity: Identity, done: () => void): void {
    writeIdentity(this.#options.engine, identity, (error) => {
      if (this.#isClosed) return;
      if (error === undefined) done();
      else this.#reject(`the data directory cannot be written: ${error.message}`, { isPermanent: false });
    });
  }

  #wait(why: string, missingFounders?: number): void {
    const { cluster, clock, logger, onWaiting } = this.#options;
    const atMs = clock.nowMs();
    if (why !== this.#logged.why) onWaiting?.(why, missingFounders);
    else if (atMs - this.#logged.atMs < remindMs) return;
    this.#logged = { why, atMs };
    logger.info({ cluster, why }, "waiting for the cluster");
  }

  /** Founds a cluster of one founder, which needs no pledges, unless a cluster of its name responds (R30). */
  #bootstrap(spec: BootstrapSpec): void {
    const { cluster, clock, name, http, labels, version } = this.#options;
    const { nonce } = this.#base;
    this.#cancel = probeCluster({ joins: this.#joins, clock }, probeMs, (clusterId) => {
      if (clusterId !== undefined) {
        return this.#reject(
          `cluster ${cluster} already exists (${clusterId}): start this node without --bootstrap to join it`,
        );
      }
      this.#becomeFounder({
        secret: nonce,
        wallMicros: clock.wallMicros(),
        terms: { ...spec, expect: 1, version, supports: supportedVersionOf(this.#options) },
        founders: [{ id: firstNodeId, name, nonce, http, labels }],
      });
    });
  }

  #found(spec: NonNullable<AssembleOptions["founding"]>): void {
    const { name, http, labels, nodeId, version, random } = this.#options;
    const { nonce } = this.#base;
    // The charter's time starts placement's clock, so the candidates compare their clocks (R112).
    const clock = new ClusterClock({ ...this.#options, self: this.#self });
    const terms = { ...spec, version, supports: supportedVersionOf(this.#options) };
    const founding = new Founding({
      self: { name, nonce, http, labels, terms, ...(nodeId === undefined ? {} : { id: nodeId }) },
      pledge: this.#stored?.pledge,
      joins: this.#joins,
      clock,
      random,
      savePledge: (pledge, done) => this.#save({ kind: "joining", ...this.#base, pledge }, done),
      onWaiting: (why, missingFounders) => this.#wait(why, missingFounders),
      onFounded: (charter) => this.#becomeFounder(charter),
      onCluster: () => {
        clock.close();
        this.#wait("the cluster exists, and this node is joining it");
        this.#save({ kind: "joining", ...this.#base, hasSeenCluster: true }, () => this.#join());
      },
    });
    this.#cancel = () => {
      founding.stop();
      clock.close();
    };
    founding.start();
  }

  #becomeFounder(charter: Charter): void {
    const { founders, terms } = charter;
    const own = founders.find(({ nonce }) => nonce === this.#base.nonce);
    invariant(own !== undefined, "a node pledges only to a charter that lists it");
    const { nodeId = own.id, logger } = this.#options;
    if (nodeId !== own.id) return this.#reject(`this is the data directory of node ${own.id}, not ${nodeId}`);
    const clusterId = clusterIdOf(charter);
    logger.info({ clusterId, founders: founders.map(({ name }) => name) }, "founding the cluster");
    const members = founders.map(({ id }) => id);
    this.#become({ clusterId, nodeId, clusterVersion: terms.supports, charter }, members);
  }

  #join(): void {
    const { name, http, labels, version, clock, founding } = this.#options;
    const supports = supportedVersionOf(this.#options);
    const replaces = founding === undefined ? {} : ({ replaces: true } as const);
    const request = { nonce: this.#base.nonce, name, http, labels, version, supports, ...replaces };
    this.#cancel = requestToJoin({ joins: this.#joins, clock }, request, joinTimeoutMs, (outcome) => {
      if (outcome.kind === "refused") return this.#reject(outcome.detail);
      if (outcome.kind === "joined") {
        const { clusterId, nodeId, members, clusterVersion } = outcome;
        // The node serves requests before its first report, and would reject what the cluster's version
        // allows.
        return this.#become({ clusterId, nodeId, clusterVersion }, members);
      }
      this.#wait(this.#whyNotAdmitted(outcome));
      this.#join();
    });
  }

  #whyNotAdmitted(outcome: Extract<JoinOutcome, { kind: "waiting" | "no_answer" }>): string {
    const { nodeId } = this.#options;
    if (outcome.kind === "waiting") return outcome.detail;
    if (!outcome.heard) {
      const isBarred = candidacyOf(this.#options) !== undefined;
      return `no node of the cluster responds${isBarred ? "; this data directory has seen it, and never founds another" : ""}`;
    }
    const noLeader = "placement has no leader";
    return nodeId === undefined
      ? noLeader
      : `${noLeader}, or nodes with ids below ${nodeId} have not joined yet`;
  }

  #become(fields: Omit<Member, "kind" | "cluster" | "name" | "nonce">, members: readonly NodeId[]): void {
    const identity: Member = { kind: "member", ...this.#base, ...fields };
    this.#save(identity, () => {
      this.close();
      this.#events.onMember(identity, members);
    });
  }
}
