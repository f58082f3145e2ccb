/** A real client of a `PathCluster`. It reaches the nodes' HTTP servers without sockets. @module */
import { Readable } from "node:stream";
import { setImmediate as realTurn } from "node:timers/promises";
import { type Fetch, Kvorum } from "#client";
import { HttpServer } from "#router/http";
import { invariant, seededRandom, silentLogger } from "#runtime";
import type { Member, PathCluster } from "./cluster.ts";

/**
 * The real event loop's iterations before each virtual one. Promises and streams need fewer to come to rest,
 * so they take no virtual time in any version of Node.
 */
const realTurns = 6;
const settleMsMax = 60_000;

export class Served {
  readonly kv: Kvorum;
  readonly #cluster: PathCluster;
  readonly #wallMs: () => number;
  readonly #servers: ReadonlyMap<string, HttpServer>;

  constructor(cluster: PathCluster) {
    const [first] = cluster.members;
    invariant(first !== undefined, "a cluster has a node");
    const { loop } = first;
    const random = seededRandom("path/client");
    this.#cluster = cluster;
    this.#wallMs = () => loop.wallMicros() / 1000;
    this.#servers = new Map(cluster.members.map((member) => [member.name, serverOf(member)]));
    this.kv = new Kvorum({
      urls: cluster.members.map(({ name }) => `http://${name}`),
      fetch: (url, init) => this.#fetch(url, init),
      seams: {
        nowMs: () => loop.nowMs(),
        wallMs: this.#wallMs,
        after: (delayMs, run) => loop.after(delayMs, run),
        soon: undefined,
        // Three random bytes select the first address. Whether that node leads changes the counts of packets.
        hex: (bytes) => (bytes === 3 ? "000000" : random.hex(bytes)),
      },
    });
  }

  /** Resolves when the servers are ready, which takes real time. */
  async open(): Promise<void> {
    for (const [host, server] of this.#servers) await server.inject({ url: "/healthz", headers: { host } });
  }

  /** Runs the cluster until `work` has ended. */
  async settle<T>(work: T | Promise<T>): Promise<T> {
    let isSettled = false;
    const end = (): void => {
      isSettled = true;
    };
    Promise.resolve(work).then(end, end);
    const untilMs = this.#cluster.nowMs + settleMsMax;
    for (;;) {
      for (let i = 0; i < realTurns; i++) await realTurn();
      if (isSettled) return await work;
      invariant(this.#cluster.nowMs < untilMs, `a call ends within ${settleMsMax} ms`);
      // An iteration without a callback settles no promise.
      while (!this.#cluster.turn());
    }
  }

  async #fetch(...[url, init]: Parameters<Fetch>): Promise<Response> {
    const { host, pathname, search } = new URL(url);
    const server = this.#servers.get(host);
    invariant(server !== undefined, "the client calls only the nodes");
    const response = await server.inject({
      method: init.method as "GET",
      url: pathname + search,
      headers: { ...Object.fromEntries(new Headers(init.headers)), host },
      ...(init.body ? { payload: Buffer.from(init.body as string) } : {}),
      payloadAsStream: true,
    });
    const stream = response.stream();
    stream.once("close", () => response.raw.res.destroy());
    const headers = new Headers();
    for (const [name, value] of Object.entries(response.headers)) headers.set(name, String(value));
    // The client sets its clock by this header, which Node takes from the real one.
    headers.set("date", new Date(this.#wallMs()).toUTCString());
    const body = response.statusCode === 204 ? null : (Readable.toWeb(stream) as ReadableStream);
    return new Response(body, { status: response.statusCode, headers });
  }
}

function serverOf({ name, node, loop }: Member): HttpServer {
  return new HttpServer({
    name,
    version: "0.0.0",
    router: node.router,
    services: node.services,
    cache: node.routes,
    logger: silentLogger,
    random: seededRandom(`path/${name}/http`),
    clock: loop,
    limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 28 }),
    readiness: () => ({ ready: true, reasons: [] }),
    collect: () => [],
    localView: () => undefined,
    corsOrigins: [],
    hosts: [name],
  });
}
