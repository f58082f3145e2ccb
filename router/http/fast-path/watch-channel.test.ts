// @module-tag slow
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  channelFrameBytesMax,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  FrameReader,
} from "#client/shared";
import type { WatchEvent, WatchListener } from "#router/routing";
import { realClock, VirtualClock } from "#runtime";
import { parseTokenFile, type TokenRule } from "../auth/access.ts";
import { type HttpFixture, httpFixtures, rawRequest } from "../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const progress: WatchEvent = { kind: "progress", ready: false };
const key = Buffer.from("a");
const large: WatchEvent = {
  kind: "change",
  key,
  change: { kind: "put", key, revision: 7, value: Buffer.alloc(100_000, "x"), contentType: "text/plain" },
};

function tokensOf(text: string): readonly TokenRule[] {
  const tokens = parseTokenFile(text);
  if (typeof tokens === "string") throw new Error(tokens);
  return tokens;
}

function upgrade(fields = "", protocol = channelProtocol): string {
  return `GET /v1/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n${fields}\r\n`;
}

/** A watch as the router sees it. */
interface Started {
  readonly listener: WatchListener;
  readonly resume: () => void;
  readonly close: () => void;
}

/** The client's side of a channel, to a router that starts each watch with a progress event. */
class Peer {
  readonly started: Started[] = [];
  readonly closed: Promise<unknown>;
  readonly socket: Socket;
  /** All heads and bodies, by the id of their watch. */
  readonly #texts = new Map<number, string>();

  static async of(fixture: HttpFixture, fields = ""): Promise<Peer> {
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const socket = connect({ host: "127.0.0.1", port }).on("error", () => {});
    onTestFinished(() => void socket.destroy());
    socket.write(upgrade(fields));
    expect(String((await once(socket, "data"))[0])).toMatch(/^HTTP\/1.1 101 /);
    return new Peer(fixture, socket);
  }

  constructor(fixture: HttpFixture, socket: Socket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once("close", resolve));
    const reader = new FrameReader();
    socket.on("data", (chunk: Buffer) =>
      reader.push(chunk, (head, body) => {
        const id = Number.parseInt(head, 10);
        this.#texts.set(id, `${this.textOf(id)}<${head}>${Buffer.from(body)}`);
      }),
    );
    fixture.onWatch = (listener) => {
      const watch = { shards: [3], resume: vi.fn(), close: vi.fn() };
      this.started.push({ listener, ...watch });
      listener.started(watch);
      listener.event(progress, "t0");
    };
  }

  textOf(id: number): string {
    return this.#texts.get(id) ?? "";
  }

  send(...heads: readonly string[]): void {
    this.socket.write(encodeFrames(heads.map((head) => ({ head, body: "" }))));
  }

  /** @returns the status of the response */
  async watch(id: number, target = "/v1/watch?prefix=a"): Promise<number> {
    this.send(`${id} GET ${target}\r\naccept: application/x-ndjson`);
    await this.receives(id, /^</);
    return Number(/ (\d+)/.exec(this.textOf(id))?.[1]);
  }

  async receives(id: number, pattern: RegExp): Promise<void> {
    while (!pattern.test(this.textOf(id))) await once(this.socket, "data");
  }

  at(index: number): Started {
    return this.started[index] ?? expect.unreachable();
  }
}

it("each watch of a channel has its own request, response and end", async () => {
  const fixture = createFixture();
  const peer = await Peer.of(fixture);
  const targets = ["/v1/watch?key=a", "/v1/watch?nonsense=1", "/v1/ks/other/watch?key=a&from=t"];
  for (const [id, target] of targets.entries()) await peer.watch(id, target);
  expect(fixture.watches).toMatchObject([{ keyspace: "default" }, { keyspace: "other", from: "t" }]);
  expect(peer.textOf(1)).toMatch(/^<1 400\r\n.*Kvorum-Code: bad_parameter.*nonsense/s);
  peer.at(0).listener.ended("compacted", "too old");
  peer.at(1).listener.event(progress, "t1");
  await peer.receives(2, /<2>\{"type":"progress","token":"t1"\}\n$/);
  expect(peer.textOf(0)).toMatch(/^<0 200\r\n.*<0>\{"type":"progress".*<0 end>.*"code":"compacted"/s);
});

it("a large event is sent in parts, so that a slow connection does not look silent", async () => {
  const peer = await Peer.of(createFixture());
  await peer.watch(0);
  peer.at(0).listener.event(large, "t1");
  await peer.receives(0, /"t1".*\}\n$/s);
  const [, , ...parts] = peer.textOf(0).split("<0>");
  expect(parts.length).toBeGreaterThan(1);
  expect(JSON.parse(parts.join(""))).toMatchObject({ token: "t1", value: "x".repeat(100_000) });
});

describe("a watch frees its place among the node's", () => {
  it("when it is cancelled, and the others continue", async () => {
    const peer = await Peer.of(createFixture({ watchesMax: 2 }));
    expect([await peer.watch(0), await peer.watch(1), await peer.watch(2)]).toEqual([200, 200, 429]);
    peer.send("0 cancel");
    expect(await peer.watch(3)).toBe(200);
    expect(peer.at(0).close).toHaveBeenCalled();
    expect(peer.at(1).close).not.toHaveBeenCalled();
  });

  it("when it is cancelled before its first event", async () => {
    const peer = await Peer.of(createFixture({ watchesMax: 1 }));
    peer.send("0 GET /v1/watch?prefix=", "0 cancel");
    expect(await peer.watch(1)).toBe(200);
    expect(peer.textOf(0)).toBe("");
  });

  it.each(["end", "resetAndDestroy"] as const)("when its connection is closed by %s", async (close) => {
    const peer = await Peer.of(createFixture());
    await peer.watch(0);
    peer.socket[close]();
    await expect.poll(() => peer.at(0).close).toHaveBeenCalled();
  });
});

describe("R41: a watch whose events are not acknowledged", () => {
  async function paused(): Promise<{ peer: Peer; clock: VirtualClock }> {
    const clock = new VirtualClock();
    const after = (delayMs: number, run: () => void) => clock.after(delayMs, run);
    const peer = await Peer.of(createFixture({ clock: { ...realClock(), after } }));
    await peer.watch(0);
    await peer.watch(1);
    expect([1, 2, 3].map(() => peer.at(0).listener.event(large, "t"))).toEqual([true, true, false]);
    return { peer, clock };
  }

  it("pauses alone, and resumes after most of them are", async () => {
    const { peer } = await paused();
    expect(peer.at(1).listener.event(large, "t1")).toBe(true);
    await peer.receives(1, /"t1"/);
    peer.send("0 read 100000");
    await peer.watch(2);
    expect(peer.at(0).resume).not.toHaveBeenCalled();
    peer.send("0 read 170000");
    await expect.poll(() => peer.at(0).resume).toHaveBeenCalledOnce();
  });

  it("ends alone after a minute", async () => {
    const { peer, clock } = await paused();
    clock.advance(70_000);
    await peer.receives(0, /<0 end>.*"code":"too_slow"/);
    peer.at(1).listener.event(progress, "t1");
    await peer.receives(1, /"t1"/);
  });
});

describe("with tokens", () => {
  const bearer = "Authorization: Bearer secret\r\n";

  it("an upgrade without a valid token, or from another origin, gets the ordinary error", async () => {
    const fixture = createFixture({ tokens: tokensOf("secret tenant:read") });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    expect((await rawRequest(port, upgrade())).status).toBe(401);
    expect((await rawRequest(port, upgrade(`${bearer}Origin: http://other.test\r\n`))).status).toBe(403);
  });

  it("each watch needs the permission to read its keys", async () => {
    const peer = await Peer.of(createFixture({ tokens: tokensOf("secret read a/") }), bearer);
    expect(await peer.watch(0, "/v1/watch?prefix=a/")).toBe(200);
    expect(await peer.watch(1, "/v1/watch?prefix=b/")).toBe(403);
  });

  it("R83: a revocation ends the watches, and the channel starts no other", async () => {
    const fixture = createFixture({ tokens: tokensOf("secret tenant:read") });
    const peer = await Peer.of(fixture, bearer);
    await peer.watch(0);
    fixture.server.replaceTokens(tokensOf("another tenant:read"));
    expect(peer.at(0).close).toHaveBeenCalled();
    await peer.receives(0, /<0 end>.*"code":"unauthenticated"/);
    expect(await peer.watch(1)).toBe(401);
    await peer.closed;
  });

  it("R83: a watch whose token is revoked while it opens gets no event", async () => {
    const fixture = createFixture({ tokens: tokensOf("secret tenant:read") });
    const peer = await Peer.of(fixture, bearer);
    fixture.onWatch = (listener) => {
      fixture.server.replaceTokens(tokensOf("another tenant:read"));
      listener.event(progress, "t0");
    };
    await peer.watch(0);
    await peer.receives(0, /<0 end>.*"code":"unauthenticated"/);
    expect(peer.textOf(0)).not.toContain("progress");
  });

  it("R85: events count towards the token's byte rate", async () => {
    const fixture = createFixture({ tokens: tokensOf("secret tenant:read") });
    fixture.rates.set([{ name: "tenant", bytesPerS: 1_000 }]);
    const peer = await Peer.of(fixture, bearer);
    await peer.watch(0);
    expect(peer.at(0).listener.event(large, "t")).toBe(false);
    fixture.rates.set([]);
    fixture.routerClock.advance(100);
    expect(peer.at(0).resume).toHaveBeenCalledOnce();
  });
});

it("a node that stops ends the watches with an error, and closes the channel", async () => {
  const fixture = createFixture();
  const peer = await Peer.of(fixture);
  await peer.watch(0);
  fixture.server.drain();
  await peer.closed;
  expect(peer.textOf(0)).toMatch(/<0 end>.*"code":"unavailable"/);
});

it("a request for another protocol is an ordinary request", async () => {
  const { port } = await createFixture().server.listen("127.0.0.1", 0);
  expect((await rawRequest(port, upgrade("", "h2c"))).status).toBe(400);
});

const watchFrame = (id: number): string => `${id} GET /v1/watch?prefix=`;
const framesOf = (...heads: string[]): Uint8Array => encodeFrames(heads.map((head) => ({ head, body: "" })));

it.each<[string, Uint8Array]>([
  ["another route", framesOf("0 GET /v1/kv/a")],
  ["an unknown word", framesOf("0 pause")],
  ["a token of its own", framesOf(`${watchFrame(0)}\r\nauthorization: Bearer x`)],
  ["an id that is in use", framesOf(watchFrame(0), watchFrame(0))],
  ["a body", encodeFrames([{ head: watchFrame(0), body: "x" }])],
  ["one watch too many", framesOf(...Array.from({ length: channelWatchesMax + 1 }, (_, n) => watchFrame(n)))],
  ["no end", Buffer.alloc(channelFrameBytesMax + 1, 0x7f)],
])("a frame with %s ends the channel and its watches", async (_, bytes) => {
  const peer = await Peer.of(createFixture());
  await peer.watch(99);
  peer.socket.write(bytes);
  await peer.closed;
  await expect.poll(() => peer.at(0).close).toHaveBeenCalled();
});
