/** The client of `backup/`, connected to the HTTP servers of a simulated cluster without sockets. @module */
import { type Api, type Cluster, ClusterError } from "#backup";
import type { Request as ApiRequest } from "#backup/testing";
import { describeProblem, failureOf, linesOf, type Problem } from "#proto/responses";
import { invariant } from "#runtime";
import { supersedes } from "#transport";
import { Violation } from "../../checker/violation.ts";
import type { NodeProcess } from "../../cluster/assembly.ts";
import type { SimCluster } from "../../cluster/cluster.ts";
import type { SimNode } from "../../cluster/sim-node.ts";
import { type BodyStream, type HttpResponse, SocketlessServer } from "../../kit/http-server.ts";
import type { FocusedRun } from "../run.ts";
import type { ClientProcess } from "./client-process.ts";
import { type RequestFaults, sendWithFaults } from "./request-faults.ts";

const serverTimeoutMs = 1_500;
/** A paused node does not respond even at the request's deadline. */
const attemptMsMax = 2_000;
const attemptsMax = 4;
const retryPauseMs = 50;

/** A response, with the connection on which the rest of its body arrives. */
interface Exchange {
  readonly response: HttpResponse;
  readonly node: SimNode;
  readonly close: () => void;
}

export class HttpCluster {
  readonly #run: FocusedRun;
  readonly #cluster: SimCluster;
  readonly #faults: RequestFaults;
  readonly #servers = new WeakMap<NodeProcess, SocketlessServer>();

  constructor(run: FocusedRun, cluster: SimCluster, faults: RequestFaults) {
    this.#run = run;
    this.#cluster = cluster;
    this.#faults = faults;
  }

  openFor(process: ClientProcess): Cluster {
    return {
      open: (turn = 0) => this.#apiFor(process, turn),
      nowMicros: async () => {
        const { node } = await this.#send(process, 0, { method: "GET", path: "/healthz" });
        // The command has only the whole seconds of a `Date` header, and takes the rest from its own clock.
        const secondMicros = Math.floor((node.clock ?? process.timers).wallMicros() / 1e6) * 1e6;
        return Math.min(Math.max(process.timers.wallMicros(), secondMicros), secondMicros + 999_000);
      },
      isRecoveryOf: (cluster, earlier) => Promise.resolve(supersedes(cluster, earlier)),
      withSnapshot: () => Promise.reject(new Error("no simulated command opens a snapshot")),
    };
  }

  #apiFor(process: ClientProcess, turn: number): Api {
    const call = async (request: ApiRequest): Promise<{ readonly body: Uint8Array }> => {
      const { body } = (await this.#send(process, turn, request)).response;
      invariant(body instanceof Uint8Array, "only `lines` requests a stream");
      return { body };
    };
    return {
      call,
      json: async (request) => JSON.parse(Buffer.from((await call(request)).body).toString()),
      lines: async (request) => {
        const headers = { ...request.headers, accept: "application/x-ndjson" };
        return linesOf(this.#chunksOf(process, await this.#send(process, turn, { ...request, headers })));
      },
    };
  }

  /**
   * Tries one node after another, and repeats a write only as the command's client does.
   * @throws ClusterError
   */
  async #send(process: ClientProcess, turn: number, request: ApiRequest): Promise<Exchange> {
    const { nodes } = this.#cluster;
    const { method, path, once, harmless } = request;
    const isWrite = method !== "GET";
    const key = once === true ? { "idempotency-key": process.random.hex(8) } : {};
    let inDoubt: ClusterError | undefined;
    for (let attempt = 0; ; attempt++) {
      const node = nodes[(turn + attempt) % nodes.length];
      invariant(node !== undefined, "a cluster has a node");
      const rebuilt = attempt === 0 ? {} : request.rebuild?.();
      const sent = { ...request, ...rebuilt, headers: { ...request.headers, ...key } };
      const wasUp = node.alive;
      const serve = (): Promise<Exchange | undefined> => this.#exchange(process, node, sent);
      const what = `${method} ${path} at ${node.name}`;
      const exchange = wasUp
        ? await sendWithFaults(this.#run, process, this.#faults, what, serve)
        : undefined;
      if (exchange !== undefined && exchange.response.status < 300) return exchange;
      const silence = new ClusterError(isWrite && wasUp ? "unknown" : "unavailable", `${what}: no response`);
      const error = exchange === undefined ? silence : errorOf(what, exchange.response, isWrite);
      if (error.kind === "unknown") {
        inDoubt = error;
        request.onUnknown?.();
      }
      const isRepeatable = error.kind === "unknown" && (once === true || harmless === true);
      const goesOn = error.kind === "unavailable" || isRepeatable;
      if (!goesOn || attempt + 1 === attemptsMax) throw inDoubt ?? error;
      await process.wait(retryPauseMs);
    }
  }

  /** @returns undefined if the connection breaks or the node is silent */
  #exchange(process: ClientProcess, node: SimNode, request: ApiRequest): Promise<Exchange | undefined> {
    if (!node.alive) return Promise.resolve(undefined);
    const { method, headers = {}, body = "" } = request;
    const connection = new AbortController();
    const close = (): void => {
      process.connections.delete(close);
      connection.abort();
    };
    return this.#run.wait((done) => {
      const cancel = this.#run.world.clock.after(attemptMsMax, () => done(undefined));
      node.request<HttpResponse | undefined>(
        (_, respond) => {
          const head = new Request(`http://${node.name}${targetOf(request)}`, { method, headers });
          this.#run.requestTurn();
          this.#serverOf(node)
            .send(head, Buffer.from(body), connection.signal)
            .then(respond, () => respond(undefined));
        },
        (response) => {
          cancel();
          if (response !== undefined && !(response.body instanceof Uint8Array)) {
            response.body.on("error", () => {});
            process.connections.add(close);
          }
          done(response && { response, node, close });
        },
      );
    });
  }

  /** The body of a response. It breaks off when the node dies, and at random. */
  async *#chunksOf(process: ClientProcess, { response, node, close }: Exchange): AsyncIterable<Uint8Array> {
    const { body } = response;
    try {
      for await (const chunk of body instanceof Uint8Array ? halvesOf(body) : this.#received(node, body)) {
        await process.wait(1);
        const isCut = chunk === undefined || process.random.chance(this.#faults.probability);
        if (isCut) throw new ClusterError("unavailable", "the response was cut short");
        yield chunk;
      }
    } finally {
      close();
    }
  }

  /** Yields undefined if the connection breaks. */
  async *#received(node: SimNode, stream: BodyStream): AsyncIterable<Uint8Array | undefined> {
    const queue: (Uint8Array | "end" | undefined)[] = [];
    let wake = (): void => {};
    const push = (item: Uint8Array | "end" | undefined): void => {
      queue.push(item);
      wake();
    };
    stream.on("data", push);
    if (!node.alive) push(undefined);
    else
      node.request<"end" | undefined>((_, end) => {
        stream.once("end", () => end("end")).once("error", () => end(undefined));
      }, push);
    for (;;) {
      if (queue.length === 0) await new Promise<void>((resolve) => (wake = resolve));
      const next = queue.shift();
      if (next === "end") return;
      yield next;
    }
  }

  #serverOf({ name, process, clock }: SimNode): SocketlessServer {
    invariant(process !== undefined && clock !== undefined, "only a running node receives requests");
    const known = this.#servers.get(process);
    if (known !== undefined) return known;
    const random = this.#cluster.world.random.fork(`server ${name} ${clock.nowMs()}`);
    const server = new SocketlessServer({ name, process, front: process, random, clock });
    this.#servers.set(process, server);
    return server;
  }
}

function halvesOf(body: Uint8Array): readonly Uint8Array[] {
  const middle = Math.floor(body.length / 2);
  return [body.subarray(0, middle), body.subarray(middle)];
}

function targetOf({ path, query = {} }: ApiRequest): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(Buffer.from(value).toString())}`],
  );
  const timeout = path === "/healthz" ? [] : [`timeout=${serverTimeoutMs}ms`];
  return `${path}?${[...pairs, ...timeout].join("&")}`;
}

function errorOf(what: string, { status, body }: HttpResponse, isWrite: boolean): ClusterError {
  invariant(body instanceof Uint8Array, "an error response is no stream");
  const problem: Problem = JSON.parse(Buffer.from(body).toString());
  const text = describeProblem(problem);
  if (status === 500) throw new Violation("no internal error", `${what}: ${text}`);
  return new ClusterError(failureOf(problem, isWrite), text, problem);
}
