/** The TypeScript client, connected to the HTTP servers of a focused run without sockets. @module */
import { type Fetch, Kvorum, type KvorumOptions, type Seams } from "#client";
import { type Clock, invariant } from "#runtime";
import type { NodeProcess } from "../../cluster/assembly.ts";
import type { SimNode } from "../../cluster/sim-node.ts";
import { type BodyStream, type HttpResponse, SocketlessServer } from "../../kit/http-server.ts";
import type { FocusedRun } from "../run.ts";

export class Clients {
  readonly #run: FocusedRun;
  readonly #servers = new WeakMap<NodeProcess, SocketlessServer>();

  constructor(run: FocusedRun) {
    this.#run = run;
  }

  /** @param nodes - they must not stop during the run */
  open(name: string, nodes: readonly SimNode[], options: KvorumOptions = {}): Kvorum {
    const run = this.#run;
    const { clock } = run.world;
    const random = run.world.random.fork(`client ${name}`);
    const seams: Partial<Seams> = {
      fetch: this.#fetch,
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMicros() / 1_000,
      after: (delayMs, callback) =>
        clock.after(delayMs, () => {
          run.requestTurn();
          callback();
        }),
      soon: undefined,
      hex: (bytes) => random.hex(bytes),
      warn: (message) => run.note(`${name}: ${message}`),
    };
    const urls = nodes.map((node) => `http://${node.name}`);
    return new Kvorum({ urls, batching: false, ...options, seams });
  }

  readonly #fetch: Fetch = async (url, { method = "GET", headers = {}, body, signal }) => {
    const run = this.#run;
    const node = run.cluster.nodes.find(({ name }) => url.startsWith(`http://${name}/`));
    invariant(node !== undefined && signal instanceof AbortSignal, "a client calls a node, with a signal");
    run.operations += 1;
    const content = Buffer.from((body ?? "") as string);
    const response = await run.wait<HttpResponse | undefined>((done) => {
      signal.addEventListener("abort", () => done(undefined), { once: true });
      run.requestTurn();
      this.#serverOf(node)
        .send(new Request(url, { method, headers }), content, signal)
        .then(done, () => done(undefined));
    });
    if (response === undefined) throw signal.reason ?? new TypeError("fetch failed");
    response.headers.set("date", new Date(run.world.clock.wallMicros() / 1_000).toUTCString());
    const received = response.body instanceof Uint8Array ? response.body : this.#streamOf(response.body);
    return new Response(response.status === 204 ? null : received, response);
  };

  #streamOf(parts: BodyStream): ReadableStream<Uint8Array> {
    let isOpen = true;
    return new ReadableStream({
      start: (reader) => {
        const close = (): void => {
          if (isOpen) reader.close();
          isOpen = false;
        };
        parts.on("data", (part: Buffer) => {
          if (isOpen) reader.enqueue(new Uint8Array(part));
          this.#run.requestTurn();
        });
        parts.once("end", close).on("error", close);
      },
      cancel: () => {
        isOpen = false;
      },
    });
  }

  /** A server reads its clock whenever it responds. The response then needs a turn to reach its client. */
  #observed(clock: Clock): Clock {
    return {
      nowMs: () => {
        this.#run.requestTurn();
        return clock.nowMs();
      },
      wallMicros: () => clock.wallMicros(),
      after: (delayMs, run) => clock.after(delayMs, run),
      soon: (run) => clock.soon(run),
      idleMs: () => clock.idleMs(),
    };
  }

  #serverOf({ name, process, clock }: SimNode): SocketlessServer {
    invariant(process !== undefined && clock !== undefined, "only a running node receives requests");
    const known = this.#servers.get(process);
    if (known !== undefined) return known;
    const random = this.#run.world.random.fork(`server ${name}`);
    const server = new SocketlessServer({
      name,
      process,
      front: process,
      random,
      clock: this.#observed(clock),
    });
    this.#servers.set(process, server);
    return server;
  }
}
