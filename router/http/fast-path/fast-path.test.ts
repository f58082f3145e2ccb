// @module-tag slow
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect, createServer as createNetServer, Socket } from "node:net";
import { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import { connect as connectSecurely } from "node:tls";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { Accounts, type AuditLog } from "#router/routing";
import { realClock, silentLogger } from "#runtime";
import { fullPermissions, type Permissions, parseTokenFile, type TokenRule } from "../auth/access.ts";
import { BodyBudget } from "../request/body.ts";
import { HttpMetrics } from "../server/metrics.ts";
import { stalledMs, UnreadResponses } from "../server/unread.ts";
import { type HttpFixture, httpFixtures, served } from "../testing/fixture.ts";
import { FastConnection, type FastPathService } from "./connection.ts";
import { FastExchange } from "./exchange.ts";
import { HeadParser } from "./head-parser.ts";

const createFixture = httpFixtures(onTestFinished);

const pem = (name: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../transport/testing/${name}.pem`, import.meta.url)), "utf8");
const ca = pem("authority");
const ways = [
  { over: "TCP", way: {} },
  { over: "TLS", way: { tls: { cert: pem("certificate"), key: pem("key") } } },
];

async function serve(
  ...args: ConstructorParameters<typeof HttpFixture>
): Promise<{ fixture: HttpFixture; port: number; dial: () => Socket; talk: Talk }> {
  const fixture = createFixture(...args);
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  const options = { host: "127.0.0.1", port, allowHalfOpen: true };
  const dial = (): Socket =>
    args[0]?.tls === undefined ? connect(options) : connectSecurely({ ...options, ca });
  return { fixture, port, dial, talk: (pieces, ends) => talkOver(dial().setNoDelay(), pieces, ends) };
}

/** The number of requests that node:http has parsed in this test. */
let readByNode = 0;
const count = (): void => {
  readByNode += 1;
};
beforeEach(() => {
  readByNode = 0;
  subscribe("http.server.request.start", count);
});
afterEach(() => unsubscribe("http.server.request.start", count));

const host = "Host: localhost\r\n";
const get = `GET /v1/kv/k HTTP/1.1\r\n${host}\r\n`;
/** The response to this request shows that all earlier responses have arrived. */
const last = `GET /v1/kv/last HTTP/1.1\r\n${host}X-Request-Id: last\r\n\r\n`;

/**
 * Sends the pieces in order, then optionally a FIN.
 * @returns all bytes up to the response to `last`, or to the end
 */
type Talk = (pieces: readonly (string | Buffer)[], ends?: boolean) => Promise<string>;

async function talkOver(socket: Socket, pieces: readonly (string | Buffer)[], ends = false): Promise<string> {
  const chunks: Buffer[] = [];
  const done = new Promise<void>((resolve, reject) => {
    socket.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      if (/Request-Id: last\r\n.*\r\n\r\n/s.test(Buffer.concat(chunks).toString("latin1"))) resolve();
    });
    socket.once("end", resolve).once("error", reject);
  });
  for (const [i, piece] of pieces.entries()) {
    if (i > 0) await pause(1);
    socket.write(piece);
  }
  if (ends) socket.end();
  await done;
  socket.destroy();
  return Buffer.concat(chunks).toString("latin1");
}

interface ParsedResponse {
  readonly line: string;
  readonly fields: readonly string[];
  readonly body: string;
}

/** Splits the bytes into responses, with headers sorted and the values that vary between runs removed. */
function responsesOf(text: string): ParsedResponse[] {
  const responses: ParsedResponse[] = [];
  for (let rest = text; rest !== "";) {
    const blank = rest.indexOf("\r\n\r\n");
    const [line = "", ...fields] = rest.slice(0, blank).split("\r\n");
    const own = /^Kvorum-Request-Id: ([0-9a-f]{8}-\w+)$/m.exec(rest.slice(0, blank))?.[1] ?? "none";
    const isBodiless =
      / (1\d\d|204|304) /.test(line) || /^Kvorum-Request-Id: head/m.test(rest.slice(0, blank));
    const length = Number(/^Content-Length: (\d+)/m.exec(rest.slice(0, blank))?.[1] ?? 0);
    const end = blank + 4 + (isBodiless ? 0 : length);
    responses.push({
      line,
      fields: fields
        .map((field) => field.replace(own, "OWN"))
        .map((field) => field.replace(/^Date: \w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT$/, "Date"))
        .map((field) => field.replace(/dur=[\d.]+/, "dur"))
        .sort(),
      body: rest.slice(blank + 4, end).replace(own, "OWN"),
    });
    rest = rest.slice(end);
  }
  return responses;
}

interface Row {
  readonly name: string;
  readonly text: string | Buffer;
  /** Whether the connection is handed over to node:http. */
  readonly left?: true;
  readonly absent?: true;
}

const large = "x".repeat(20_000);
const post = (path: string, body: string, type = "application/json"): string =>
  `POST ${path} HTTP/1.1\r\n${host}Content-Type: ${type}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const putOp = '{"op":"put","key":"a","value":"1"}';
const leasePath = `/v1/leases/${"0".repeat(32)}`;
const rows: readonly Row[] = [
  { name: "a value", text: get },
  { name: "an absent key", text: get, absent: true },
  { name: "HEAD", text: `HEAD /v1/kv/k HTTP/1.1\r\n${host}X-Request-Id: head-1\r\n\r\n` },
  {
    name: "HEAD of an absent key",
    text: `HEAD /v1/kv/k HTTP/1.1\r\n${host}X-Request-Id: head-1\r\n\r\n`,
    absent: true,
  },
  { name: "a large value", text: `GET /v1/kv/large HTTP/1.1\r\n${host}\r\n` },
  { name: "an empty value", text: `GET /v1/kv/empty HTTP/1.1\r\n${host}\r\n` },
  { name: "a binary value", text: `GET /v1/kv/bytes HTTP/1.1\r\n${host}\r\n` },
  {
    name: "a value that has not changed",
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}If-None-Match: "42"\r\n\r\n`,
  },
  { name: "a failed condition", text: `GET /v1/kv/k HTTP/1.1\r\n${host}If-Match: "4"\r\n\r\n` },
  { name: "another keyspace", text: `GET /v1/ks/other/kv/a/b HTTP/1.1\r\n${host}\r\n` },
  { name: "a key in the query", text: `GET /v1/kv?key=a+b&consistency=stale HTTP/1.1\r\n${host}\r\n` },
  { name: "a traced request", text: `GET /v1/kv/k HTTP/1.1\r\n${host}Kvorum-Trace: 1\r\n\r\n` },
  {
    name: "an allowed origin",
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}Origin: https://app.example\r\n\r\n`,
  },
  { name: "an unknown parameter", text: `GET /v1/kv/k?x=%C3%A9 HTTP/1.1\r\n${host}\r\n` },
  { name: "no key", text: `GET /v1/kv/ HTTP/1.1\r\n${host}\r\n` },
  { name: "an invalid keyspace name", text: `GET /v1/ks/%C3%A9%e2%82%ac/kv/k HTTP/1.1\r\n${host}\r\n` },
  {
    name: "an unexpected body",
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nabc`,
    left: true,
  },
  { name: "PUT", text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\nContent-Type: a/b\r\n\r\nabc` },
  { name: "PUT of an empty value", text: `PUT /v1/kv/k HTTP/1.1\r\n${host}\r\n` },
  {
    name: "PUT with a malformed type",
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Type: x\r\nContent-Length: 1\r\n\r\na`,
  },
  {
    name: "PUT of a large value",
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 20000\r\n\r\n${large}`,
  },
  {
    name: "PUT, encoded",
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Encoding: gzip\r\nContent-Length: 1\r\n\r\na`,
  },
  {
    name: "PUT with Content-Range",
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Range: bytes 0-0/1\r\nContent-Length: 1\r\n\r\na`,
  },
  { name: "DELETE", text: `DELETE /v1/kv/k HTTP/1.1\r\n${host}\r\n` },
  {
    name: "DELETE with a body",
    text: `DELETE /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nabc`,
    left: true,
  },
  {
    name: "unusual case and whitespace in headers",
    text: "GET /v1/kv/k HTTP/1.1\r\nHOST:localhost\t \r\nx-request-id:  me \r\nX:\r\n\r\n",
  },
  { name: "a fragment", text: `GET /v1/kv/k#x?y HTTP/1.1\r\n${host}\r\n` },
  { name: "a scan", text: `GET /v1/scan?prefix=a&limit=5 HTTP/1.1\r\n${host}Accept: */*\r\n\r\n` },
  { name: "HEAD of a scan", text: `HEAD /v1/scan HTTP/1.1\r\n${host}X-Request-Id: head-1\r\n\r\n` },
  { name: "a scan with a bad limit", text: `GET /v1/ks/other/scan?limit=x HTTP/1.1\r\n${host}\r\n` },
  { name: "a count", text: `GET /v1/count?prefix=a HTTP/1.1\r\n${host}\r\n` },
  { name: "a range delete", text: `DELETE /v1/scan?prefix=a HTTP/1.1\r\n${host}\r\n` },
  { name: "a range delete without a range", text: `DELETE /v1/scan HTTP/1.1\r\n${host}\r\n` },
  {
    name: "a range delete with a condition",
    text: `DELETE /v1/scan?prefix=a HTTP/1.1\r\n${host}If-Match: "1"\r\n\r\n`,
  },
  { name: "an increment", text: `POST /v1/kv/k?increment=1 HTTP/1.1\r\n${host}\r\n` },
  { name: "a transaction", text: post("/v1/ks/other/txn", `{"then":[${putOp}]}`) },
  { name: "a transaction that is not JSON", text: post("/v1/txn", "{") },
  { name: "a transaction without a body", text: `POST /v1/txn HTTP/1.1\r\n${host}\r\n` },
  { name: "a batch of another type", text: post("/v1/batch", "a", "text/plain") },
  { name: "a grant without a TTL", text: post("/v1/leases", "{}") },
  { name: "a renewal of an invalid lease", text: `POST /v1/leases/x/renew HTTP/1.1\r\n${host}\r\n` },
  { name: "a renewal with a body", left: true, text: post("/v1/leases/x/renew", "{}") },
  {
    name: "a revocation with a condition",
    text: `DELETE ${leasePath} HTTP/1.1\r\n${host}If-Match: "1"\r\n\r\n`,
  },
  { name: "a multiplexed request without frames", text: post("/v1/multiplex", "", multiplexType) },
  { name: "a scan as HTML", left: true, text: `GET /v1/scan HTTP/1.1\r\n${host}Accept: text/html\r\n\r\n` },
  { name: "DELETE of a count", left: true, text: `DELETE /v1/count HTTP/1.1\r\n${host}\r\n` },
  // The remaining cases are handed over to node:http.
  { name: "an invalid escape", text: `GET /v1/kv/%zz HTTP/1.1\r\n${host}\r\n` },
  {
    name: "a chunked body",
    left: true,
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n`,
  },
  {
    name: "Expect: 100-continue",
    left: true,
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Expect: 100-continue\r\nContent-Length: 3\r\n\r\nabc`,
  },
  { name: "another resource", left: true, text: `GET /healthz HTTP/1.1\r\n${host}\r\n` },
  {
    name: "another method",
    left: true,
    text: `POST /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nabc`,
  },
  {
    name: "a preflight",
    left: true,
    text: `OPTIONS /v1/kv/k HTTP/1.1\r\n${host}Origin: https://app.example\r\n\r\n`,
  },
  { name: "the absolute form", left: true, text: `GET http://localhost/v1/kv/k HTTP/1.1\r\n${host}\r\n` },
  { name: "an empty line first", left: true, text: `\r\n${get}` },
  { name: "a foreign host", left: true, text: "GET /v1/kv/k HTTP/1.1\r\nHost: evil.example\r\n\r\n" },
  {
    name: "a foreign origin",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}Origin: https://evil.example\r\n\r\n`,
  },
  { name: "no host", left: true, text: "GET /v1/kv/k HTTP/1.1\r\n\r\n" },
  { name: "HTTP/1.0", left: true, text: `GET /v1/kv/k HTTP/1.0\r\n${host}\r\n` },
  {
    name: "HTTP/1.0 with keep-alive",
    left: true,
    text: `GET /v1/kv/k HTTP/1.0\r\n${host}Connection: keep-alive\r\n\r\n`,
  },
  {
    name: "Connection: close",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}Connection: close\r\n\r\n`,
  },
  {
    name: "the same condition twice",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}If-None-Match: "1"\r\nIf-None-Match: "42"\r\n\r\n`,
  },
  {
    name: "many header fields",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}${"X-Y: z\r\n".repeat(2_000)}\r\n`,
  },
  {
    name: "two lengths",
    left: true,
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 1\r\nContent-Length: 2\r\n\r\na`,
  },
  {
    name: "an invalid length",
    left: true,
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: +1\r\n\r\na`,
  },
  {
    name: "a tab after the length",
    left: true,
    text: `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 1\t\r\n\r\na`,
  },
  { name: "a folded field", left: true, text: `GET /v1/kv/k HTTP/1.1\r\n${host}X: a\r\n b\r\n\r\n` },
  { name: "lines without CR", left: true, text: "GET /v1/kv/k HTTP/1.1\nHost: localhost\n\n" },
  {
    name: "LF within a line",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}X: a\nContent-Length: 5\r\n\r\n`,
  },
  {
    name: "a space before the colon",
    left: true,
    text: `GET /v1/kv/k HTTP/1.1\r\n${host}Content-Length : 5\r\n\r\n`,
  },
  { name: "a tab in the request line", left: true, text: `GET\t/v1/kv/k HTTP/1.1\r\n${host}\r\n` },
  {
    name: "bytes above ASCII in the URL",
    left: true,
    text: Buffer.from(`GET /v1/kv/\xe9 HTTP/1.1\r\n${host}\r\n`, "latin1"),
  },
  { name: "no HTTP", left: true, text: "hello\r\n\r\n" },
  { name: "TLS", left: true, text: Buffer.from("160301020001000001fc0303", "hex") },
];

function respondWith({ fixture, absent }: { fixture: HttpFixture; absent: boolean }): void {
  fixture.onRead = ({ key }) => {
    if (absent) return { kind: "absent", stalenessMs: 0, ...served };
    const name = Buffer.from(key).toString();
    const text = { large, empty: "", bytes: "\0\r\n\xff\x80é€" }[name] ?? "value";
    const value = new Uint8Array(Buffer.from(text));
    const expiresMs = name === "bytes" ? { expiresMs: 1_700_000_000_000 } : {};
    return { kind: "found", stored: { revision: 42, contentType: "text/é", value, ...expiresMs }, ...served };
  };
}

describe.each(ways)("the fast path over $over responds exactly as node:http and fastify do", ({ way }) => {
  it.each(rows)("$name", async ({ text, left = false, absent = false }) => {
    const { fixture, talk } = await serve({ corsOrigins: ["https://app.example"], ...way });
    respondWith({ fixture, absent });
    const direct = responsesOf(await talk([text, last]));
    if (!left) expect(readByNode).toBe(0);
    // The requester is the exchange, which belongs to its path.
    const takeIntents = () =>
      [...fixture.reads.splice(0), ...fixture.writes.splice(0)].map((intent) => ({
        ...intent,
        requester: 0,
      }));
    const requested = takeIntents();
    const [first, ...others] = responsesOf(await talk([`GET /healthz HTTP/1.1\r\n${host}\r\n`, text, last]));
    expect(first?.line).toBe("HTTP/1.1 200 OK");
    expect(direct).toEqual(others);
    expect(requested).toEqual(takeIntents());
  });
});

it("R76, R78: the fast path passes on the time of a read and the action of a write", async () => {
  const { fixture, talk } = await serve();
  const action = "Kvorum-Action: fix-1\r\n";
  await talk([
    `GET /v1/kv/k?at=2026-03-01T12:00:00Z HTTP/1.1\r\n${host}\r\n`,
    `DELETE /v1/kv/k HTTP/1.1\r\n${host}${action}\r\n`,
    last,
  ]);
  expect(readByNode).toBe(0);
  expect(fixture.reads.map(({ at }) => at)).toEqual([1772366400000000, undefined]);
  expect(fixture.attributions).toEqual([{ by: "", action: "fix-1" }]);
});

it("a reservation keeps the fast path, and one whose client has gone is released", async () => {
  const { fixture, talk, dial } = await serve();
  const granted = { state: "granted", waited: true } as const;
  const body = JSON.stringify({ id: "0123456789abcdef", keys: [{ key: "k" }], ttl: "2s" });
  const request = post("/v1/reservations", body, "application/json");
  fixture.reservations.reserve = (_intent, done) => void setImmediate(() => done(granted));
  expect(await talk([request, last])).toContain(JSON.stringify(granted));
  expect(readByNode).toBe(0);

  const release = vi.spyOn(fixture.reservations, "release");
  const longPoll = vi.spyOn(FastExchange.prototype, "disconnectOnRevocation");
  onTestFinished(() => longPoll.mockRestore());
  const grants: (() => void)[] = [];
  fixture.reservations.reserve = (_intent, done) => void grants.push(() => done(granted));
  const socket = dial().on("error", () => {});
  socket.write(request);
  await vi.waitFor(() => expect(grants).toHaveLength(1));
  socket.resetAndDestroy();
  await expect.poll(() => longPoll.mock.contexts[0]).toHaveProperty("isDisconnected", true);
  grants[0]?.();
  expect(release).toHaveBeenCalledWith("0123456789abcdef");
});

it("R83: a reservation that waits on the fast path ends with its token", async () => {
  const { fixture, dial } = await serve({ tokens: parseTokenFile("writer write") as TokenRule[] });
  const reserve = vi.fn();
  fixture.reservations.reserve = reserve;
  const body = JSON.stringify({ id: "0123456789abcdef", keys: [{ key: "k" }], ttl: "2s" });
  const request = post("/v1/reservations", body, "application/json");
  const socket = dial().resume();
  onTestFinished(() => void socket.destroy());
  socket.write(request.replace(host, `${host}Authorization: Bearer writer\r\n`));
  await vi.waitFor(() => expect(reserve).toHaveBeenCalledOnce());
  expect(readByNode).toBe(0);
  fixture.server.replaceTokens(parseTokenFile("another write") as TokenRule[]);
  await once(socket, "end");
  expect(socket.bytesRead).toBe(0);
});

// node:http discards bytes that arrive in the same chunk as such a request, so the next response cannot be
// compared.
it("an upgrade to HTTP/2 is ignored", async () => {
  const { fixture, talk } = await serve();
  const offer = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQ\r\n";
  const responses = responsesOf(await talk([`GET /v1/kv/k HTTP/1.1\r\n${host}${offer}\r\n`, last]));
  expect(responses.map(({ line }) => line)).toEqual(["HTTP/1.1 200 OK", "HTTP/1.1 200 OK"]);
  expect([readByNode, fixture.reads.length]).toEqual([0, 2]);
});

describe.each(ways)("on one connection over $over", ({ way }) => {
  const requests = [
    get,
    `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\nX-Request-Id: b\r\n\r\nabc`,
    `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3000\r\nX-Request-Id: c\r\n\r\n${"y".repeat(3_000)}`,
    `GET /v1/kv/large HTTP/1.1\r\n${host}X-Request-Id: d\r\n\r\n`,
    `GET /v1/admin/nodes HTTP/1.1\r\n${host}X-Request-Id: e\r\n\r\n`,
    `DELETE /v1/kv/k HTTP/1.1\r\n${host}X-Request-Id: f\r\n\r\n`,
    last,
  ];

  it("responses keep the order of the requests, however those are split into chunks", async () => {
    const { fixture, talk } = await serve(way);
    respondWith({ fixture, absent: false });
    const text = requests.join("");
    const want = responsesOf(await talk([text]));
    const ids = want.map(({ fields }) => /Request-Id: (\w+)/.exec(fields.join("\n"))?.[1]);
    expect(ids).toEqual(["OWN", "b", "c", "d", "e", "f", "last"]);
    await fc.assert(
      fc.property(fc.uniqueArray(fc.nat(text.length - 1), { maxLength: 6 }), async (cuts) => {
        const at = [0, ...cuts.sort((a, b) => a - b), text.length];
        const pieces = at.slice(1).map((end, i) => text.slice(at[i], end));
        expect(responsesOf(await talk(pieces))).toEqual(want);
      }),
      { numRuns: 25 },
    );
  });

  it("a fast response waits for the slow one before it", async () => {
    const { fixture, talk } = await serve(way);
    fixture.onRead = ({ key }) =>
      Buffer.from(key).toString() === "k" ? undefined : { kind: "absent", ...served };
    // The first response opens the connection's read window.
    const talking = talk([get.replace("/k ", "/first ") + get + last]);
    await expect.poll(() => fixture.reads.length).toBe(3);
    fixture.respondToRead({
      kind: "found",
      stored: { revision: 1, contentType: "a/b", value: new Uint8Array(1) },
      ...served,
    });
    expect(responsesOf(await talking).map(({ line }) => line)).toEqual([
      "HTTP/1.1 404 Not Found",
      "HTTP/1.1 200 OK",
      "HTTP/1.1 404 Not Found",
    ]);
  });

  it("a write runs after all earlier requests and before all later ones", async () => {
    const { fixture, talk } = await serve(way);
    const open: string[] = [];
    const begun: string[] = [];
    const begin = (what: string): void => {
      begun.push([...open, what].join(" beside "));
      open.push(what);
      setImmediate(() => open.splice(open.indexOf(what), 1));
    };
    fixture.onWrite = () => {
      begin("a write");
      return { kind: "put", revision: 1, ...served };
    };
    fixture.onRead = () => {
      begin("a read");
      return { kind: "absent", ...served };
    };
    const put = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nabc`;
    await talk([get + put + put + get + last]);
    expect(begun.slice(0, 4)).toEqual(["a read", "a write", "a write", "a read"]);
    expect(readByNode).toBe(0);
  });

  it.each([
    { name: "directly", first: "" },
    { name: "through node:http", first: `GET /healthz HTTP/1.1\r\n${host}\r\n` },
  ])("malformed input after a valid request gets its own response, $name", async ({ first }) => {
    const { fixture, talk } = await serve(way);
    const put = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nabc`;
    const responses = responsesOf(await talk([`${first}${put}damaged\r\n\r\n`]));
    expect(responses.slice(first === "" ? 0 : 1).map(({ line }) => line)).toEqual([
      "HTTP/1.1 200 OK",
      "HTTP/1.1 400 Bad Request",
    ]);
    expect(fixture.writes).toHaveLength(1);
  });

  it("a truncated request gets an error response", async () => {
    const { talk } = await serve(way);
    for (const part of [get.slice(0, 30), `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\nab`]) {
      expect(responsesOf(await talk([part], true)).map(({ line }) => line)).toEqual([
        "HTTP/1.1 400 Bad Request",
      ]);
    }
    expect(readByNode).toBe(0);
  });

  const put = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 1\r\n\r\na`;
  const scan = `GET http://localhost/v1/scan?prefix=a HTTP/1.1\r\n${host}\r\n`;
  const rejected = `GET /v1/kv/k?nonsense=1 HTTP/1.1\r\n${host}\r\n`;
  it.each([
    { name: "a write", parts: [put], statuses: [200] },
    { name: "a pipeline", parts: [put, rejected, get, put, get], statuses: [200, 400, 200, 200, 200] },
    { name: "a request for node:http", parts: [scan], statuses: [200] },
    { name: "a pipeline for node:http", parts: [scan, put, get], statuses: [200, 200, 200] },
    {
      name: "a pipeline that node:http takes over",
      parts: [put, put, scan, put],
      statuses: [200, 200, 200, 200],
    },
    { name: "a write and half a request", parts: [put, put.slice(0, -1)], statuses: [200, 400] },
    { name: "the same for node:http", parts: [scan, put, get.slice(0, 30)], statuses: [200, 200, 400] },
  ])("a client that half-closes after $name gets every response", async ({ parts, statuses }) => {
    const { fixture, talk } = await serve(way);
    // The client's FIN arrives before the first response is ready.
    fixture.delayMs = 10;
    const responses = responsesOf(await talk([parts.join("")], true));
    expect(responses.map(({ line }) => Number(line.split(" ")[1]))).toEqual(statuses);
  });

  it("R90: a scan sees that its client has closed its side", async () => {
    const { fixture, dial } = await serve(way);
    const socket = dial();
    socket.write(`GET /v1/scan?prefix=a HTTP/1.1\r\n${host}\r\n`);
    await new Promise((resolve) => socket.once("data", resolve));
    expect([readByNode, fixture.scans[0]?.isAbandoned?.()]).toEqual([0, false]);
    await new Promise((resolve) => socket.end().once("end", resolve));
    expect(fixture.scans[0]?.isAbandoned?.()).toBe(true);
  });

  it("a multiplexed request gets each response when it is ready, and keeps the fast path", async () => {
    const { fixture, talk } = await serve(way);
    respondWith({ fixture, absent: false });
    fixture.delayMs = 10;
    const heads = ["GET /v1/kv/k", "GET /v1/kv/%zz"];
    const frames = Buffer.from(encodeFrames(heads.map((head) => ({ head, body: "" })))).toString("latin1");
    const request = Buffer.from(post("/v1/multiplex", frames, multiplexType), "latin1");
    const bodyOf = (text: string) => /chunked.*?\r\n\r\n(.*\r\n0\r\n\r\n)HTTP\/1.1 200/s.exec(text)?.[1];
    const direct = bodyOf(await talk([request, last]));
    expect(readByNode).toBe(0);
    expect(direct).toMatch(/^\w+\r\n.*1 400\r\n.*\r\n\w+\r\n.*0 200\r\n.*value\r\n0\r\n\r\n$/s);
    const byNode = bodyOf(await talk([`GET /healthz HTTP/1.1\r\n${host}\r\n`, request, last]));
    const withoutIds = (text?: string) => text?.replaceAll(/[0-9a-f]{8}-\w/g, "id");
    expect(withoutIds(direct)).toBe(withoutIds(byNode));
  });

  it("a scan that streams is served by node:http", async () => {
    const { talk } = await serve(way);
    const text = await talk([`GET /v1/scan HTTP/1.1\r\n${host}Accept: application/x-ndjson\r\n\r\n`], true);
    expect(text).toContain("Content-Type: application/x-ndjson");
    expect(readByNode).toBe(1);
  });

  it("a watch whose client half-closes ends with the reason, and frees its slot", async () => {
    const { fixture, talk } = await serve(way);
    let isClosed = false;
    fixture.onWatch = (listener) => {
      const close = (): void => {
        isClosed = true;
      };
      listener.started({ shards: [7], resume: () => {}, close });
      listener.event({ kind: "progress", ready: false }, "token");
    };
    const text = await talk([`GET /v1/watch?prefix=a HTTP/1.1\r\n${host}\r\n`], true);
    expect(text).toMatch(/^HTTP\/1.1 200 .*progress.*closed its side.*\r\n0\r\n\r\n$/s);
    expect(isClosed).toBe(true);
  });

  it("each request has the permissions of its own token", async () => {
    const tokens = parseTokenFile("reader read\nwriter write\n") as TokenRule[];
    const { talk } = await serve({ ...way, tokens });
    const put = (token: string) =>
      `PUT /v1/kv/k HTTP/1.1\r\n${host}Authorization: Bearer ${token}\r\nContent-Length: 1\r\n\r\na`;
    const text = [put("writer"), put("reader"), put("writer"), put("nobody"), put("writer"), last].join("");
    const responses = responsesOf(await talk([text]));
    expect(responses.map(({ line }) => line.split(" ")[1])).toEqual([
      "200",
      "403",
      "200",
      "401",
      "200",
      "401",
    ]);
  });

  it("the server stops reading from a client that reads no responses (R41)", async () => {
    const { fixture, dial } = await serve(way);
    respondWith({ fixture, absent: false });
    const socket = dial().pause();
    // From here on, only the server pauses a socket.
    const pauses = vi.spyOn(Socket.prototype, "pause");
    onTestFinished(() => pauses.mockRestore());
    const serverSide = () => pauses.mock.contexts.at(-1) as Socket | undefined;
    const { onRead } = fixture;
    let readsUnderBackpressure = 0;
    fixture.onRead = (intent) => {
      if (serverSide()?.writableNeedDrain) readsUnderBackpressure += 1;
      return onRead(intent);
    };
    socket.write(`GET /v1/kv/large HTTP/1.1\r\n${host}\r\n`.repeat(3_000));
    await expect.poll(() => serverSide()?.isPaused() && serverSide()?.writableNeedDrain).toBe(true);
    expect(fixture.reads.length).toBeLessThan(2_000);
    socket.resume();
    await expect.poll(() => fixture.reads.length, { timeout: 10_000 }).toBe(3_000);
    expect(readsUnderBackpressure).toBe(0);
    socket.destroy();
  });
});

describe("idle connections", () => {
  it("reserve no memory for a body that is only announced (R41)", async () => {
    const { port, talk } = await serve();
    const announced = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 1000000\r\n\r\n`;
    const sockets = Array.from({ length: 8 }, (_, i) => {
      const socket = connect({ host: "127.0.0.1", port });
      // Half of them are handed over to node:http.
      socket.write(i % 2 === 0 ? announced : `GET /healthz HTTP/1.1\r\n${host}\r\n${announced}`);
      return socket;
    });
    await expect.poll(() => readByNode).toBe(8);
    const put = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 900000\r\n\r\n${"x".repeat(900_000)}`;
    expect(responsesOf(await talk([put, last])).map(({ line }) => line)).toEqual([
      "HTTP/1.1 200 OK",
      "HTTP/1.1 200 OK",
    ]);
    for (const socket of sockets) socket.destroy();
  });

  it("are closed with the server, without its grace period", async () => {
    const { fixture, port } = await serve();
    const accepted: Socket[] = [];
    const onAccept = (message: unknown): void => void accepted.push((message as { socket: Socket }).socket);
    subscribe("net.server.socket", onAccept);
    const socket = connect({ host: "127.0.0.1", port });
    socket.write(get);
    await once(socket, "data");
    unsubscribe("net.server.socket", onAccept);
    const closed = [once(socket, "close"), fixture.server.close(60_000)];
    expect(accepted.map(({ writable }) => writable)).toEqual([false]);
    await Promise.all(closed);
  });

  /** A connection whose requests get no response. */
  async function connection(): Promise<{
    client: Socket;
    socket: Socket;
    direct: FastConnection;
    left: Buffer[];
  }> {
    const clock = realClock();
    const [metrics, budget, unread] = [
      new HttpMetrics(),
      new BodyBudget(clock),
      new UnreadResponses(realClock()),
    ];
    const shared = {
      load: { isSaturated: false, routedOperations: 0 },
      ownName: "n1",
      cache: { clusterId: "c" },
      logger: silentLogger,
      clock,
      metrics,
      budget,
      unread,
      tokens: { refresh: (permissions: Permissions) => permissions, isValid: () => true },
      streams: new Set<never>(),
      accounts: new Accounts(),
      audit: {} as AuditLog,
      closing: false,
    };
    const left: Buffer[] = [];
    const service: FastPathService = {
      shared,
      limits: () => ({ bodyBytes: 1_000, inflightBytes: 1_000 }),
      requestId: () => "id",
      admit: () => ({ permissions: fullPermissions, allowedOrigin: undefined }),
      serve: () => {},
      onTruncated: () => {},
    };
    const listener = createNetServer().listen(0, "127.0.0.1");
    await once(listener, "listening");
    const client = connect((listener.address() as AddressInfo).port, "127.0.0.1");
    const [socket]: [Socket] = (await once(listener, "connection")) as [Socket];
    listener.close();
    return { client, socket, left, direct: new FastConnection(socket, service, (rest) => left.push(rest)) };
  }

  it("are closed after a timeout, but not while a request is in flight", async () => {
    const idle = await connection();
    const busy = await connection();
    busy.client.write(get);
    await expect.poll(() => busy.direct.isIdle).toBe(false);
    for (let i = 0; i < 4; i++) for (const { direct } of [idle, busy]) direct.sweep(3, 1);
    await once(idle.client.resume(), "close");
    expect(busy.client.destroyed).toBe(false);
    busy.client.destroy();
  });

  it("are closed if the client reads none of its responses (R41)", async () => {
    const { client, direct, socket } = await connection();
    client.pause();
    direct.sweep(3, 1);
    expect(socket.timeout).toBeFalsy();
    while (socket.write(Buffer.alloc(2 ** 20)));
    direct.sweep(3, 1);
    expect(socket.timeout).toBe(stalledMs);
    client.resume();
    await once(socket, "drain");
    expect(socket.timeout).toBe(0);
    client.pause();
    while (socket.write(Buffer.alloc(2 ** 20)));
    direct.sweep(3, 1);
    socket.emit("timeout");
    expect(socket.destroyed).toBe(true);
    client.destroy();
  });

  it("are handed over to node:http if a request stays incomplete", async () => {
    const { client, direct, left } = await connection();
    const start = `PUT /v1/kv/k HTTP/1.1\r\n${host}Content-Length: 3\r\n\r\na`;
    client.write(start);
    await expect.poll(() => direct.isIdle).toBe(false);
    direct.sweep(3, 1);
    expect(left).toEqual([]);
    direct.sweep(3, 1);
    await expect.poll(() => left.map(String)).toEqual([start]);
    client.destroy();
  });
});

describe("DirectHead", () => {
  const server = createServer({ requireHostHeader: false });

  /** How node:http parses the bytes. */
  function readByNodeHttp(bytes: Buffer): Promise<unknown> {
    return new Promise((resolve) => {
      const duplex = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
      server.removeAllListeners("request").removeAllListeners("clientError");
      server.once("clientError", (error) => resolve(error.message));
      server.once("request", (request) => {
        const body: Buffer[] = [];
        request.on("data", (chunk) => body.push(chunk));
        request.once("end", () => {
          const { method, url, headers } = request;
          resolve({ method, url, headers: { ...headers }, body: Buffer.concat(body).toString("latin1") });
        });
      });
      server.emit("connection", duplex);
      duplex.push(bytes);
      duplex.push(null);
    });
  }

  it("whatever the fast path accepts, node:http parses as the same request", async () => {
    const plain = `PUT /v1/kv/a%20b?timeout=1s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\nX-Y: z\r\nIf-Match: "1"\r\n\r\nabcd`;
    const bytes = [
      ...'\r\n\t :;,"#%?/0159Aaz-_\0\x7f\x80\xa0\xff',
      "\r\n",
      "\r\n\r\n",
      "Content-Length: 2\r\n",
      "chunked",
    ];
    const edit = fc.record({
      at: fc.nat(plain.length),
      cut: fc.integer({ min: 0, max: 3 }),
      put: fc.constantFrom("", ...bytes),
    });
    let taken = 0;
    await fc.assert(
      fc.property(fc.array(edit, { maxLength: 4 }), async (edits) => {
        const text = edits.reduce(
          (now, { at, cut, put }) => now.slice(0, at) + put + now.slice(at + cut),
          plain,
        );
        const request = Buffer.from(`${text}${" ".repeat(20)}`, "latin1");
        const head = new HeadParser();
        if (head.read(request, 0) !== "complete" || head.end + head.fields.contentLength > request.length)
          return;
        taken += 1;
        const { method, url, fields } = head;
        const end = head.end + fields.contentLength;
        const body = request.toString("latin1", head.end, end);
        expect(await readByNodeHttp(request.subarray(0, end))).toEqual({
          method,
          url,
          headers: { ...fields.headers },
          body,
        });
      }),
      { numRuns: 3_000 },
    );
    expect(taken).toBeGreaterThan(200);
  });
});
