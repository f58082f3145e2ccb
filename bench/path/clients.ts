import { executeSteps } from "#router/routing";
import { invariant, type Random } from "#runtime";
import type { Member, PathCluster } from "./cluster.ts";

/** `put-keyed` is a put with a new idempotency key. */
export type Operation = "put" | "put-keyed" | "get" | "stale";
export const operations: readonly Operation[] = ["put", "get", "stale", "put-keyed"];

const valueBytes = 128;
/**
 * The request timeout in disk syncs, each counted as at least 1 ms. It is many times a request's latency, yet short
 * enough that deduplication records, which live until their deadline (R23), soon reach a steady state.
 */
const timeoutSyncs = 20;

/**
 * The time from a response to the client's next request, which models HTTP, sockets and the client. With this value a
 * turn carries about as many commands as on a real node: 4 to 5 with 64 clients.
 */
const clientMs = 0.5;

/** Clients that call the nodes' routers, each with one request in flight. */
export class Clients {
  readonly #cluster: PathCluster;
  readonly #timeoutMs: number;
  readonly #random: Random;
  readonly #keys: readonly Uint8Array[];
  readonly #values: readonly Uint8Array[];

  constructor(cluster: PathCluster, keys: number, random: Random) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutSyncs * Math.max(1, cluster.syncMs);
    this.#random = random;
    this.#keys = Array.from({ length: keys }, (_, at) => new Uint8Array(Buffer.from(`key-${at}`)));
    this.#values = Array.from({ length: 64 }, () =>
      Uint8Array.from({ length: valueBytes }, () => random.below(256)),
    );
  }

  /** Writes every key once. */
  fill(): void {
    let next = 0;
    this.#run("put", 256, this.#keys.length, () => next++);
  }

  /** @returns the elapsed virtual time, ms */
  run(operation: Operation, clients: number, requests: number): number {
    return this.#run(operation, clients, requests, () => this.#random.below(this.#keys.length));
  }

  #run(operation: Operation, clients: number, requests: number, draw: () => number): number {
    const startMs = this.#cluster.nowMs;
    const { members } = this.#cluster;
    let left = requests;
    let completed = 0;
    const next = (member: Member): void => {
      if (left === 0) return;
      left -= 1;
      this.#send(member, operation, draw(), () => {
        completed += 1;
        member.loop.arrive(clientMs, () => next(member));
      });
    };
    for (let i = 0; i < clients; i++) {
      const member = members[i % members.length];
      if (member !== undefined) member.loop.arrive(0, () => next(member));
    }
    while (completed < requests) this.#cluster.turn();
    return this.#cluster.nowMs - startMs;
  }

  #send(member: Member, operation: Operation, at: number, done: () => void): void {
    const { router } = member.node;
    const target = { keyspace: "default", key: this.#keys[at] as Uint8Array, timeoutMs: this.#timeoutMs };
    if (operation === "put" || operation === "put-keyed") {
      const value = this.#values[at % this.#values.length] as Uint8Array;
      const steps = [{ kind: "put", key: target.key, value, contentType: "" }] as const;
      const id = operation === "put" ? undefined : this.#random.hex(18);
      executeSteps(router, { ...target, steps, id }, ({ kind }) => {
        invariant(kind === "put", `a put succeeds; got ${kind}`);
        done();
      });
      return;
    }
    const consistency = operation === "get" ? "linearizable" : "stale";
    router.read({ ...target, consistency }, ({ kind }) => {
      invariant(kind === "found", `a written key is found; got ${kind}`);
      done();
    });
  }
}
