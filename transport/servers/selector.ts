import { type Backoff, backoffMs } from "#client/shared";
import type { Address } from "#proto";
import { type Cancel, type Clock, jittered, type Logger, type Random } from "#runtime";
import { destinationOf, joinAddress, type LaneName } from "../mesh/subjects.ts";
import type { ServerWire } from "../wire.ts";
import { type Choice, chooseServer, rankOf, type Survey } from "./choice.ts";
import type { MovableWire } from "./movable-wire.ts";
import { measureReach, type Reach } from "./reach.ts";

/** Every node responds to every probe, so the pause between two rounds grows with the cluster. */
const pause = { minMs: 1_000, perNodeMs: 20, maxMs: 3_000 } as const;
const serversPerRoundMax = 3;
/** A round does not wait longer for a connection, because a name lookup has no timeout of its own. */
const dialTimeoutMs = 2_500;
/** With a majority in reach, the missing nodes are probably down, so few rounds search for them. */
const searchEveryRounds = 8;
/** A server's name changes when it is restarted on another host, so a name is trusted only for this long. */
const nameAgeMsMax = 30_000;
/** The time from one return to a preferred server to the next. It limits the harm of an unstable server. */
const returnBackoff: Backoff = { minMs: 5_000, maxMs: 300_000 };

export interface ServerSelectorOptions {
  readonly clusterName: string;
  readonly servers: readonly string[];
  /** The best first: see `rankOf`. */
  readonly preferences: readonly string[];
  readonly wire: MovableWire;
  /** Follows `wire` to its server. */
  readonly bulkWire?: MovableWire | undefined;
  /** Opens a connection to one server. `done` is called later, with undefined after a failure. */
  readonly dial: (server: string, lane: LaneName, done: (wire: ServerWire | undefined) => void) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Keeps a process on a NATS server that reaches the most nodes, and among those on the preferred one (R109,
 * ADR 94). Each round measures the reach of the current server. If nodes are missing or another server is
 * preferred, it also measures other servers through connections of their own, so trying one interrupts
 * nothing. The selector ends with its wire.
 */
export class ServerSelector {
  readonly moves: Record<Choice["reason"], number> = { reach: 0, preference: 0 };
  readonly #options: ServerSelectorOptions;
  /** The servers in the order in which they are tried next. */
  readonly #queue = new Set<string>();
  readonly #ranks = new Map<string, { readonly rank: number; readonly atMs: number }>();
  readonly #dialing = new Set<string>();
  /** The connections that this round has opened. */
  readonly #trials = new Map<string, ServerWire>();
  #nodeCount: () => number = () => 0;
  /** The size of the current server's reach, and the rounds since it has changed. */
  #reached: { readonly nodes: number; readonly rounds: number } | undefined;
  #candidate: (Choice & { readonly rounds: number }) | undefined;
  #returns = { count: 0, nextMs: Number.NEGATIVE_INFINITY };
  #cancelRound: Cancel = () => {};
  #isClosed = false;

  constructor(options: ServerSelectorOptions) {
    this.#options = options;
    const { servers, random } = options;
    // Shuffled, so that the processes that leave one server do not gather on another.
    for (const left = [...servers]; left.length > 0;)
      for (const server of left.splice(random.below(left.length), 1)) this.#queue.add(server);
    options.wire.onClose(() => this.#close());
    if (this.#queue.size > 1) this.#schedule();
  }

  get server(): string {
    return this.#options.wire.server;
  }

  get serverVersion(): string {
    return this.#options.wire.serverVersion;
  }

  /** Sets the source of the cluster's size. While the size is 0, every round tries other servers. */
  expectNodes(count: () => number): void {
    this.#nodeCount = count;
  }

  /** Only a better server proves that the fault is this process's own, and no outage of others (R72). */
  notReadyReasons(): readonly string[] {
    const isCutOff = this.#candidate?.reason === "reach" && !this.#hasMajority();
    return isCutOff ? ["the NATS server is cut off from other nodes; changing to another server"] : [];
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelRound();
    this.#closeTrials();
  }

  #schedule(): void {
    const { clock, random } = this.#options;
    const pauseMs = Math.min(pause.maxMs, Math.max(pause.minMs, this.#nodeCount() * pause.perNodeMs));
    this.#cancelRound = clock.after(jittered(pauseMs, random), () => this.#startRound());
  }

  #startRound(): void {
    const { wire } = this.#options;
    // The address changes when a node joins, and a restricted login may use no other.
    const self = wire.subjects.map(destinationOf).find((address) => address !== joinAddress);
    if (self === undefined || !wire.canMove) {
      this.#candidate = undefined;
      return this.#schedule();
    }
    const servers = this.#serversToTry();
    let pending = servers.length;
    if (pending === 0) return this.#survey(self);
    for (const server of servers) {
      this.#queue.delete(server);
      this.#queue.add(server);
      this.#dial(server, "main", (trial) => {
        if (trial !== undefined) this.#trials.set(server, trial);
        if (--pending === 0) this.#survey(self);
      });
    }
  }

  #serversToTry(): string[] {
    const others = [...this.#queue].filter((server) => server !== this.server && !this.#dialing.has(server));
    if (this.#candidate !== undefined) return others.filter((server) => server === this.#candidate?.server);
    const wanted = this.#isSearchDue() ? others : others.filter((server) => this.#mayReturnTo(server));
    return wanted.slice(0, serversPerRoundMax);
  }

  #hasMajority(): boolean {
    const count = this.#nodeCount();
    return count > 0 && 2 * (this.#reached?.nodes ?? 0) > count;
  }

  #isSearchDue(): boolean {
    if (this.#reached === undefined) return false;
    const { nodes, rounds } = this.#reached;
    return !this.#hasMajority() || (nodes < this.#nodeCount() && rounds % searchEveryRounds === 0);
  }

  /** The labels of a server are unknown until a connection shows its name. */
  #mayReturnTo(server: string): boolean {
    const { wire, preferences, clock } = this.#options;
    const nowMs = clock.nowMs();
    if (nowMs < this.#returns.nextMs) return false;
    const rank = rankOf(wire, preferences);
    const known = this.#ranks.get(server);
    if (known !== undefined && nowMs - known.atMs < nameAgeMsMax) return known.rank < rank;
    return preferences.slice(0, rank).some((preference) => preference === server || preference.includes("="));
  }

  /** `done` is not called after the wire has closed. */
  #dial(server: string, lane: LaneName, done: (wire: ServerWire | undefined) => void): void {
    const { dial, clock } = this.#options;
    let isWaiting = true;
    const finish = (wire: ServerWire | undefined): void => {
      if (!isWaiting || this.#isClosed) return void wire?.close();
      isWaiting = false;
      cancelTimeout();
      done(wire);
    };
    const cancelTimeout = clock.after(dialTimeoutMs, () => finish(undefined));
    this.#dialing.add(server);
    dial(server, lane, (wire) => {
      this.#dialing.delete(server);
      finish(wire);
    });
  }

  /** Measures all servers at the same time, so that a node that starts or stalls favours none of them. */
  #survey(self: Address): void {
    const { wire } = this.#options;
    const wires = [wire, ...this.#trials.values()];
    const reaches = new Map<ServerWire, Reach | undefined>();
    for (const each of wires) {
      measureReach(each, { ...this.#options, self }, (reach) => {
        reaches.set(each, reach);
        if (reaches.size < wires.length || this.#isClosed) return;
        const [current, ...others] = wires.map((one) => this.#surveyOf(one, reaches.get(one)));
        const responsive = others.filter((other) => other !== undefined);
        if (current === undefined) this.#candidate = undefined;
        else this.#decide(self, current, responsive);
        this.#closeTrials();
        this.#moveBulkWire();
        this.#schedule();
      });
    }
  }

  #surveyOf(wire: ServerWire, reach: Reach | undefined): Survey | undefined {
    if (reach === undefined || !wire.connected) return undefined;
    return { server: wire.server, rank: rankOf(wire, this.#options.preferences), reach };
  }

  #decide(self: Address, current: Survey, others: readonly Survey[]): void {
    const atMs = this.#options.clock.nowMs();
    for (const { server, rank } of others) this.#ranks.set(server, { rank, atMs });
    const nodes = current.reach.size;
    this.#reached = { nodes, rounds: nodes === this.#reached?.nodes ? this.#reached.rounds + 1 : 0 };
    const before = this.#candidate;
    this.#candidate = undefined;
    const choice = chooseServer(self, current, others);
    if (choice === undefined || (choice.reason === "preference" && atMs < this.#returns.nextMs)) return;
    const rounds =
      before?.server === choice.server && before.reason === choice.reason ? before.rounds + 1 : 1;
    if (rounds < choice.roundsNeeded) this.#candidate = { ...choice, rounds };
    else this.#move(choice);
  }

  #move({ server, reason }: Choice): void {
    const { wire, clock, logger } = this.#options;
    const trial = this.#trials.get(server);
    if (trial?.server !== server || !trial.connected) return;
    const fields = { from: wire.server, to: server };
    this.#trials.delete(server);
    wire.moveTo(trial);
    this.moves[reason]++;
    this.#reached = undefined;
    if (reason === "reach") return logger.warn(fields, "changed to a NATS server that reaches more nodes");
    logger.info(fields, "changed to a preferred NATS server");
    const nowMs = clock.nowMs();
    const count = nowMs - this.#returns.nextMs > returnBackoff.maxMs ? 0 : this.#returns.count;
    this.#returns = { count: count + 1, nextMs: nowMs + backoffMs(returnBackoff, count) };
  }

  /** Only the main wire is measured, so the bulk wire must not stay on another server. */
  #moveBulkWire(): void {
    const { wire, bulkWire } = this.#options;
    const { server } = wire;
    if (!wire.connected || !bulkWire?.canMove || bulkWire.server === server) return;
    if (this.#dialing.has(server)) return;
    this.#dial(server, "bulk", (next) => {
      if (next?.connected && bulkWire.canMove) bulkWire.moveTo(next);
      else void next?.close();
    });
  }

  #closeTrials(): void {
    for (const trial of this.#trials.values()) void trial.close();
    this.#trials.clear();
  }
}
