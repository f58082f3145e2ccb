import { executeSteps } from "#router/routing";
import { invariant, type Random } from "#runtime";
import type { Member, PathCluster } from "./cluster.ts";

export type Operation = "put" | "get" | "stale";
export const operations: readonly Operation[] = ["put", "get", "stale"];

const valueBytes = 128;
/**
 * In disk syncs, at least of 1 ms: many times what a request takes, and still so short that records of attempts are
 * soon deleted as fast as they are made. They live until their deadline (R23).
 */
const timeoutSyncs = 20;

/**
 * From an answer to the client's next request, ms: HTTP, sockets and the client itself. With it a node's turn carries
 * about as many commands as a real one's at the same number of clients, 4 to 5 at 64.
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

  /** @returns virtual ms that it took */
  run(operation: Operation, clients: number, requests: number): number {
    return this.#run(operation, clients, requests, () => this.#random.below(this.#keys.length));
  }

  #run(operation: Operation, clients: number, requests: number, draw: () => number): number {
    const startMs = this.#cluster.nowMs;
    const { members } = this.#cluster;
    let left = requests;
    let answered = 0;
    const next = (member: Member): void => {
      if (left === 0) return;
      left -= 1;
      this.#ask(member, operation, draw(), () => {
        answered += 1;
        member.loop.arrive(clientMs, () => next(member));
      });
    };
    for (let i = 0; i < clients; i++) {
      const member = members[i % members.length];
      if (member !== undefined) member.loop.arrive(0, () => next(member));
    }
    while (answered < requests) this.#cluster.turn();
    return this.#cluster.nowMs - startMs;
  }

  #ask(member: Member, operation: Operation, at: number, done: () => void): void {
    const { router } = member.node;
    const target = { keyspace: "default", key: this.#keys[at] as Uint8Array, timeoutMs: this.#timeoutMs };
    if (operation === "put") {
      const value = this.#values[at % this.#values.length] as Uint8Array;
      const steps = [{ kind: "put", key: target.key, value, contentType: "" }] as const;
      executeSteps(router, { ...target, steps }, ({ kind }) => {
        invariant(kind === "put", `a put is answered as one, not ${kind}`);
        done();
      });
      return;
    }
    const consistency = operation === "get" ? "linearizable" : "stale";
    router.read({ ...target, consistency }, ({ kind }) => {
      invariant(kind === "found", `a key that was written is found, not ${kind}`);
      done();
    });
  }
}
