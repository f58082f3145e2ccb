// @module-tag slow
import dns from "node:dns";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import { connect as connectSecure } from "node:tls";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { httpFixtures } from "../testing/fixture.ts";
import { ConnectionLimit, surplusConnectionsMax, surplusMs } from "./connection-limit.ts";

const pem = (name: string): string =>
  readFileSync(new URL(`../../../transport/testing/${name}.pem`, import.meta.url), "utf8");
const [ca, cert, key] = [pem("authority"), pem("certificate"), pem("key")];
const createFixture = httpFixtures(onTestFinished);
const get = (path: string): string =>
  `GET ${path} HTTP/1.1\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n`;

/** Starts a server whose only connection is taken by `held`. */
async function serveFull(isSecure: boolean, listenHost = "127.0.0.1") {
  const clock = new VirtualClock();
  const warn = vi.fn();
  const connections = new ConnectionLimit({ clock, logger: { ...silentLogger, warn }, servedMax: 1 });
  const fixture = createFixture({ connections, ...(isSecure && { tls: { cert, key } }) });
  const { port } = await fixture.server.listen(listenHost, 0);
  const dial = async ({ hasTls = isSecure, host = "127.0.0.1" } = {}): Promise<Socket> => {
    const socket = hasTls ? connectSecure({ host, port, ca }) : connect({ host, port });
    onTestFinished(() => void socket.destroy());
    // The server sends a session ticket after its side of the handshake.
    await once(socket, hasTls ? "session" : "connect");
    // Node does not send what is written during that event.
    await nextIteration();
    return socket.on("error", () => {});
  };
  const held = await dial();
  await expect.poll(() => connections.served).toBe(1);
  return { clock, warn, connections, fixture, dial, held };
}

/** @returns all bytes received until the connection closes */
async function talk(socket: Socket, request = ""): Promise<string> {
  let received = "";
  socket.on("data", (chunk) => {
    received += chunk;
  });
  socket.write(request);
  if (!socket.closed) await new Promise((resolve) => socket.once("close", resolve));
  return received;
}

describe.each([false, true])("R41: beyond the limit on connections, with TLS %s", (isSecure) => {
  it("a write is rejected as not applied, until a connection closes", async () => {
    const { connections, dial, held, warn } = await serveFull(isSecure);
    const head = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 500000";
    const put = `${head}\r\n\r\n${"x".repeat(500_000)}`;
    for (let i = 0; i < 2; i++) {
      const [responseHead, body = ""] = (await talk(await dial(), put)).split("\r\n\r\n");
      expect(responseHead).toMatch(/^HTTP\/1.1 503 .*Retry-After: 1/s);
      expect(JSON.parse(body)).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    }
    expect(connections.rejected).toBe(2);
    expect(warn).toHaveBeenCalledOnce();
    held.destroy();
    await expect.poll(() => connections.served).toBe(0);
    expect(await talk(await dial(), put)).toMatch(/^HTTP\/1.1 200 /);
  });

  it.each(["/healthz", "/readyz", "/metrics"])("%s is served, but no request after it", async (path) => {
    const { connections, dial, fixture } = await serveFull(isSecure);
    expect(await talk(await dial(), get(path) + get("/v1/kv/k"))).toMatch(/^HTTP\/1.1 200 /);
    expect(fixture.reads).toEqual([]);
    expect(connections.rejected).toBe(0);
  });

  it("a silent connection is closed when a newer one needs its place, or after a time", async () => {
    const { clock, connections, dial } = await serveFull(isSecure);
    const responses: Promise<string>[] = [];
    for (let i = 0; i < surplusConnectionsMax; i++) responses.push(talk(await dial()));
    expect(await talk(await dial(), get("/healthz"))).toMatch(/^HTTP\/1.1 200 /);
    expect(await responses[0]).toContain("too many connections");
    expect(connections.rejected).toBe(1);
    clock.advance(surplusMs);
    for (const response of responses) expect(await response).toContain("too many connections");
  });
});

it("R41: connections in their TLS handshake count towards the limit", async () => {
  const { connections, dial } = await serveFull(true);
  for (let i = 0; i < surplusConnectionsMax; i++) await dial({ hasTls: false });
  expect(await talk(await dial({ hasTls: false }))).toBe("");
  expect(connections.rejected).toBe(1);
});

it.runIf(process.platform === "linux")("R41: the limit covers a second address of localhost", async () => {
  const addresses = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  const lookup = vi.spyOn(dns, "lookup");
  onTestFinished(() => lookup.mockRestore());
  lookup.mockImplementation((host: string, ...rest: unknown[]) => {
    const found = addresses.filter(({ address }) => host === "localhost" || host === address);
    const done = rest.at(-1) as (...results: unknown[]) => void;
    const wantsAll = (rest[0] as dns.LookupOptions).all === true;
    process.nextTick(done, null, wantsAll ? found : found[0]?.address, 4);
  });
  const { dial } = await serveFull(false, "localhost");
  expect(await talk(await dial({ host: "127.0.0.2" }), get("/healthz"))).toMatch(/^HTTP\/1.1 200 /);
  expect(await talk(await dial({ host: "127.0.0.2" }), get("/v1/kv/k"))).toContain("too many connections");
});
