import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, Socket } from "node:net";
import { type ConnectionOptions, connect as connectSecurely } from "node:tls";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  parseTokenFile,
  type TlsIdentity,
  type TokenRule,
  UnreadAnswers,
  unreadBytesSoftMax,
} from "#router/http";
import { countAlive, txnOutcomeOf, type WriteOutcome } from "#router/http/fixture";
import { type Failure, type ProgramIntent, plainWriteOf, type ReadIntent } from "#router/routing";
import { realClock, seededRandom, silentLogger } from "#runtime";
import type { DatabaseRouter } from "./databases.ts";
import { RedisServer } from "./server.ts";

const done = { kind: "put", revision: 7, attempts: 1 } as const;
const absent = { kind: "absent", attempts: 1 } as const;
const refused: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "no leader",
  outcome: "not_applied",
  attempts: 3,
};
const silent: Failure = { ...refused, code: "timeout", detail: "no answer in time", outcome: "unknown" };

/** A server over shards that answer as told. */
class Bench {
  readonly asked: (ReadIntent | ProgramIntent)[] = [];
  /** Undefined: no answer. */
  onWrite: (key: string) => WriteOutcome | undefined = () => done;
  value: Uint8Array | undefined;
  clusterVersion = 4;
  /** What each read returned. */
  readonly found: WeakRef<object>[] = [];
  /** How many had been asked for when a range was cleared. */
  readonly cleared: number[] = [];
  readonly unread = new UnreadAnswers(realClock());
  readonly clock = realClock();
  readonly server: RedisServer;
  #port: Promise<number>;

  constructor(tokens?: string, tls?: TlsIdentity) {
    const router: DatabaseRouter = {
      execute: (intent, tell) => {
        this.asked.push(intent);
        const write = plainWriteOf(intent);
        const outcome = write === undefined ? refused : this.onWrite(Buffer.from(write.key).toString());
        if (outcome !== undefined) setImmediate(tell, txnOutcomeOf(outcome));
      },
      read: (intent, tell) => {
        this.asked.push(intent);
        const stored = { revision: 7, contentType: "a/b", value: this.value ?? Buffer.alloc(0) };
        this.found.push(new WeakRef(stored));
        setImmediate(tell, this.value === undefined ? absent : { kind: "found", stored, attempts: 1 });
      },
      scan: (_, tell) => setImmediate(tell, refused),
      deleteRange: (_, tell) => {
        setImmediate(() => {
          this.cleared.push(this.asked.length);
          tell(refused);
        });
      },
      admin: () => {},
    };
    const rules = tokens === undefined ? undefined : parseTokenFile(tokens);
    if (typeof rules === "string") throw new Error(rules);
    this.server = new RedisServer({
      clock: this.clock,
      router,
      random: seededRandom(1),
      logger: silentLogger,
      version: "0.0.1",
      clusterVersion: () => this.clusterVersion,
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

  /** Sends all, and ends: what comes back until the server ends, too. */
  async say(...lines: readonly string[]): Promise<string[]> {
    const socket = await this.connect();
    socket.end(lines.map((line) => `${line}\r\n`).join(""));
    let heard = "";
    socket.on("data", (part) => {
      heard += part.toString("latin1");
    });
    await once(socket, "close");
    return heard.split("\r\n").slice(0, -1);
  }
}

it("all that was sent is done, though the client has closed its side", async () => {
  const bench = new Bench();
  const count = 3_000;
  const replies = await bench.say(...Array.from({ length: count }, (_, i) => `SET key${i} x`));
  expect(replies).toEqual(Array(count).fill("+OK"));
  expect(bench.asked).toHaveLength(count);
});

it("what concerns all keys waits for those before it, and those behind wait for it", async () => {
  const bench = new Bench();
  expect(await bench.say("SET a 1", "FLUSHDB", "SET a 2")).toEqual(["+OK", "-CLUSTERDOWN no leader", "+OK"]);
  expect(bench.cleared).toEqual([1]);
});

describe("outcomes (R24)", () => {
  it.each([
    ["SET a 1", "-CLUSTERDOWN no leader", refused, refused],
    ["SET a 1", "-TRYAGAIN outcome unknown: no answer in time", silent, silent],
    ["MSET a 1 b 2", "-CLUSTERDOWN no leader", refused, refused],
    ["MSET a 1 b 2", "-TRYAGAIN outcome unknown: no answer in time", refused, silent],
    ["MSET a 1 b 2", "-TRYAGAIN outcome unknown: done for 1 of 2 keys: no leader", refused, done],
  ])("%s: %s", async (command, reply, a, b) => {
    const bench = new Bench();
    bench.onWrite = (key) => (key === "a" ? a : b);
    expect(await bench.say(command)).toEqual([reply]);
  });

  it("a transaction of which nothing was done says so", async () => {
    expect(await new Bench().say("MULTI", "SET a 1", "EXEC")).toEqual([
      "+OK",
      "+QUEUED",
      "-CLUSTERDOWN no leader",
    ]);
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
    expect(await new Bench(tokens).say(...commands)).toEqual(replies);
  });

  it("one that is gone opens nothing from then on; others stay", async () => {
    const bench = new Bench(tokens);
    const [kept, gone] = [await bench.connect(), await bench.connect()];
    const ask = async (socket: Socket, line: string): Promise<string> => {
      const heard = once(socket, "data");
      socket.write(`${line}\r\n`);
      return String((await heard)[0]);
    };
    expect([await ask(kept, "AUTH all"), await ask(gone, "AUTH look")]).toEqual(["+OK\r\n", "+OK\r\n"]);
    bench.server.replaceTokens(parseTokenFile("all admin") as TokenRule[]);
    expect([await ask(kept, "GET a"), await ask(gone, "GET a")]).toEqual(["$-1\r\n", `${noAuth}\r\n`]);
  });

  it("one for a keyspace is for its database alone", async () => {
    const there = ["SELECT 1", "SET a 1", "DBSIZE", "FLUSHALL"];
    const other = "-NOPERM the token is restricted to the keyspace redis-1";
    expect(await new Bench("one write@redis-1").say("AUTH one", "SET a 1", "FLUSHDB", ...there)).toEqual([
      ...["+OK", other, other, "+OK", "+OK", "-CLUSTERDOWN no leader"],
      "-NOPERM the token is restricted to keys of the keyspace redis-1",
    ]);
  });

  it("HELLO may bring one; without one it says nothing", async () => {
    const [refusal] = await new Bench(tokens).say("HELLO 3");
    expect(refusal).toMatch(/^-NOAUTH HELLO must be called/);
    const replies = await new Bench(tokens).say("HELLO 3 AUTH default all", "GET a");
    expect([replies[0], replies.at(-1)]).toEqual(["%7", "_"]);
  });

  it("R41: a stranger's long command is thrown away as it comes", async () => {
    const value = "v".repeat(20_000);
    const command = `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$${value.length}\r\n${value}`;
    expect(await new Bench(tokens).say(command)).toEqual([
      "-ERR the command is too long: see max_value_bytes",
    ]);
  });
});

describe("TLS", () => {
  const pem = (name: string): string =>
    readFileSync(new URL(`../../../transport/testing/${name}.pem`, import.meta.url), "utf8");
  const [ca, cert, key] = [pem("authority"), pem("certificate"), pem("key")];

  /** What comes back for a command, or why nothing does. */
  async function ask(bench: Bench, shown: ConnectionOptions = {}): Promise<string> {
    const socket = connectSecurely({ host: "127.0.0.1", port: await bench.port, ca, ...shown });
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

  it("is all that is spoken where there is a certificate, and the next one may be another", async () => {
    const bench = new Bench(undefined, { cert, key });
    expect(await ask(bench)).toBe("+OK\r\n");
    expect(await bench.say("SET a 1")).toEqual([]);
    const renewed = pem("renewed");
    bench.server.replaceTls({ cert: renewed, key: renewed });
    expect(await ask(bench)).toMatch(/certificate/);
    expect(await ask(bench, { ca: renewed })).toBe("+OK\r\n");
  });

  it("whoever shows no certificate where one is asked for gets nothing done", async () => {
    const bench = new Bench(undefined, { cert, key, clientCa: ca });
    expect(await ask(bench)).toMatch(/certificate required/);
    expect(bench.asked).toEqual([]);
    expect(await ask(bench, { cert, key })).toBe("+OK\r\n");
  });

  it("a connection that sends nothing delays a stop by the grace period of 2 s only", async () => {
    const bench = new Bench(undefined, { cert, key });
    const idle = await bench.connect();
    // Connections are accepted in order, so the server holds the idle one after this round trip.
    expect(await ask(bench)).toBe("+OK\r\n");
    const after = vi.spyOn(bench.clock, "after").mockReturnValue(() => {});
    const closed = bench.server.close();
    const [graceMs, expire] = after.mock.lastCall ?? [];
    after.mockRestore();
    expect(graceMs).toBe(2_000);
    const disconnected = new Promise((resolve) => idle.resume().once("close", resolve));
    expire?.();
    await Promise.all([closed, disconnected]);
  });
});

it("R11: WATCH marks its key from cluster version 5 on, and compares revisions before", async () => {
  const bench = new Bench("look read");
  await bench.say("AUTH look", "WATCH a", "MULTI", "EXEC");
  bench.clusterVersion = 5;
  // The mark fails, so nothing is known of the key and EXEC aborts.
  expect((await bench.say("AUTH look", "WATCH a", "MULTI", "EXEC")).at(-1)).toBe("*-1");
  expect(bench.asked).toMatchObject([
    { consistency: "linearizable" },
    { program: { guards: [{ kind: "revision", revision: 0 }] } },
    { program: { steps: [{ kind: "mark" }] } },
  ]);
});

it("UNWATCH frees the room of its keys", async () => {
  const watch = `WATCH ${Array.from({ length: 600 }, (_, i) => `k${i}`).join(" ")}`;
  expect(await new Bench().say(watch, "UNWATCH", watch)).toEqual(["+OK", "+OK", "+OK"]);
});

describe("freshness", () => {
  const consistencies = async (...commands: readonly string[]): Promise<unknown[]> => {
    const bench = new Bench();
    await bench.say(...commands);
    return bench.asked.map((one) => "consistency" in one && one.consistency);
  };

  it("reads are stale from READONLY to READWRITE, however close they stand", async () => {
    expect(await consistencies("GET a", "READONLY", "GET a", "READWRITE", "GET a")).toEqual([
      "linearizable",
      "stale",
      "linearizable",
    ]);
  });

  it("but not while something is watched: what a client then writes rests on what it has read", async () => {
    expect(await consistencies("READONLY", "WATCH a", "GET b")).toEqual(["linearizable", "linearizable"]);
  });
});

it("R41: a client that does not read its replies is served no further; others are", async () => {
  const bench = new Bench();
  bench.value = Buffer.alloc(2 ** 20);
  const socket = await bench.connect();
  socket.pause();
  socket.write("GET a\r\n".repeat(20_000));
  for (let i = 0; i < 50; i++) expect(await bench.say("SET b 1")).toEqual(["+OK"]);
  expect(bench.asked.length).toBeLessThan(1_000);
});

it("R41: where clients hold much already, one that sends many commands has one done after the other", async () => {
  const bench = new Bench();
  const other = new Socket();
  bench.unread.add(other, unreadBytesSoftMax);
  const many = Array.from({ length: 9 }, (_, i) => `SET key${i} x`);
  let [open, most] = [0, 0];
  bench.onWrite = () => {
    open += 1;
    most = Math.max(most, open);
    setImmediate(() => {
      open -= 1;
    });
    return done;
  };
  expect(await bench.say(...many)).toEqual(many.map(() => "+OK"));
  expect(most).toBe(1);
});

it("R41: a large read waits for room without holding its value, and keeps its place", async () => {
  const bench = new Bench();
  bench.value = Buffer.alloc(20_000, "x");
  const admits = vi.spyOn(bench.unread, "admits").mockReturnValue(false);
  const defer = vi.spyOn(bench.unread, "defer").mockImplementation(() => {});
  const replies = bench.say("MGET a b", "SET c 1");
  await expect.poll(() => defer.mock.calls.length).toBe(2);
  await expect.poll(() => countAlive(bench.found)).toBe(0);
  admits.mockRestore();
  for (const [read] of defer.mock.calls) read.retry();
  const bulk = ["$20000", String(bench.value)];
  expect(await replies).toEqual(["*2", ...bulk, ...bulk, "+OK"]);
});

it("R41: a large read for which no room comes in time is an error, and the connection goes on", async () => {
  const bench = new Bench();
  bench.value = Buffer.alloc(20_000, "x");
  vi.spyOn(bench.unread, "admits").mockReturnValue(false);
  vi.spyOn(bench.unread, "defer").mockImplementation((read) => void setImmediate(read.reject));
  expect(await bench.say("GET a", "SET b 1")).toEqual([
    expect.stringMatching(/^-CLUSTERDOWN too many response bytes/),
    "+OK",
  ]);
});

it("R41: a client that reads its replies may pipeline more than the limits hold", async () => {
  const bench = new Bench();
  bench.value = Buffer.alloc(2 ** 20);
  const socket = await bench.connect();
  const keys = Array.from({ length: 200 }, (_, i) => (i < 100 ? i % 60 : 1));
  socket.end(keys.map((key) => `GET ${key}\r\n`).join("")).resume();
  await once(socket, "close");
  expect(socket.bytesRead).toBe(keys.length * ("$1048576\r\n\r\n".length + 2 ** 20));
});

it("R41: commands after a full read window are not parsed until it opens", async () => {
  const bench = new Bench();
  await bench.say("GET a", "GET b", "SET c 1");
  expect(
    bench.asked.map((intent) => String("key" in intent ? intent.key : plainWriteOf(intent)?.key)),
  ).toEqual(["a", "c", "b"]);
});

it("a browser's page that sends commands as a form gets nothing done", async () => {
  const bench = new Bench();
  expect(await bench.say("POST / HTTP/1.1", "Host: 127.0.0.1", "", "SET a 1")).toEqual([]);
  expect(bench.asked).toEqual([]);
});

it("answers what is under way before it closes", async () => {
  const bench = new Bench();
  let answer: (() => void) | undefined;
  bench.onWrite = () => {
    answer = () => {};
    return done;
  };
  const socket = await bench.connect();
  const heard = once(socket, "data");
  socket.write("SET a 1\r\n");
  await expect.poll(() => answer).toBeDefined();
  const closed = bench.server.close();
  expect(String((await heard)[0])).toBe("+OK\r\n");
  await closed;
});
