import {
  type Address,
  addressOf,
  type NodeId,
  nodeOf,
  placementGroup,
  type TokenReply,
  type TokenRequest,
  type TokenUse,
  tokenListCodec,
  tokenTrustMs,
} from "#proto";
import { isQuorum } from "#raft/core";
import { type Cancel, untilNextMultiple } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import type { Model } from "../model/model.ts";
import type { Command } from "../state/commands.ts";
import type { TokenRow } from "../state/records.ts";
import type { PlacementState } from "../state/state.ts";
import { PlacementReader } from "./reader.ts";

/** The leader holds a request for up to this long while the sender's table is current. */
const holdMs = 500;
/** No response waits for a router that has been silent for this long. */
const routerSilenceMs = 2_000;
/** After this silence, a router is taken to have stopped. */
const routerMemoryMs = 60_000;
/** Uses are logged in one entry per interval, and only those that are much later than the logged one. */
const logIntervalMs = 60_000;
const loggedUseLagMicros = 300_000_000;

export interface TokenPublisherOptions extends Pick<PlacementDependencies, "clock" | "host"> {
  /** Undefined on a node that is no member of group 0. */
  readonly state: () => PlacementState | undefined;
  /** Undefined unless this node leads group 0 and has applied all earlier entries. */
  readonly activeLeader: () => { command(command: Command, done: () => void): void } | undefined;
  readonly remoteLeader: () => NodeId | undefined;
}

/**
 * Serves the table of stored tokens to nodes and routers (R83). Each of them keeps a long poll at the leader.
 * A change ends all polls at once, and the next poll confirms it. A process's first table follows a
 * linearizable read, which any member serves.
 */
export class TokenPublisher {
  readonly #options: TokenPublisherOptions;
  readonly #reader: PlacementReader;
  readonly #subscribers = new Map<Address, { readonly version: number; readonly seenAtMs: number }>();
  /** The held polls: for each, the function that responds, and the version of its sender. */
  readonly #held = new Map<() => void, { readonly version: number; readonly cancel: Cancel }>();
  /** The last uses by token id, as reported to this node. */
  #uses = new Map<number, number>();
  #nextLogMs = Number.NEGATIVE_INFINITY;
  #encoded: { readonly version: number; readonly tokens: Uint8Array } | undefined;
  #cancelRelease: Cancel | undefined;
  /** The table's last change on this node. */
  #change = { version: 0, atMs: Number.NEGATIVE_INFINITY };
  /** The current term's leader, and when this publisher first saw it. */
  #term: { readonly leader: object | undefined; readonly sinceMs: number } | undefined;

  constructor(options: TokenPublisherOptions) {
    this.#options = options;
    this.#reader = new PlacementReader(options);
  }

  serve(from: Address, { version, uses }: TokenRequest, reply: (reply: TokenReply) => void): void {
    const { clock, state, activeLeader } = this.#options;
    this.#subscribe(from, version ?? 0);
    if (state() === undefined) return reply(this.#redirect());
    if (version === undefined) {
      this.#reader.read((isCurrent) => {
        // The leader does not know of a follower's reader, which must therefore not trust the table (R100).
        const ageMs = activeLeader() === undefined ? tokenTrustMs : 0;
        reply(isCurrent ? this.#table(-1, ageMs) : this.#redirect());
      });
      return;
    }
    const respond = (): void => reply(this.#mayConfirm() ? this.#table(version, 0) : this.#redirect());
    if (!this.#mayConfirm()) return respond();
    this.#termStartMs();
    this.#recordUses(uses);
    if (version !== state()?.tokensVersion) return respond();
    const cancel = clock.after(untilNextMultiple(clock, holdMs), () => {
      this.#held.delete(respond);
      respond();
    });
    this.#held.set(respond, { version, cancel });
  }

  /** Call after an entry is applied. The polls end after the host's turn. */
  changed(): void {
    const version = this.#options.state()?.tokensVersion ?? 0;
    if (version !== this.#change.version) this.#change = { version, atMs: this.#options.clock.nowMs() };
    if ([...this.#held.values()].every((held) => held.version === version)) return;
    this.#cancelRelease ??= this.#options.clock.after(0, () => {
      const polls = [...this.#held.keys()];
      this.stop();
      for (const respond of polls) respond();
    });
  }

  /** Drops the held polls. */
  stop(): void {
    this.#cancelRelease?.();
    this.#cancelRelease = undefined;
    for (const { cancel } of this.#held.values()) cancel();
    this.#held.clear();
  }

  lastUseMicros({ token, usedMicros = 0 }: TokenRow): number | undefined {
    return Math.max(usedMicros, this.#uses.get(token.id) ?? 0) || undefined;
  }

  /** The nodes and routers that have not confirmed `version`. A live one is likely to do so soon. */
  unconfirmed({ nodes, nowMs }: Model, version: number): { name: string; isLive: boolean }[] {
    const found = [...nodes.values()]
      .filter(({ row }) => (this.#subscribers.get(addressOf(row.id))?.version ?? 0) < version)
      .map(({ row, liveness }) => ({ name: row.name, isLive: liveness === "up" }));
    for (const [address, subscriber] of this.#subscribers) {
      const silentMs = nowMs - subscriber.seenAtMs;
      if (nodeOf(address) === undefined && subscriber.version < version && silentMs < routerMemoryMs)
        found.push({ name: `router ${address.slice(1)}`, isLive: silentMs < routerSilenceMs });
    }
    return found;
  }

  /** Whether some process may still trust a table that is older than `version` (R100). */
  mayBeTrustedBefore(version: number): boolean {
    const nowMs = this.#options.clock.nowMs();
    // This leader does not know whose tables its predecessor has confirmed.
    if (nowMs - this.#termStartMs() < tokenTrustMs) return true;
    // Every poll since the change has been answered with it, also if the response was lost.
    if (nowMs - this.#change.atMs >= tokenTrustMs) return false;
    const behind = [...this.#subscribers.values()].filter((subscriber) => subscriber.version < version);
    return behind.some(({ seenAtMs }) => nowMs - seenAtMs < tokenTrustMs);
  }

  /**
   * A leader that is cut off steps down over a second after its successor's election. What it confirmed
   * meanwhile would be trusted for longer than the successor waits (R100).
   */
  #mayConfirm(): boolean {
    const { activeLeader, host, state } = this.#options;
    const conf = host().view(placementGroup)?.conf;
    if (activeLeader() === undefined || conf === undefined) return false;
    const replicas = state()?.own.replicas ?? [];
    const live = replicas.filter(({ nodeId }) => !host().suspected(nodeId)).map(({ replicaId }) => replicaId);
    return isQuorum(conf.voters, conf.outgoing, (replica) => live.includes(replica));
  }

  /** No earlier than the start of this node's leadership. The first call in a term records it. */
  #termStartMs(): number {
    const leader = this.#options.activeLeader();
    if (this.#term === undefined || this.#term.leader !== leader)
      this.#term = { leader, sinceMs: this.#options.clock.nowMs() };
    return this.#term.sinceMs;
  }

  #subscribe(from: Address, version: number): void {
    const nowMs = this.#options.clock.nowMs();
    if (!this.#subscribers.has(from))
      for (const [address, { seenAtMs }] of this.#subscribers)
        if (nowMs - seenAtMs >= routerMemoryMs) this.#subscribers.delete(address);
    // A confirmation outlasts a restart, because the first table of the next process is at least as new.
    const confirmed = Math.max(version, this.#subscribers.get(from)?.version ?? 0);
    this.#subscribers.set(from, { version: confirmed, seenAtMs: nowMs });
  }

  #redirect(): TokenReply {
    const leader = this.#options.remoteLeader();
    return { kind: "none", ...(leader === undefined ? {} : { leader }) };
  }

  #table(known: number, ageMs: number): TokenReply {
    const state = this.#options.state();
    if (state === undefined) return this.#redirect();
    const version = state.tokensVersion;
    if (version <= known) return { kind: "table", version, ageMs };
    if (this.#encoded?.version !== version) {
      const tokens = tokenListCodec.encode([...state.tokens.values()].map(({ token }) => token));
      this.#encoded = { version, tokens };
    }
    return { kind: "table", ageMs, ...this.#encoded };
  }

  #recordUses(reported: readonly TokenUse[]): void {
    const { clock, state, activeLeader } = this.#options;
    for (const { id, atMicros } of reported)
      this.#uses.set(id, Math.max(this.#uses.get(id) ?? 0, Math.min(atMicros, clock.wallMicros())));
    if (this.#uses.size === 0 || clock.nowMs() < this.#nextLogMs) return;
    this.#nextLogMs = clock.nowMs() + logIntervalMs;
    const unlogged = new Map<number, number>();
    const uses: TokenUse[] = [];
    for (const { token, usedMicros = 0 } of state()?.tokens.values() ?? []) {
      const atMicros = this.#uses.get(token.id) ?? 0;
      if (atMicros > usedMicros) unlogged.set(token.id, atMicros);
      if (atMicros > usedMicros + loggedUseLagMicros) uses.push({ id: token.id, atMicros });
    }
    this.#uses = unlogged;
    if (uses.length > 0) activeLeader()?.command({ name: "tokens.used", uses }, () => {});
  }
}
