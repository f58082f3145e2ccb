import type { Problem } from "#proto/responses";
import { invariant, type Random } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import type { NodeProcess } from "../../cluster/assembly.ts";
import type { SimNode } from "../../cluster/sim-node.ts";
import { type HttpResponse, SocketlessServer } from "../../kit/http-server.ts";
import type { FocusedRun } from "../run.ts";

/** The deadline of a request. It is sixty round trips of the slowest links. */
const timeoutMs = 60_000;
/** A retryable failure is repeated for this long. A step that can never finish fails each attempt. */
const retryingMsMax = 2 * timeoutMs;
const retryPauseMs = 1_000;
/** The handlers continue only in a turn of the event loop, which each sleep ends with. */
const pollMs = 50;

export interface CallOptions {
  /** The value of the route's parameter. */
  readonly of?: string | number;
  readonly query?: string;
  /** A string is sent as text, and anything else as JSON. */
  readonly body?: unknown;
  /** The code of the error that is the right response. */
  readonly fails?: string;
  /** For a change whose repetition would fail after the first attempt has been applied. */
  readonly idempotencyKey?: string;
  /** For a stream: the text that must arrive. */
  readonly until?: string;
}

/** The HTTP API of a cluster, for one caller. A call that does not get its right response ends the run. */
export class Api {
  static readonly #servers = new WeakMap<NodeProcess, SocketlessServer>();
  readonly #run: FocusedRun;
  readonly #random: Random;

  constructor(run: FocusedRun, random: Random) {
    this.#run = run;
    this.#random = random;
  }

  /**
   * @param route - the method and the path, as in the OpenAPI document
   * @returns the body of the response, if it is JSON
   * @throws Violation
   */
  async call<Body = unknown>(route: string, options: CallOptions = {}): Promise<Body> {
    const run = this.#run;
    const startMs = run.nowMs;
    for (;;) {
      const { status, text, isJson } = await this.#exchange(route, options);
      const problem: Problem | undefined = status < 300 ? undefined : JSON.parse(text);
      run.operations += 1;
      run.note(`${route} ${options.query ?? ""}: ${status} after ${Math.round(run.nowMs - startMs)} ms`);
      if (problem?.code === options.fails) {
        run.count(route);
        return isJson ? JSON.parse(text) : (undefined as Body);
      }
      // A node is briefly suspect when its link becomes slow, and the others cannot stop meanwhile.
      const isTransient = problem?.retryable === true || problem?.code === "blocked";
      if (!isTransient || run.nowMs - startMs > retryingMsMax)
        throw unfinished(`${route}: ${status} ${text}`);
      run.count(`repeated: ${route}`);
      await run.sleep(retryPauseMs);
    }
  }

  /** Starts an admin operation, and waits until it is done. */
  async operate(route: string, options: CallOptions): Promise<void> {
    const { operation: of } = await this.call<Started>(route, options);
    if (of === undefined) return;
    for (;;) {
      const operation = await this.call<{ readonly state: string }>("GET /v1/admin/operations/{id}", { of });
      if (operation.state === "done") return;
      if (operation.state !== "running") throw unfinished(`${route}: ${JSON.stringify(operation)}`);
      await this.#run.sleep(retryPauseMs);
    }
  }

  async #exchange(route: string, options: CallOptions): Promise<Received> {
    const run = this.#run;
    const { of = "", query, body, until, idempotencyKey } = options;
    const node = run.pick(this.#random, run.cluster.nodes);
    const [method = "", template = ""] = route.split(" ");
    const path = template.replace(/\{\w+\}/, encodeURIComponent(of));
    const url = `http://${node.name}${path}?timeout=${timeoutMs}ms${query === undefined ? "" : `&${query}`}`;
    const isText = typeof body === "string";
    const headers = new Headers();
    if (body !== undefined) headers.set("content-type", isText ? "text/plain" : "application/json");
    if (idempotencyKey !== undefined) headers.set("idempotency-key", idempotencyKey);
    const content = Buffer.from(isText ? body : (JSON.stringify(body) ?? ""));
    const connection = new AbortController();
    let received: Received | undefined;
    this.#serverOf(node)
      .send(new Request(url, { method, headers }), content, connection.signal)
      .then(async (response) => {
        received = await read(response, until);
      })
      .catch((error: unknown) => run.fail(error));
    const endMs = run.nowMs + timeoutMs + retryPauseMs;
    while (received === undefined) {
      if (run.nowMs > endMs) throw unfinished(`${route} has no complete response`);
      await run.sleep(pollMs);
    }
    connection.abort();
    return received;
  }

  #serverOf({ name, process, clock }: SimNode): SocketlessServer {
    invariant(process !== undefined && clock !== undefined, "only a running node receives requests");
    return Api.#servers.getOrInsertComputed(process, () => {
      const random = this.#run.world.random.fork(`server ${name} ${clock.nowMs()}`);
      return new SocketlessServer({ name, process, front: process, random, clock });
    });
  }
}

interface Started {
  /** Absent if nothing was left to do. */
  readonly operation?: string;
}

interface Received {
  readonly status: number;
  readonly text: string;
  readonly isJson: boolean;
}

async function read({ status, headers, body }: HttpResponse, until = ""): Promise<Received> {
  const isJson = headers.get("content-type")?.startsWith("application/json") === true;
  if (body instanceof Uint8Array) return { status, text: Buffer.from(body).toString(), isJson };
  let text = "";
  body.on("error", () => {});
  await new Promise<void>((resolve) => {
    body.on("data", (chunk: Buffer) => {
      text += chunk.toString();
      if (text.includes(until)) resolve();
    });
  });
  return { status, text, isJson: false };
}

export function unfinished(what: string): Violation {
  return new Violation("slowness is no stall", `${what} (R144)`);
}
