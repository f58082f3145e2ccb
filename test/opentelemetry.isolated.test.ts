// @module-tag slow
/** `kvorum/opentelemetry` with the real SDK and an instrumentation of HTTP (ADR 81). */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { context, propagation, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import {
  AlwaysOffSampler,
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { type OpenTelemetryOptions, openTelemetry } from "kvorum/opentelemetry";
import { startTestCluster, type TestCluster } from "kvorum/testing";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import {
  type Job,
  Kvorum,
  type KvorumOptions,
  op,
  outsideTransaction,
  type Queue,
  type Tracer,
  type Tx,
  type Value,
} from "#client";
import { ServedCluster } from "#node/served-cluster";
import { SlowLog } from "#router/http";
import { silentLogger } from "#runtime";

const exporter = new InMemorySpanExporter();
const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
register();
beforeEach(() => exporter.reset());

function register(): void {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
  trace.setGlobalTracerProvider(provider);
}

const spans = (): ReadableSpan[] => [...exporter.getFinishedSpans()];
const idOf = (span: ReadableSpan | undefined): string | undefined => span?.spanContext().spanId;
const named = (name: string): ReadableSpan[] => spans().filter((span) => span.name === name);
const childrenOf = (parent: ReadableSpan | undefined): ReadableSpan[] =>
  spans().filter((span) => span.parentSpanContext?.spanId === idOf(parent));

/** The finished spans, as `parent(child, child)`, in the order in which they ended. */
function outline(parent?: ReadableSpan): string {
  const texts = childrenOf(parent).map((span) => {
    const children = outline(span);
    return children === "" ? span.name : `${span.name}(${children})`;
  });
  return texts.join(", ");
}

/** Everything that an exporter would send. */
function exported(): string {
  return JSON.stringify(
    spans().map(({ name, attributes, events, status, links }) => [name, attributes, events, status, links]),
  );
}

/** Runs `work` in a span of the application. */
function inSpan<T>(name: string, work: () => Promise<T>): Promise<T> {
  return trace.getTracer("app").startActiveSpan(name, (span) => work().finally(() => span.end()));
}

describe("over HTTP", () => {
  const cluster = new ServedCluster("range");
  const slowLines: { readonly traceparent?: string }[] = [];
  /** Starts a span for each request, in the context in which node:http creates it. */
  const instrument = (message: unknown): void => {
    const { method, path } = (message as { request: { method: string; path: string } }).request;
    const options = { kind: SpanKind.CLIENT, attributes: { "url.path": path } };
    trace.getTracer("http").startSpan(method, options).end();
  };
  let url: string;
  // With another time than the cluster's, a client would send its first writes twice.
  const seams = { wallMs: () => Math.floor(cluster.clock.wallMicros() / 1_000) };
  const client = (options: KvorumOptions = {}) =>
    new Kvorum({ url, seams, timeout: "1m", tracer: openTelemetry(), ...options });

  beforeAll(async () => {
    subscribe("http.client.request.created", instrument);
    const slowLog = new SlowLog({
      thresholdMs: 200,
      clock: cluster.clock,
      logger: { ...silentLogger, warn: (fields: object) => slowLines.push(fields) },
      nodeName: String,
      endedCall: () => undefined,
    });
    url = await cluster.listen({ slowLog });
  });
  afterAll(() => {
    unsubscribe("http.client.request.created", instrument);
    return cluster.close();
  });

  const keys = ["a", "b", "c", "d", "e", "f", "g", "h"].map((letter) => `private-${letter}`);
  const putAll = (kv: Kvorum, some = keys) =>
    cluster.settled(Promise.all(some.map((key) => inSpan("app", () => kv.put(key, "secret")))));

  it("without the adapter, the instrumentation exports a key, and gives eight calls one span", async () => {
    const kv = client({ tracer: undefined });
    await putAll(kv);
    expect(named("POST")).toHaveLength(1);
    await cluster.settled(kv.get("private-a"));
    expect(exported()).toContain("private-a");
  });

  it("gives each of eight calls that share a request a span in its own trace", async () => {
    await putAll(client());
    expect(outline()).toBe(keys.map(() => "app(put default)").join(", "));
    expect(new Set(spans().map((span) => span.spanContext().traceId)).size).toBe(8);
  });

  it("describes a call by the conventions for databases, without the address's password", async () => {
    await cluster.settled(client({ url: url.replace("//", "//user:secret@") }).get("private-absent"));
    expect(spans()).toMatchObject([{ kind: SpanKind.CLIENT, status: { code: SpanStatusCode.UNSET } }]);
    expect(spans()[0]?.attributes).toEqual({
      "db.system.name": "kvorum",
      "db.operation.name": "get",
      "db.namespace": "default",
      "server.address": "127.0.0.1",
      "server.port": Number(new URL(url).port),
      "kvorum.attempt": 1,
    });
  });

  it("gives every method one span, and exports no key or value", async () => {
    const kv = client();
    const range = { prefix: "private" };
    const many = Array.from({ length: 1_001 }, (_, i) => `private/${i}`);
    const calls: Record<string, () => Promise<unknown>> = {
      "put default": () => kv.put("private", "secret"),
      "get default": () => kv.get("private"),
      "touch default": () => kv.touch("private", "1h"),
      "increment default": () => kv.increment("private-count"),
      "delete default": () => kv.delete("private"),
      "getMany default": () => kv.getMany(many),
      "putMany default": () => kv.putMany([["private", "secret"]]),
      "deleteMany default": () => kv.deleteMany(["private"]),
      "batch default": () => kv.batch([op.put("private", "secret")]),
      "txn default": () => kv.txn({ then: [op.put("private", "secret")] }),
      "scan default": () => kv.scan(range).toArray(),
      "count default": () => kv.count(range),
      "watch default": async () => (await kv.live(range)).close(),
      "deleteRange default": () => kv.deleteRange(range),
      "history default": () => kv.history("private").toArray(),
      "undo default": () => kv.undo(range, { action: "private" }),
      "GET admin/tokens": () => kv.admin.getToken("private"),
      "get no such/space": () => kv.keyspace("no such/space").get("private"),
    };
    for (const [name, call] of Object.entries(calls)) {
      exporter.reset();
      await cluster.settled(Promise.allSettled([call()]));
      expect(outline()).toBe(name);
      expect(exported()).not.toMatch(/private|secret/);
    }
  });

  it("gives a batch its size, unless it has one operation", async () => {
    const kv = client();
    const calls: (() => Promise<unknown>)[] = [
      () => kv.batch([op.get("a"), op.put("b", 1)]),
      () => kv.getMany(Array(1_001).fill("a")),
      () => kv.putMany(new Map(keys.map((key) => [key, 1]))),
      () => kv.deleteMany(keys.values()),
      () => kv.collection("sized").getMany(keys),
      () => kv.batch([op.get("a")]),
      () => kv.count({}),
      () =>
        kv
          .collection("paired", { indexes: { pair: { by: () => ["a", "b"], unique: true } } })
          .index("pair")
          .get(["a", "b"]),
    ];
    for (const call of calls) await cluster.settled(call());
    const sizes = spans().map(({ attributes }) => attributes["db.operation.batch.size"]);
    expect(sizes).toEqual([2, 1_001, 8, 8, 8, undefined, undefined, undefined]);
  });

  it("describes a server's error by its code, and leaves out its message", async () => {
    const kv = client();
    await cluster.settled(kv.put("private", "secret"));
    const error = await cluster.settled(kv.increment("private").catch((thrown) => thrown));
    expect(error.message).toContain("private");
    expect(named("increment default")).toMatchObject([
      {
        status: { code: SpanStatusCode.ERROR },
        attributes: {
          "error.type": "not_a_number",
          "db.response.status_code": `${error.status}`,
          "kvorum.outcome": "not_applied",
          "kvorum.request_id": error.requestId,
        },
      },
    ]);
    expect(exported()).not.toMatch(/private|secret/);
  });

  it("puts each call's own span into the slow log, alone and in a shared request", async () => {
    for (const disk of cluster.disks.values()) disk.faults.syncDelayMs = () => 250;
    onTestFinished(() => {
      for (const disk of cluster.disks.values()) disk.faults.syncDelayMs = () => 0;
    });
    // The log takes ten lines a second.
    cluster.clock.advance(1_000);
    slowLines.length = 0;
    const kv = client();
    // The fast path caches a connection's headers, so the second call must not get the first one's.
    await putAll(kv, ["private-a"]);
    await putAll(kv, ["private-a"]);
    await putAll(kv);
    const expected = named("put default").map((span) => `00-${span.spanContext().traceId}-${idOf(span)}-01`);
    expect(expected).toHaveLength(10);
    expect(slowLines.map(({ traceparent }) => traceparent).sort()).toEqual(expected.sort());
  });
});

describe("in a test cluster", () => {
  let cluster: TestCluster;
  const client = (options?: OpenTelemetryOptions) => cluster.client({ tracer: openTelemetry(options) });

  beforeAll(async () => {
    cluster = await startTestCluster();
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  it("a transaction is one span over all its runs, with its requests and the callback's spans inside", async () => {
    const rival = cluster.client();
    let runs = 0;
    await client().transaction(async (tx) => {
      await tx.get("private");
      await inSpan(
        "app",
        async () => runs++ === 0 && outsideTransaction(() => rival.put("private", "rival")),
      );
      tx.put("private", "secret");
    });
    expect(outline()).toMatch(/^transaction default\(get default, app, txn default, .*app, txn default\)$/);
    expect(named("transaction default")).toMatchObject([
      { kind: SpanKind.INTERNAL, attributes: { "kvorum.attempt": 2 } },
    ]);
    expect(exported()).not.toMatch(/private|secret/);
  });

  it("an update is one span around its read and its write", async () => {
    await client().update("updated", () => 1);
    expect(outline()).toBe("update default(get default, put default)");
  });

  it("each method of a collection is one span, without the values of its indexes", async () => {
    const indexes = { email: { by: (user: { email: string }) => user.email, unique: true } } as const;
    const users = client().collection<{ email: string }>("users", { indexes });
    await users.put("private", { email: "secret" });
    await users.put("private2", { email: "secret" }).catch(String);
    await users.index("email").get("secret2");
    await users.checkIndexes();
    expect(outline()).toBe("put users, put users, get users, checkIndexes users");
    expect(spans()[1]?.attributes).toMatchObject({
      "db.collection.name": "users",
      "error.type": "duplicate",
    });
    expect(exported()).not.toMatch(/private|secret/);
  });

  const unreadable = new Proxy(
    {},
    { get: (_, field) => (field === "then" ? undefined : JSON.parse("secret")) },
  );

  it.each([
    ["TypeError", new TypeError("secret", { cause: "secret" })],
    ["_OTHER", Object.assign(new Error(), { name: "secret" })],
    ["_OTHER", "secret"],
    ["_OTHER", undefined],
  ])("a callback's error has the type %s, and nothing more", async (type, error) => {
    await expect(client().transaction(() => Promise.reject(error))).rejects.toBe(error);
    expect(spans()).toMatchObject([
      { status: { code: SpanStatusCode.ERROR }, attributes: { "error.type": type }, events: [] },
    ]);
    expect(exported()).not.toContain("secret");
  });

  it("an error that cannot be read reaches the caller unchanged", async () => {
    const failing = client({ errorMessages: true }).transaction(() => Promise.reject(unreadable));
    expect(await failing.catch((error) => error === unreadable)).toBe(true);
    expect(spans()).toMatchObject([{ status: { code: SpanStatusCode.ERROR } }]);
  });

  it("exports keys and messages only by their own options", async () => {
    const fail = async (tx: Tx): Promise<never> => {
      await tx.get("private");
      throw new Error("secret");
    };
    await client({ keys: true }).transaction(fail).catch(String);
    expect(named("get default")[0]?.attributes["db.query.text"]).toBe("GET /v1/kv/private");
    expect(exported()).not.toContain("secret");
    exporter.reset();
    await client({ errorMessages: true }).transaction(fail).catch(String);
    expect(named("transaction default")).toMatchObject([
      { status: { message: "Error: secret" }, events: [{ attributes: { "exception.message": "secret" } }] },
    ]);
    expect(exported()).not.toContain("private");
  });

  it("renewals, the wait for a lock and the reconnects of a watch add no spans", async () => {
    const kv = client();
    await cluster.client().put("lock", "", { ttl: "3s" });
    const [lock, lease, snapshot, live] = await inSpan(
      "app",
      async () =>
        [
          await kv.lock("lock", { ttl: "20s" }),
          await kv.lease({ ttl: "20s" }),
          await kv.snapshot({ ttl: "20s" }),
          await kv.live({ key: "live" }),
        ] as const,
    );
    await cluster.advance("8s");
    for (const node of cluster.nodes) {
      node.kill();
      await node.start();
    }
    await cluster.client().put("live", 1);
    while (!live.has("live")) await cluster.advance("1s");
    expect(outline()).toBe("app(lock default, lease, snapshot, watch default)");
    live.close();
    exporter.reset();
    await lock.release();
    await lease[Symbol.asyncDispose]();
    await snapshot.close();
    expect(outline()).toBe("delete default, lease.revoke, snapshot.close");
  });

  it("traces the calls that a listener makes when a lock is lost", async () => {
    const kv = client();
    const { lost } = await kv.lock("lost", { ttl: "3s" });
    const reacted = new Promise((resolve) => lost.addEventListener("abort", () => resolve(kv.get("lost"))));
    await cluster.client().delete("lost");
    await cluster.advance("2s");
    await reacted;
    expect(outline()).toBe("lock default(get default)");
  });

  /** Runs a worker, inside a span of the application, until the handler has returned `jobs` times. */
  async function work(
    queue: Queue<Value>,
    jobs: number,
    handler: (job: Job<Value>) => unknown,
  ): Promise<void> {
    const control = new AbortController();
    const options = { signal: control.signal, concurrency: 4, backoff: 1, onError() {} };
    let returned = 0;
    const counting = async (job: Job<Value>): Promise<void> => {
      await handler(job);
      if (++returned === jobs) control.abort();
    };
    await inSpan("worker", () => queue.work(counting, options));
  }

  it("each job continues its producer's trace, and the worker's own requests have no spans", async () => {
    const producer = client();
    await inSpan("app", () => producer.queue("mails").add("secret"));
    await inSpan("app", () => producer.queue("mails").add("secret", { id: "private" }));
    await producer.transaction((tx) => tx.queue("mails").add("secret"));
    const kv = client();
    await work(kv.queue("mails"), 3, () => kv.get("private"));
    const job = "process mails(get default)";
    expect(outline()).toBe(
      `app(send mails(${job})), app(send mails(${job})), transaction default(create mails(${job}), txn default), worker`,
    );
    const [sent] = named("send mails");
    const [processed] = childrenOf(sent);
    expect(sent?.kind).toBe(SpanKind.PRODUCER);
    expect(processed).toMatchObject({
      kind: SpanKind.CONSUMER,
      links: [{ context: { spanId: idOf(sent) } }],
    });
    expect(processed?.spanContext().traceId).toBe(sent?.spanContext().traceId);
    expect(processed?.attributes).toEqual({
      "messaging.system": "kvorum",
      "messaging.operation.name": "process",
      "messaging.operation.type": "process",
      "messaging.destination.name": "mails",
      "kvorum.keyspace": "default",
      "kvorum.attempt": 1,
    });
    expect(exported()).not.toMatch(/private|secret/);
  });

  it("every attempt of a job has a span in that trace, and only a failed one is an error", async () => {
    const queue = client().queue("retried");
    await queue.add("secret", { attempts: 2 });
    const steps: ((job: Job<Value>) => unknown)[] = [
      () => Promise.reject(new RangeError("secret")),
      (job) => job.postpone(1),
      (job) => job.complete(),
    ];
    await work(queue, 2, (job) => steps.shift()?.(job));
    const attempts = childrenOf(named("send retried")[0]);
    expect(
      attempts.map(({ attributes }) => [attributes["kvorum.attempt"], attributes["error.type"]]),
    ).toEqual([
      [1, "RangeError"],
      [2, undefined],
      [2, undefined],
    ]);
    expect(outline(attempts[2])).toBe("transaction default(get default, txn default)");
    expect(exported()).not.toContain("secret");
  });

  it("a job can start a trace that links to its producer, and show its id", async () => {
    const queue = client({ separateJobTraces: true, keys: true }).queue("linked");
    await queue.add(1, { id: "own" });
    await work(queue, 1, () => {});
    expect(outline()).toBe("send linked, process linked, worker");
    const attributes = { "messaging.message.id": "own" };
    const links = [{ context: { spanId: idOf(named("send linked")[0]) } }];
    expect(spans()).toMatchObject([{ attributes }, { attributes, links }, {}]);
  });

  it("the other methods of a queue are one span each, and a scheduled job starts a trace", async () => {
    const queue = client().queue("digests");
    await queue.get("private");
    await queue.cancel("private");
    await queue.counts();
    await queue.schedule("private", "secret", { every: "1s" });
    await Promise.all([work(queue, 1, () => {}), cluster.advance("2s")]);
    expect(outline()).toBe(
      "get digests, cancel digests, counts digests, schedule digests, process digests, worker",
    );
    expect(exported()).not.toMatch(/private|secret/);
  });

  it("a job without a valid context starts a trace", async () => {
    const invalid = [undefined, "secret", `00-${"0".repeat(32)}-${"1".repeat(16)}-01`];
    for (const traceparent of invalid) {
      const tracer: Tracer = { span: (_, run) => run({ traceparent, note() {} }), untraced: (run) => run() };
      await cluster.client({ tracer }).queue("foreign").add(1);
    }
    await work(client().queue("foreign"), 3, () => {});
    expect(outline()).toBe("process foreign, process foreign, process foreign, worker");
    expect(spans().flatMap(({ links }) => links)).toEqual([]);
  });

  it("uses a provider that it is given, and passes on the context of a span that is not sampled", async () => {
    const tracer = openTelemetry({
      tracerProvider: new TracerProvider({ sampler: new AlwaysOffSampler() }),
    });
    const sent: (string | null)[] = [];
    const fetch: KvorumOptions["fetch"] = (_, { headers }) => {
      sent.push(new Headers(headers).get("traceparent"));
      return Promise.resolve(new Response("1"));
    };
    await new Kvorum({ tracer, fetch }).get("a");
    expect(sent).toEqual([expect.stringMatching(/^00-\w{32}-\w{16}-00$/)]);
    expect(spans()).toEqual([]);
  });

  it.each([
    [{ keys: "false" }, "options.keys must be a boolean"],
    [{ key: true }, "options.key is unknown"],
    [{ tracerProvider: {} }, "options.tracerProvider must be a TracerProvider"],
    [provider, "is unknown; expected one of tracerProvider"],
  ])("rejects wrong options (R66): %#", (options, message) => {
    expect(() => openTelemetry(options as OpenTelemetryOptions)).toThrow(message);
  });

  it("works before a provider is registered, and warns if it has no context manager", async () => {
    trace.disable();
    context.disable();
    onTestFinished(() => {
      trace.disable();
      register();
    });
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    const kv = client();
    await kv.put("a", 1);
    expect([spans(), warn.mock.calls]).toEqual([[], []]);
    trace.setGlobalTracerProvider(provider);
    await kv.put("a", 1);
    await kv.get("a");
    expect(outline()).toBe("put default, get default");
    expect(warn.mock.calls).toEqual([[expect.stringContaining("no context manager"), "KvorumWarning"]]);
  });
});
