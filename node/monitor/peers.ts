import { type Address, addressOf, type RouteNode, tryDecode } from "#proto";
import { type Clock, type StepLimits, StepTimeout } from "#runtime";
import type { AssembledNode } from "../assembly/node.ts";

/** How long a request waits for a process that does not respond. */
const limits: StepLimits = { name: "a request to other processes", firstMs: 1_000, maxMs: 9_000 };
/** How long the list of stateless routers is reused. */
const routersMaxAgeMs = 30_000;

export interface PeersOptions {
  readonly service: Pick<AssembledNode, "mesh" | "rpc" | "router" | "services">;
  readonly clock: Clock;
  /** The nodes of the cluster, as far as this process knows them without a quorum. */
  readonly knownNodes: () => readonly RouteNode[];
}

export interface Peer {
  readonly name: string;
  readonly address: Address;
}

/** A request for several processes. */
export interface Question<T> {
  readonly method: number;
  readonly body: Uint8Array;
  /** @throws ProtocolError */
  readonly decode: (bytes: Uint8Array) => T;
}

export interface Gathered<T> {
  readonly found: readonly (readonly [name: string, value: T])[];
  readonly missing: readonly string[];
}

/** The processes of the cluster, and requests to many of them. It needs no quorum. */
export class MonitorPeers {
  readonly #options: PeersOptions;
  readonly #timeout: StepTimeout;
  #routers: readonly Peer[] = [];
  #routersAtMs = Number.NEGATIVE_INFINITY;
  /** The calls that wait for the list in flight. They would otherwise omit new routers silently. */
  readonly #waiting: (() => void)[] = [];

  constructor(options: PeersOptions) {
    this.#options = options;
    this.#timeout = new StepTimeout(options.clock, limits);
  }

  nodes(): Peer[] {
    return this.#options.knownNodes().map(({ id, name }) => ({ name, address: addressOf(id) }));
  }

  /** The nodes and stateless routers. Only placement knows the routers; without it, the last list is used. */
  all(done: (peers: readonly Peer[]) => void): void {
    const { clock, service } = this.#options;
    const respond = (): void => done([...this.nodes(), ...this.#routers]);
    const isFresh = clock.nowMs() - this.#routersAtMs < routersMaxAgeMs;
    if (isFresh) return respond();
    if (this.#waiting.push(respond) > 1) return;
    const { limitMs } = this.#timeout.begin();
    service.router.admin({ operation: "routers.list", parameters: {} }, limitMs, (outcome) => {
      if (outcome.kind === "ok" && Array.isArray(outcome.body)) {
        const addresses = outcome.body.filter((address): address is Address => typeof address === "string");
        this.#routers = addresses.map((address) => ({ name: routerName(address), address }));
      }
      this.#routersAtMs = clock.nowMs();
      for (const waiter of this.#waiting.splice(0)) waiter();
    });
  }

  /** Sends a request to all of `peers` but this process. */
  gather<T>(peers: readonly Peer[], question: Question<T>, done: (gathered: Gathered<T>) => void): void {
    const { mesh, rpc } = this.#options.service;
    const others = peers.filter(({ address }) => address !== mesh.self);
    if (others.length === 0) return done({ found: [], missing: [] });
    const found: [string, T][] = [];
    const missing: string[] = [];
    const attempt = this.#timeout.begin();
    for (const { name, address } of others) {
      rpc.call(address, question.method, question.body, attempt.limitMs, (result) => {
        const value = result.ok ? tryDecode(question.decode, result.body) : undefined;
        if (value === undefined) missing.push(name);
        else found.push([name, value]);
        if (found.length + missing.length < others.length) return;
        // Processes that are down must not lengthen the wait, as long as another responds in time.
        attempt.end(found.length > 0);
        done({ found, missing: missing.sort() });
      });
    }
  }
}

/** The name under which other processes list a stateless router. */
export function routerName(address: Address): string {
  return `router ${address.slice(1)}`;
}
