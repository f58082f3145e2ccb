import {
  addressOf,
  type NodeId,
  ProtocolError,
  type TokenReply,
  type TokenRequest,
  tokenListCodec,
  tokenMethods,
  tokenReplyCodec,
  tokenRequestCodec,
} from "#proto";
import { type Cancel, type Clock, type Logger, type StepLimits, StepTimeout } from "#runtime";
import type { Rpc } from "#transport";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import type { RateLimits } from "../tenants/rate-limits.ts";
import { TokenTable } from "./token-table.ts";

/** The first is above the time for which the leader holds a poll, and with `retryMs` below R83's 2 s. */
const limits = { name: "the poll for tokens", firstMs: 900, maxMs: 4_000 } satisfies StepLimits;
const retryMs = 200;
/** How many nodes are asked after each failed poll. */
const peersMax = 4;
/** Covers an election of placement's leader. A longer wait would make readiness depend on a quorum (R72). */
const readinessWaitMs = 5_000;

export interface TokenSyncOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly rpc: Pick<Rpc, "call" | "serve">;
  readonly cache: Pick<RouteCache, "placementLeader" | "placementMembers" | "nodes">;
  readonly rates: Pick<RateLimits, "set">;
  /** This process's node; absent in a stateless router. */
  readonly self?: NodeId | undefined;
}

/**
 * Keeps a process's `TokenTable` current, by a long poll at placement's leader (R83). The first table follows
 * a linearizable read, so it has every change that preceded the start of the process. While the leader does
 * not respond, the process keeps its table, and takes a newer one from any node.
 */
export class TokenSync {
  readonly table: TokenTable;
  readonly #options: TokenSyncOptions;
  /** The node that has responded as the leader, or that was named as the leader. */
  #leader: NodeId | undefined;
  readonly #timeout: StepTimeout;
  #failures = 0;
  #nextPeer = 0;
  /** When the table was last known to be the leader's. */
  #confirmedAtMs: number;
  /** The table as it was received, to be passed on. */
  #encoded: Uint8Array | undefined;
  /** Until this time, a process without a table is not ready. */
  #unreadyUntilMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;
  #cancel: Cancel = () => {};

  constructor(options: TokenSyncOptions) {
    this.#options = options;
    this.#timeout = new StepTimeout(options.clock, limits);
    this.table = new TokenTable(options.clock);
    this.table.onChange(() => options.rates.set(this.table.tokens));
    this.#confirmedAtMs = options.clock.nowMs();
    options.rpc.serve(tokenMethods.peer, (_from, body, reply) =>
      reply(tokenReplyCodec.encode(this.#replyTo(tokenRequestCodec.decode(body)))),
    );
  }

  /** The time since the leader confirmed the table or, without a table, since the start. */
  get ageMs(): number {
    return this.#options.clock.nowMs() - this.#confirmedAtMs;
  }

  /**
   * Call once, before the process accepts clients. A process without listeners needs no table.
   * @param waitMs - how long the process is not ready without a table
   */
  start(waitMs: number = readinessWaitMs): void {
    this.#unreadyUntilMs = this.#options.clock.nowMs() + waitMs;
    this.#poll();
  }

  /**
   * Keeps a starting process out of a load balancer while it would reject every stored token. Call it only
   * when the process is ready otherwise. Once empty, the result stays so.
   */
  notReadyReasons(): readonly string[] {
    const { clock } = this.#options;
    const isMissing = this.table.version === undefined;
    if (isMissing && clock.nowMs() < this.#unreadyUntilMs) return ["the stored tokens are not loaded"];
    this.#unreadyUntilMs = Number.NEGATIVE_INFINITY;
    return [];
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    this.table.close();
  }

  #poll(): void {
    const { clock } = this.#options;
    const { table } = this;
    const to = this.#leader ?? this.#nextMember();
    if (to === undefined) return this.#pollLater();
    const uses = table.unreportedUses();
    const wasNamed = this.#leader !== undefined;
    const sentAtMs = clock.nowMs();
    const attempt = this.#timeout.begin();
    if (attempt.limitMs > limits.firstMs) this.#askPeersMeanwhile();
    this.#request(to, tokenMethods.placement, uses, attempt.limitMs, (reply, isCurrent) => {
      this.#cancel();
      const isConfirmed = isCurrent && reply?.kind === "table";
      attempt.end(isConfirmed);
      if (isConfirmed) {
        // A peer's table confirms nothing: the leader does not wait for a process that it cannot hear.
        table.confirm(sentAtMs - reply.ageMs);
        table.acknowledge(uses);
        this.#leader = to;
        return this.#poll();
      }
      this.#leader = reply?.kind === "none" ? reply.leader : undefined;
      this.#askPeers();
      // Two nodes that name each other must not cause a busy loop.
      if (this.#leader !== undefined && !wasNamed) this.#poll();
      else this.#pollLater();
    });
  }

  #pollLater(): void {
    this.#cancel = this.#options.clock.after(retryMs, () => this.#poll());
  }

  /** A lengthened poll may wait for a leader that is cut off, which must not delay a revocation (R83). */
  #askPeersMeanwhile(): void {
    this.#cancel = this.#options.clock.after(limits.firstMs, () => {
      this.#askPeers();
      this.#askPeersMeanwhile();
    });
  }

  /** The first attempt, and every other one, goes to the leader that the routes name. */
  #nextMember(): NodeId | undefined {
    const { placementLeader, placementMembers: members } = this.#options.cache;
    if (members.length === 0) return placementLeader;
    const attempt = this.#failures++;
    const member = members[Math.floor(attempt / 2) % members.length];
    return attempt % 2 === 0 ? (placementLeader ?? member) : member;
  }

  /** A peer's table may lack changes that preceded this process's start, so it is never the first. */
  #askPeers(): void {
    if (this.table.version === undefined) return;
    const { cache, self } = this.#options;
    const peers = cache.nodes.filter(({ id }) => id !== self);
    for (let i = 0; i < Math.min(peersMax, peers.length); i++) {
      const peer = peers[this.#nextPeer++ % peers.length];
      if (peer !== undefined) this.#request(peer.id, tokenMethods.peer, [], limits.maxMs, () => {});
    }
  }

  /** @param done - `isCurrent` is true if the node's table is at least as new as this one, and was taken */
  #request(
    to: NodeId,
    method: number,
    uses: TokenRequest["uses"],
    timeoutMs: number,
    done: (reply: TokenReply | undefined, isCurrent: boolean) => void,
  ): void {
    const { clock, logger, rpc } = this.#options;
    const { version } = this.table;
    const body = tokenRequestCodec.encode({ uses, ...(version === undefined ? {} : { version }) });
    const sentAtMs = clock.nowMs();
    rpc.call(addressOf(to), method, body, timeoutMs, (result) => {
      if (this.#isClosed) return;
      let reply: TokenReply | undefined;
      let isCurrent = false;
      try {
        reply = result.ok ? tokenReplyCodec.decode(result.body) : undefined;
        isCurrent = reply?.kind === "table" && this.#take(reply, sentAtMs);
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        logger.warn({ node: to, err: error }, "malformed table of stored tokens");
      }
      done(reply, isCurrent);
    });
  }

  /** @throws ProtocolError */
  #take({ version, ageMs, tokens }: Extract<TokenReply, { kind: "table" }>, sentAtMs: number): boolean {
    const { table } = this;
    if (tokens !== undefined && version > (table.version ?? -1)) {
      // A copy, because the response's buffer may be reused.
      const encoded = Uint8Array.from(tokens);
      table.take(version, tokenListCodec.decode(encoded));
      this.#encoded = encoded;
    }
    if (version !== table.version) return false;
    this.#confirmedAtMs = Math.max(this.#confirmedAtMs, sentAtMs - ageMs);
    return true;
  }

  #replyTo({ version: known }: TokenRequest): TokenReply {
    const { version } = this.table;
    if (version === undefined || known === undefined || this.#encoded === undefined) return { kind: "none" };
    const ageMs = Math.ceil(this.ageMs);
    return { kind: "table", version, ageMs, ...(version > known ? { tokens: this.#encoded } : {}) };
  }
}
