import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectPlain } from "node:net";
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { fileURLToPath } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "../auth/access.ts";
import { type HttpFixture, httpFixtures, served } from "../testing/fixture.ts";

const pem = (name: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../transport/testing/${name}.pem`, import.meta.url)), "utf8");
const [ca, cert, key] = [pem("authority"), pem("certificate"), pem("key")];
/** A self-signed certificate and its key. */
const renewed = pem("renewed");
const createFixture = httpFixtures(onTestFinished);

/** Larger than the kernel can buffer of an unread response. */
const largeBytes = 8 * 2 ** 20;
const large = Buffer.alloc(largeBytes, "x");
const host = "Host: localhost\r\n";
const get = `GET /v1/kv/k HTTP/1.1\r\n${host}\r\n`;
const put = (value: string): string =>
  `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: ${value.length}\r\n\r\n${value}`;

async function serve(
  ...[options]: ConstructorParameters<typeof HttpFixture>
): Promise<{ fixture: HttpFixture; port: number }> {
  const fixture = createFixture({ tls: { cert, key }, ...options });
  fixture.onRead = ({ key: asked }) => {
    const value = Buffer.from(asked).toString() === "large" ? large : Buffer.from("value");
    return { kind: "found", stored: { revision: 42, contentType: "text/plain", value }, ...served };
  };
  return { fixture, port: (await fixture.server.listen("127.0.0.1", 0)).port };
}

function dial(port: number, options: ConnectionOptions = {}): TLSSocket {
  const socket = connect({ host: "127.0.0.1", port, ca: [ca, renewed], ...options });
  onTestFinished(() => void socket.destroy());
  return socket.on("error", () => {});
}

/**
 * Sends everything at once.
 * @returns all bytes received until the server closes the connection
 */
async function talk(socket: TLSSocket, text: string): Promise<string> {
  const chunks: Buffer[] = [];
  socket.on("data", (chunk: Buffer) => chunks.push(chunk));
  socket.write(`${text}GET /healthz HTTP/1.1\r\n${host}Connection: close\r\n\r\n`);
  await new Promise((resolve) => socket.once("close", resolve));
  return Buffer.concat(chunks).toString("latin1");
}

const statusesIn = (text: string): string[] =>
  [...text.matchAll(/HTTP\/1\.1 (\d+) /g)].map(([, code = ""]) => code);

describe("over TLS", () => {
  it("what a client leaves unread is counted until it is read, or the client is gone (R41)", async () => {
    const { fixture, port } = await serve();
    const unread = async (): Promise<number> => {
      const { body } = await fixture.server.inject({ url: "/metrics" });
      return Number(/^kvorum_http_unread_bytes (\S+)$/m.exec(body)?.[1]);
    };
    // On the fast path, and through node:http.
    for (const first of ["", `GET /healthz HTTP/1.1\r\n${host}\r\n`]) {
      const [reads, goes] = [dial(port).pause(), dial(port).pause()];
      for (const socket of [reads, goes]) socket.write(first + get.replace("/k ", "/large ").repeat(3));
      await expect.poll(unread).toBeGreaterThanOrEqual(2 * largeBytes);
      goes.destroy();
      await expect.poll(unread).toBeLessThan(4 * largeBytes);
      expect(await unread()).toBeGreaterThanOrEqual(largeBytes);
      reads.resume();
      await expect.poll(unread, { timeout: 20_000 }).toBe(0);
    }
  });

  it("a plaintext client gets no response and does not affect others", async () => {
    const { port } = await serve();
    const plain = connectPlain(port, "127.0.0.1");
    let received = "";
    plain
      .on("error", () => {})
      .on("data", (data) => {
        received += data.toString("latin1");
      });
    plain.write(get);
    await once(plain, "close");
    expect(received).not.toContain("HTTP/");
    expect(statusesIn(await talk(dial(port), get))).toEqual(["200", "200"]);
  });

  it("a client that never starts the handshake does not delay shutdown", async () => {
    const { fixture, port } = await serve();
    const silent = connectPlain(port, "127.0.0.1").on("error", () => {});
    await once(silent, "connect");
    const closed = once(silent, "close");
    await fixture.server.close(1);
    await closed;
  }, 5_000);

  it("mutual TLS rejects a client without a certificate", async () => {
    const { fixture, port } = await serve({ tls: { cert, key, clientCa: ca } });
    expect(statusesIn(await talk(dial(port), put("a")))).toEqual([]);
    expect(fixture.writes).toEqual([]);
    expect(statusesIn(await talk(dial(port, { cert, key }), put("a")))).toEqual(["200", "200"]);
  });

  it("a new certificate applies to new connections; an invalid one changes nothing", async () => {
    const { fixture, port } = await serve();
    const shown = async (): Promise<string> => {
      const socket = dial(port);
      await once(socket, "secureConnect");
      return socket.getPeerX509Certificate()?.subject ?? "";
    };
    const before = dial(port);
    await once(before, "secureConnect");
    expect(() => fixture.server.replaceTls({ cert: ca, key })).toThrow(/key/);
    expect(await shown()).toBe("CN=nats.test");
    fixture.server.replaceTls({ cert: renewed, key: renewed });
    expect(await shown()).toBe("CN=renewed.test");
    expect(statusesIn(await talk(before, get))).toEqual(["200", "200"]);
  });
});

it("new tokens apply to open connections, and end streams whose token lost its permissions", async () => {
  const rulesOf = (text: string): TokenRule[] => parseTokenFile(text) as TokenRule[];
  const { fixture, port } = await serve({ tokens: rulesOf("old write\nkept read\nlowered write") });
  fixture.onWatch = (listener) => {
    listener.started({ shards: [7], resume: () => {}, close: () => {} } as never);
    listener.event({ kind: "progress", ready: false }, "token");
  };
  const as = (token: string, request: string): string =>
    request.replace("\r\n", `\r\nAuthorization: Bearer ${token}\r\n`);
  const watch = `GET /v1/watch?prefix=a HTTP/1.1\r\n${host}\r\n`;
  const streams = ["old", "kept", "lowered"].map((token) => {
    const socket = dial(port);
    socket.write(as(token, watch));
    return socket;
  });
  for (const socket of streams) await once(socket, "data");
  const client = dial(port);
  client.write(as("old", put("a")));
  await once(client, "data");

  fixture.server.replaceTokens(rulesOf("new write\nkept read\nlowered read"));
  await expect.poll(() => streams.map(({ destroyed }) => destroyed)).toEqual([true, false, true]);
  const text = await talk(client, as("old", put("b")) + as("new", put("c")));
  expect(statusesIn(text)).toEqual(["401", "200", "200"]);
  expect(fixture.writes).toHaveLength(2);
});
