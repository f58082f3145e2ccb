import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, Socket } from "node:net";
import { type ConnectionOptions, connect as connectSecurely } from "node:tls";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  parseTokenFile,
  type TlsIdentity,
  type TokenRule,
  UnreadResponses,
  unreadBytesSoftMax,
} from "#router/http";
import { countAlive, txnOutcomeOf, type WriteOutcome } from "#router/http/fixture";
import {
  Accounts,
  AuditLog,
  type Failure,
  plainWriteOf,
  type ReadIntent,
  type ReservationApi,
  type TxnIntent,
} from "#router/routing";
import { realClock, seededRandom, silentLogger } from "#runtime";
import { CommandReader } from "./command-reader.ts";
import { allCommands } from "./connection-state.ts";
import type { DatabaseRouter } from "./databases.ts";
import { RedisServer } from "./server.ts";

const done = { kind: "put", revision: 7, attempts: 1 } as const;
const absent = { kind: "absent", attempts: 1 } as const;
const rejected: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "no leader",
  outcome: "not_applied",
  attempts: 3,
};
const timedOut: Failure = { ...rejected, code: "timeout", detail: "no answer in time", outcome: "unknown" };

/** A server over a fake router with scripted outcomes. */
class Fixture {
  readonly requests: (ReadIntent | TxnIntent)[] = [];
  /** Returns undefined to leave the write pending. */
  onWrite: (key: string) => WriteOutcome | undefined = () => done;
  onRead: () => void = () => {};
  value: Uint8Array | undefined;
  /** What each read returned. */
  readonly found: WeakRef<object>[] = [];
  /** The number of requests at the time of each range deletion. */
  readonly cleared: number[] = [];
  readonly clock = realClock();
  readonly unread = new UnreadResponses(this.clock);
  readonly server: RedisServer;
  #port: Promise<number>;

  constructor(tokens?: string, tls?: TlsIdentity) {
    const router: DatabaseRouter = {
      execute: (intent, respond) => {
        this.requests.push(intent);
        const write = plainWriteOf(intent);
        const outcome = write === undefined ? rejected : this.onWrite(Buffer.from(write.key).toString());
        if (outcome !== undefined) setImmediate(respond, txnOutcomeOf(outcome));
      },
      read: (intent, respond) => {
        this.requests.push(intent);
        this.onRead();
        const stored = { revision: 7, contentType: "a/b", value: this.value ?? Buffer.alloc(0) };
        this.found.push(new WeakRef(stored));
        setImmediate(respond, this.value === undefined ? absent : { kind: "found", stored, attempts: 1 });
      },
      scan: (_, respond) => setImmediate(respond, rejected),
      deleteRange: (_, respond) => {
        setImmediate(() => {
          this.cleared.push(this.requests.length);
          respond(rejected);
        });
      },
      admin: () => {},
      snapshots: { open: (_, respond) => respond(rejected), renew: () => {}, close: () => {} },
      // Each key has a shard of its own.
      shardOf: (_, key) => Buffer.from(key).reduce((id, byte) => 31 * id + byte, 0),
    };
    const services = {
      audit: new AuditLog({
        server: "n1",
        clock: this.clock,
        random: seededRandom(1),
        logger: silentLogger,
        admin: (_request, _timeoutMs, respond) =>
          void setImmediate(respond, { kind: "ok", status: 200, body: {} }),
      }),
      accounts: new Accounts(),
      cachePeers: {
        register: () => {},
        request: (_request: unknown, _take: unknown, end: () => void) => end(),
      },
      reservations: { exclusions: { holdsWrites: () => false } } as unknown as ReservationApi,
    };
    const rules = tokens === undefined ? undefined : parseTokenFile(tokens);
    if (typeof rules === "string") throw new Error(rules);
    this.server = new RedisServer({
      clock: this.clock,
      router,
      services,
      random: seededRandom(1),
      logger: silentLogger,
      version: "0.0.1",
      limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 26 }),
      unread: this.unread,
      ...(rules === undefined ? {} : { tokens: rules }),
      ...(tls === undefined ? {} : { tls }),
    });
    this.#port = this.server.listen("127.0.0.1", 0).then(({ port }) => port);
    onTestFinished(() => this.server.close());
  }

  get port(): Promise<number> {
    return this.#port;
  }

  async connect(): Promise<Socket> {
    // A server that closes with unread input resets the connection, possibly after the test's last assertion.
    const socket = connect(await this.#port, "127.0.0.1").on("error", () => {});
    onTestFinished(() => void socket.destroy());
    await once(socket, "connect");
    return socket;
  }

  /** Sends the lines, half-closes, and returns the lines received until the server closes. */
  async send(...lines: readonly string[]): Promise<string[]> {
    const socket = await this.connect();
    socket.end(lines.map((line) => `${line}\r\n`).join(""));
    let received = "";
    socket.on("data", (part) => {
      received += part.toString("latin1");
    });
    await once(socket, "close");
    return received.split("\r\n").slice(0, -1);
  }
}

it("executes all commands that a client sent before it half-closed", { tags: ["slow"] }, async () => {
  const fixture = new Fixture();
  const count = 3_000;
  const replies = await fixture.send(...Array.from({ length: count }, (_, i) => `SET key${i} x`));
  expect(replies).toEqual(Array(count).fill("+OK"));
  // The fixture rejects batches, so each command is sent by itself in the end.
  expect(fixture.requests.filter((intent) => "txn" in intent && !intent.spansShards)).toHaveLength(count);
});

it("a database command waits for earlier commands and blocks later ones", async () => {
  const fixture = new Fixture();
  expect(await fixture.send("SET a 1", "FLUSHDB", "SET a 2")).toEqual([
    "+OK",
    "-CLUSTERDOWN no leader",
    "+OK",
  ]);
  expect(fixture.cleared).toEqual([1]);
});

describe("outcomes (R24)", () => {
  it.each([
    ["SET a 1", "-CLUSTERDOWN no leader", rejected],
    ["SET a 1", "-TRYAGAIN outcome unknown: no answer in time", timedOut],
    ["MSET a 1 b 2", "-CLUSTERDOWN no leader", rejected],
  ])("%s: %s", async (command, reply, outcome) => {
    const fixture = new Fixture();
    fixture.onWrite = () => outcome;
    expect(await fixture.send(command)).toEqual([reply]);
  });

  it("R133: the writes that wait behind a failed one are not sent", async () => {
    const fixture = new Fixture();
    fixture.onWrite = (key) => (key === "part" ? timedOut : done);
    const notSent = expect.stringMatching(/^-CLUSTERDOWN an earlier write of this connection has failed/);
    expect(await fixture.send("SET part 1", "SET ready 1", "GETSET b 1", "GET c")).toEqual([
      "-TRYAGAIN outcome unknown: no answer in time",
      notSent,
      notSent,
      "$-1",
    ]);
    expect(fixture.requests).toHaveLength(2);
  });

  it("a transaction that was not applied fails with CLUSTERDOWN", async () => {
    expect(await new Fixture().send("MULTI", "SET a 1", "EXEC")).toEqual([
      "+OK",
      "+QUEUED",
      "-CLUSTERDOWN no leader",
    ]);
  });
});

describe("every command", () => {
  /** Each command and subcommand, with its arity. */
  const forms = [...allCommands].flatMap(([name, { arity, subcommands: arities }]) => {
    const subcommands = Object.entries(arities ?? {});
    const own = subcommands.length === 0 || arity === -1 ? [{ name, arity }] : [];
    return [...own, ...subcommands.map(([word, arity]) => ({ name: `${name} ${word}`, arity }))];
  });

  it("is listed in the migration guide, which lists no other", () => {
    const page = readFileSync(new URL("../../../docs/guides/migrating.md", import.meta.url), "utf8");
    const section = /^### Redis commands$(.*?)^#/ms.exec(page)?.[1] ?? "";
    const listed = [...section.matchAll(/`([^`]+)`/g)].map(([, name]) => name);
    expect(listed.sort()).toEqual(forms.map(({ name }) => name).sort());
  });

  it("with too few or too many arguments discards the transaction that contains it", async () => {
    const fixture = new Fixture();
    const malformed = forms.flatMap(({ name, arity }) => {
      const more = Math.abs(arity) - name.split(" ").length;
      const counts = [...(more > 0 ? [more - 1] : []), ...(arity > 0 ? [more + 1] : [])];
      return counts.map((count) => name + " x".repeat(count));
    });
    for (const command of malformed) {
      const [, , rejection, last] = await fixture.send("MULTI", "DEL a", command, "EXEC");
      expect(rejection, command).toContain("wrong number of arguments");
      expect(last, command).toMatch(command === "EXEC x" ? /^-ERR EXEC without MULTI/ : /^-EXECABORT/);
    }
    expect(malformed).toEqual(expect.arrayContaining(["WATCH", "DISCARD x", "EXEC x", "CLIENT SETNAME"]));
    expect(fixture.requests).toEqual([]);
  });
});

describe("tokens", () => {
  const tokens = "all admin\nsome write a/\nlook read";
  const noAuth = "-NOAUTH Authentication required.";
  const wrong = "-WRONGPASS invalid username-password pair or user is disabled.";

  it.each([
    [["GET a"], [noAuth]],
    [
      ["MULTI", "SELECT 1", "WATCH a", "PING"],
      [noAuth, noAuth, noAuth, noAuth],
    ],
    [
      ["AUTH no", "GET a"],
      [wrong, noAuth],
    ],
    [
      ["AUTH all", "GET a", "RESET", "GET a"],
      ["+OK", "$-1", "+RESET", noAuth],
    ],
    [
      ["AUTH anybody some", "SET a/b 1", "SET b 1", "GET b"],
      ["+OK", "+OK", ...Array(2).fill("-NOPERM the token is restricted to a key prefix")],
    ],
    [
      ["AUTH look", "GET a", "SET a 1", "GETDEL a"],
      [
        "+OK",
        "$-1",
        ...Array(2).fill("-NOPERM the token has read access, but this request needs write access"),
      ],
    ],
  ])("%j: %j", async (commands, replies) => {
    expect(await new Fixture(tokens).send(...commands)).toEqual(replies);
  });

  it("a write has the name of the token under which it was sent, also in a pipeline", async () => {
    const fixture = new Fixture("one ada:write\ntwo bob:write\nthree write");
    await fixture.send("AUTH one", "SET a 1", "AUTH two", "MULTI", "SET b 1", "EXEC", "AUTH three", "DEL c");
    const authors = fixture.requests.map((intent) => (intent as TxnIntent).attribution?.by);
    expect(authors).toEqual(["ada", "bob", undefined]);
  });

  it("a revoked token stops working immediately, and other tokens keep working", async () => {
    const fixture = new Fixture(tokens);
    const [kept, gone] = [await fixture.connect(), await fixture.connect()];
    const request = async (socket: Socket, line: string): Promise<string> => {
      const received = once(socket, "data");
      socket.write(`${line}\r\n`);
      return String((await received)[0]);
    };
    expect([await request(kept, "AUTH all"), await request(gone, "AUTH look")]).toEqual([
      "+OK\r\n",
      "+OK\r\n",
    ]);
    fixture.server.replaceTokens(parseTokenFile("all renamed:admin") as TokenRule[]);
    expect([await request(kept, "GET a"), await request(gone, "GET a")]).toEqual([
      "$-1\r\n",
      `${noAuth}\r\n`,
    ]);
  });

  it("a keyspace token is limited to its database", async () => {
    const there = ["SELECT 1", "SET a 1", "DBSIZE", "FLUSHALL"];
    const other = "-NOPERM the token is restricted to the keyspace redis-1";
    expect(await new Fixture("one write@redis-1").send("AUTH one", "SET a 1", "FLUSHDB", ...there)).toEqual([
      "+OK",
      other,
      other,
      "+OK",
      "+OK",
      "-CLUSTERDOWN no leader",
      "-NOPERM the token is restricted to keys of the keyspace redis-1",
    ]);
  });

  it("HELLO accepts a token, and reveals nothing without one", async () => {
    const [rejection] = await new Fixture(tokens).send("HELLO 3");
    expect(rejection).toMatch(/^-NOAUTH HELLO must be called/);
    const replies = await new Fixture(tokens).send("HELLO 3 AUTH default all", "GET a");
    expect([replies[0], replies.at(-1)]).toEqual(["%7", "_"]);
  });

  it("R41: a long command from an unauthenticated client is discarded as it arrives", async () => {
    const value = "v".repeat(20_000);
    const command = `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$${value.length}\r\n${value}`;
    expect(await new Fixture(tokens).send(command)).toEqual([
      expect.stringMatching(/^-ERR the command is too long/),
    ]);
  });
});

describe("TLS", () => {
  const pem = (name: string): string =>
    readFileSync(new URL(`../../../transport/testing/${name}.pem`, import.meta.url), "utf8");
  const [ca, cert, key] = [pem("authority"), pem("certificate"), pem("key")];

  /** Returns the reply to one command, or the connection error. */
  async function request(fixture: Fixture, shown: ConnectionOptions = {}): Promise<string> {
    const socket = connectSecurely({ host: "127.0.0.1", port: await fixture.port, ca, ...shown });
    // A reset may follow the TLS alert.
    socket.on("error", () => {});
    onTestFinished(() => void socket.destroy());
    socket.end("SET a 1\r\n");
    try {
      return String((await once(socket, "data"))[0]);
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }

  it("is required once a certificate is set, and the certificate can be replaced", async () => {
    const fixture = new Fixture(undefined, { cert, key });
    expect(await request(fixture)).toBe("+OK\r\n");
    expect(await fixture.send("SET a 1")).toEqual([]);
    const renewed = pem("renewed");
    fixture.server.replaceTls({ cert: renewed, key: renewed });
    expect(await request(fixture)).toMatch(/certificate/);
    expect(await request(fixture, { ca: renewed })).toBe("+OK\r\n");
  });

  it("rejects a client without a certificate when one is required", async () => {
    const fixture = new Fixture(undefined, { cert, key, clientCa: ca });
    expect(await request(fixture)).toMatch(/certificate required/);
    expect(fixture.requests).toEqual([]);
    expect(await request(fixture, { cert, key })).toBe("+OK\r\n");
  });

  it("a connection that sends nothing delays a stop by the grace period of 2 s only", async () => {
    const fixture = new Fixture(undefined, { cert, key });
    const idle = await fixture.connect();
    // Connections are accepted in order, so the server holds the idle one after this round trip.
    expect(await request(fixture)).toBe("+OK\r\n");
    const after = vi.spyOn(fixture.clock, "after").mockReturnValue(() => {});
    const closed = fixture.server.close();
    const [graceMs, expire] = after.mock.lastCall ?? [];
    after.mockRestore();
    expect(graceMs).toBe(2_000);
    const disconnected = new Promise((resolve) => idle.resume().once("close", resolve));
    expire?.();
    await Promise.all([closed, disconnected]);
  });
});

it("WATCH marks its key", async () => {
  const fixture = new Fixture("look read");
  // The mark fails, so the key's state is unknown and EXEC aborts.
  expect((await fixture.send("AUTH look", "WATCH a", "MULTI", "EXEC")).at(-1)).toBe("*-1");
  expect(fixture.requests).toMatchObject([{ txn: { then: [{ kind: "mark" }] } }]);
});

it("UNWATCH releases its keys from the transaction's limits", async () => {
  const watch = `WATCH ${Array.from({ length: 600 }, (_, i) => `k${i}`).join(" ")}`;
  // The marks fail in this fixture, which only a WATCH within the limits finds out.
  const marked = "-CLUSTERDOWN no leader";
  expect(await new Fixture().send(watch, "UNWATCH", watch)).toEqual([marked, "+OK", marked]);
});

describe("freshness", () => {
  const consistencies = async (...commands: readonly string[]): Promise<unknown[]> => {
    const fixture = new Fixture();
    await fixture.send(...commands);
    return fixture.requests.map((one) => "consistency" in one && one.consistency);
  };

  it("reads are stale from READONLY to READWRITE, even in one pipeline", async () => {
    expect(await consistencies("GET a", "READONLY", "GET a", "READWRITE", "GET a")).toEqual([
      "linearizable",
      "stale",
      "linearizable",
    ]);
  });

  it("reads are linearizable during a WATCH, because the client's writes depend on them", async () => {
    expect(await consistencies("READONLY", "WATCH a", "GET b")).toEqual([false, "linearizable"]);
  });
});

it("R41: a client that does not read its replies is paused, and other clients are still served", async () => {
  const fixture = new Fixture();
  fixture.value = Buffer.alloc(2 ** 20);
  const socket = await fixture.connect();
  socket.pause();
  socket.write("GET a\r\n".repeat(20_000));
  for (let i = 0; i < 50; i++) expect(await fixture.send("SET b 1")).toEqual(["+OK"]);
  expect(fixture.requests.length).toBeLessThan(1_000);
});

it("R41: under memory pressure, pipelined commands run one at a time", async () => {
  const fixture = new Fixture();
  const other = new Socket();
  fixture.unread.add(other, unreadBytesSoftMax);
  const many = Array.from({ length: 9 }, (_, i) => `SET key${i} x`);
  let [open, most] = [0, 0];
  fixture.onWrite = () => {
    open += 1;
    most = Math.max(most, open);
    setImmediate(() => {
      open -= 1;
    });
    return done;
  };
  expect(await fixture.send(...many)).toEqual(many.map(() => "+OK"));
  expect(most).toBe(1);
});

it("R41: a large read waits for memory without holding its value, and keeps its place", async () => {
  const fixture = new Fixture();
  fixture.value = Buffer.alloc(20_000, "x");
  const admits = vi.spyOn(fixture.unread, "admits").mockReturnValue(false);
  const defer = vi.spyOn(fixture.unread, "defer").mockImplementation(() => {});
  const replies = fixture.send("READONLY", "MGET a b", "SET c 1");
  await expect.poll(() => defer.mock.calls.length).toBe(2);
  await expect.poll(() => countAlive(fixture.found)).toBe(0);
  admits.mockRestore();
  for (const [read] of defer.mock.calls) read.retry();
  const bulk = ["$20000", String(fixture.value)];
  expect(await replies).toEqual(["+OK", "*2", ...bulk, ...bulk, "+OK"]);
});

it("R41: a large read that gets no memory in time fails, and the connection stays usable", async () => {
  const fixture = new Fixture();
  fixture.value = Buffer.alloc(20_000, "x");
  vi.spyOn(fixture.unread, "admits").mockReturnValue(false);
  vi.spyOn(fixture.unread, "defer").mockImplementation((read) => void setImmediate(read.reject));
  expect(await fixture.send("GET a", "SET b 1")).toEqual([
    expect.stringMatching(/^-CLUSTERDOWN too many response bytes/),
    "+OK",
  ]);
});

it("R41: a client that waits for its reply is not closed as stalled", async () => {
  const fixture = new Fixture();
  fixture.onWrite = () => undefined;
  const count = vi.spyOn(fixture.unread, "count");
  const socket = await fixture.connect();
  socket.write(`*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n${"x".repeat(1_000_000)}\r\n`);
  await expect.poll(() => fixture.requests.length).toBe(1);
  vi.spyOn(fixture.clock, "nowMs").mockReturnValue(fixture.clock.nowMs() + 60_000);
  fixture.unread.add(new Socket(), unreadBytesSoftMax - 500_000);
  expect(fixture.unread.admits(100_000)).toBe(false);
  count.mock.lastCall?.[0].destroy();
});

it("R41: a client that reads its replies may pipeline more than the limits hold", {
  tags: ["slow"],
}, async () => {
  const fixture = new Fixture();
  fixture.value = Buffer.alloc(2 ** 20);
  const socket = await fixture.connect();
  const keys = Array.from({ length: 200 }, (_, i) => (i < 100 ? i % 60 : 1));
  socket.end(keys.map((key) => `GET ${key}\r\n`).join("")).resume();
  await once(socket, "close");
  expect(socket.bytesRead).toBe(keys.length * ("$1048576\r\n\r\n".length + 2 ** 20));
});

it("R41: commands after a full read window are not parsed until it opens", async () => {
  const fixture = new Fixture();
  const parse = vi.spyOn(CommandReader.prototype, "next");
  onTestFinished(() => parse.mockRestore());
  const parsedAtReads: number[] = [];
  fixture.onRead = () => void parsedAtReads.push(parse.mock.results.filter(({ value }) => value).length);
  await fixture.send("GET a", "GET b", "SET c 1");
  expect(parsedAtReads).toEqual([1, 3]);
});

it("R41: input after a full read window is not parsed, and is still executed after a half-close", async () => {
  const fixture = new Fixture();
  const parse = vi.spyOn(CommandReader.prototype, "next");
  onTestFinished(() => parse.mockRestore());
  // A value of this size keeps the window at one read.
  fixture.value = Buffer.alloc(2 ** 20, "x");
  const admits = vi.spyOn(fixture.unread, "admits").mockReturnValue(false);
  const defer = vi.spyOn(fixture.unread, "defer").mockImplementation(() => {});
  const replies = fixture.send("GET a", "SET b 1");
  await expect.poll(() => defer.mock.calls.length).toBe(1);
  expect(parse).toHaveBeenCalledTimes(1);
  admits.mockRestore();
  for (const [read] of defer.mock.calls) read.retry();
  expect(await replies).toEqual(["$1048576", String(fixture.value), "+OK"]);
});

it("executes no commands from the body of an HTTP request", async () => {
  const fixture = new Fixture();
  expect(await fixture.send("POST / HTTP/1.1", "Host: 127.0.0.1", "", "SET a 1")).toEqual([]);
  expect(fixture.requests).toEqual([]);
});

it("replies to commands in flight before it closes", async () => {
  const fixture = new Fixture();
  let finish: (() => void) | undefined;
  fixture.onWrite = () => {
    finish = () => {};
    return done;
  };
  const socket = await fixture.connect();
  const received = once(socket, "data");
  socket.write("SET a 1\r\n");
  await expect.poll(() => finish).toBeDefined();
  const closed = fixture.server.close();
  expect(String((await received)[0])).toBe("+OK\r\n");
  await closed;
});
