/** One address with a TCP load balancer and two nodes behind it, over real sockets. */
import { once } from "node:events";
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { Kvorum } from "../node.ts";
import { ClientFixture } from "../testing/fixture.ts";
import { encodeFrames, FrameReader, multiplexType } from "./transport/frames.ts";

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = Buffer.concat(await request.toArray());
  if (request.url === "/v1/multiplex") {
    const heads: string[] = [];
    new FrameReader().push(body, () => heads.push(`${heads.length} 200\r\n`));
    const frames = encodeFrames(heads.map((head) => ({ head, body: '{"revision":1}' })));
    response.writeHead(200, { "content-type": multiplexType }).end(frames);
  } else if (request.url?.includes("/watch")) response.write('{"type":"progress","token":"t"}\n');
  else response.end('{"id":"l","revision":1}');
}

/** The client's clock is virtual, and advances only when a request has reached the hung node. */
class Balanced {
  /** The number of connections that the balancer has accepted. */
  connections = 0;
  kv = new Kvorum();
  /** A client without `batching`. */
  plain = new Kvorum();
  readonly clock = new ClientFixture();
  readonly #sockets: Socket[] = [];
  #onSwallowed = (): void => {};

  /** Returns a client with many idle connections, all to the same node. */
  static async start(): Promise<Balanced> {
    const b = new Balanced();
    const node = createHttpServer((request, response) => {
      void serve(request, response);
    });
    node.keepAliveTimeout = 0;
    const nodePort = await listen(node);
    const port = await listen(
      createServer((socket) => {
        b.connections += 1;
        const upstream = connect(nodePort, "127.0.0.1");
        for (const one of [socket, upstream]) {
          one.on("error", () => {});
          onTestFinished(() => void one.destroy());
        }
        socket.pipe(upstream).pipe(socket);
        b.#sockets.push(socket);
      }),
    );
    const url = `http://127.0.0.1:${port}`;
    const seams = { nowMs: () => b.clock.nowMs, after: b.clock.after.bind(b.clock) };
    b.kv = new Kvorum({ url, seams });
    b.plain = new Kvorum({ url, seams, batching: false });
    const keys = Array.from({ length: 8 }, (_, i) => `k${i}`);
    await Promise.all(
      keys.flatMap((key) => [b.plain.put(key, 1), b.plain.increment(key), b.plain.admin.getCluster()]),
    );
    return b;
  }

  /** The node behind all present connections stops. New connections reach the other. */
  hang(): void {
    for (const socket of this.#sockets.splice(0))
      socket
        .unpipe()
        .on("data", () => this.#onSwallowed())
        .resume();
  }

  /** Resolves after a request has reached the hung node. */
  swallowed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSwallowed = resolve;
    });
  }
}

it("a call leaves the hung node on a new connection, and so do the calls after it", async () => {
  const b = await Balanced.start();
  b.hang();
  const put = b.kv.put("a", 1);
  await b.swallowed();
  b.clock.advance(3_400);
  expect(await put).toMatchObject({ ok: true });
  await Promise.all([b.kv.put("b", 1), b.kv.increment("c")]);
});

it("concurrent calls share their new connection", async () => {
  const b = await Balanced.start();
  b.hang();
  const before = b.connections;
  const puts = Promise.all(Array.from({ length: 200 }, (_, i) => b.kv.put(`k${i}`, 1)));
  await b.swallowed();
  b.clock.advance(3_400);
  expect(await puts).toHaveLength(200);
  expect(b.connections - before).toBe(1);
});

it.each(["kv", "plain"] as const)("a watch of the client %s starts on a new connection", async (client) => {
  const b = await Balanced.start();
  b.hang();
  const watch = b[client].watch({ prefix: "a" })[Symbol.asyncIterator]();
  expect(await Promise.race([watch.next(), b.swallowed()])).toMatchObject({ value: { type: "ready" } });
  await watch.return?.();
});

it.each(["lease", "lock"])("a %s is renewed on a new connection", async (kind) => {
  const b = await Balanced.start();
  const held = await (kind === "lease" ? b.kv.lease({ ttl: "9s" }) : b.kv.lock("job", { ttl: "9s" }));
  b.hang();
  b.clock.advance(3_000);
  await b.swallowed();
  b.clock.advance(900);
  // Only the wait for the next renewal is left.
  await expect.poll(() => b.clock.timersAtMs).toEqual([6_000]);
  b.clock.nowMs = 9_000;
  expect(held.lost.aborted).toBe(false);
});
