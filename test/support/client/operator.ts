/** Runs admin operations and waits for them to finish. @module */
import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import { until } from "../wait.ts";
import { type HttpClient, problemOf, type Reply } from "./http.ts";

export type OperationView = ApiType<"Operation">;
export type PlanView = ApiType<"Plan">;

/** A request that starts an operation. The path is relative to `/v1/admin/`. */
export interface OperationRequest {
  readonly path: string;
  readonly body?: unknown;
}

const workLimitMs = 150_000;

export class Operator {
  readonly #clients: () => readonly HttpClient[];
  #turn = 0;

  /** @param clients - returns the current servers, which are called in turn */
  constructor(clients: () => readonly HttpClient[]) {
    this.#clients = clients;
  }

  #next(): HttpClient {
    const clients = this.#clients();
    this.#turn += 1;
    const client = clients[this.#turn % clients.length];
    if (client === undefined) throw new Error("no server is available");
    return client;
  }

  send(
    method: string,
    path: string,
    body?: unknown,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Reply> {
    const json = { "content-type": "application/json", ...headers };
    const options = body === undefined ? { headers } : { body: JSON.stringify(body), headers: json };
    return this.#next().call(method, `/v1/admin/${path}`, options);
  }

  /** @throws Error if the request is rejected */
  async request<T>(method: string, path: string, body?: unknown): Promise<T> {
    const reply = await this.send(method, path, body);
    if (reply.status >= 300) throw new Error(`${method} ${path}: ${reply.status} ${reply.body.toString()}`);
    return JSON.parse(reply.body.toString()) as T;
  }

  get<T>(path: string): Promise<T> {
    return this.#next().json<T>(`/v1/admin/${path}`);
  }

  /**
   * Starts an operation, and resends the request under one idempotency key until a node responds. If the
   * shard is busy with another operation, which the balancer may have started, the request is built and sent
   * again.
   * @param make - builds the request from the cluster's current state
   * @returns the operation's id, or undefined if there is nothing to do
   * @throws Error if the request is rejected
   */
  async begin(what: string, make: () => Promise<OperationRequest>): Promise<string | undefined> {
    for (;;) {
      const { path, body } = await until(`${what} can be requested`, make);
      const key = randomUUID();
      const reply = await until(`${what} gets a response`, async () => {
        const answer = await this.send("POST", path, body, { "idempotency-key": key });
        if (problemOf(answer)?.retryable !== true) return answer;
        throw new Error(answer.body.toString());
      });
      if (reply.status === 202) return (JSON.parse(reply.body.toString()) as Partial<PlanView>).operation;
      // Leader balancing leaves a shard without a leader for a moment. The request is then built again.
      const isElecting = problemOf(reply)?.code === "blocked" && /has no leader/.test(reply.body.toString());
      if (problemOf(reply)?.code !== "conflict" && !isElecting) {
        throw new Error(`${what}: POST ${path}: ${reply.status} ${reply.body.toString()}`);
      }
      await delay(200);
    }
  }

  /** Waits for the operation. @throws Error unless it ends in the state `done` */
  async end(what: string, id: string): Promise<OperationView> {
    let seen: OperationView | undefined;
    const ended = await until<OperationView>(
      `${what} (operation ${id}) has finished`,
      async () => {
        seen = await this.get<OperationView>(`operations/${id}`);
        if (seen.state === "running") throw new Error(JSON.stringify(seen));
        return seen;
      },
      { limitMs: workLimitMs, everyMs: 100 },
    );
    if (ended.state !== "done") throw new Error(`${what}: ${JSON.stringify(ended)}`);
    return ended;
  }

  /** Starts an operation and waits until it is done. @returns its duration, ms */
  async work(what: string, make: () => Promise<OperationRequest>): Promise<number> {
    const startMs = performance.now();
    const id = await this.begin(what, make);
    if (id !== undefined) await this.end(what, id);
    return performance.now() - startMs;
  }
}
