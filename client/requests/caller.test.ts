import { describe, expect, it } from "vitest";
import { KvorumError } from "../base/errors.ts";
import { type Behaviour, ClientFixture, problem } from "../testing/fixture.ts";

const unavailable = problem(503, "unavailable", { outcome: "not_applied" });

async function failureOf(fixture: ClientFixture, work: Promise<unknown>): Promise<KvorumError> {
  const error = await fixture.settle(work);
  if (!KvorumError.is(error)) throw new Error(`no KvorumError: ${String(error)}`);
  return error;
}

describe("a call", () => {
  it("fails over to the next address with the same idempotency key, and stays there", async () => {
    const fixture = new ClientFixture();
    fixture.answer = ({ server }) => (server === "n1" ? { fails: "ECONNRESET" } : { body: { revision: 7 } });
    expect(await fixture.settle(fixture.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
    await fixture.settle(fixture.kv.put("b", "x"));
    expect(fixture.trail).toEqual(["n1 PUT /v1/kv/a", "n2 PUT /v1/kv/a", "n2 PUT /v1/kv/b"]);
    const [first, again, other] = fixture.received.map(({ headers }) => headers.get("idempotency-key"));
    expect(again).toBe(first);
    expect(other).not.toBe(first);
  });

  it("requests routes elsewhere if its first address is gone, although all calls go to a leader", async () => {
    const fixture = new ClientFixture({ leaderRouting: true });
    let leader = "n2";
    const gone = new Set<string>();
    fixture.answer = ({ server, what }) => {
      if (gone.has(server)) return { fails: "ECONNREFUSED" };
      const headers = { "kvorum-served-by": what.startsWith("PUT") ? leader : server };
      return { headers, body: { partition: "range", shards: [{ start: "", leader }] } };
    };
    const put = () => fixture.settle(fixture.kv.put("a", "x"));
    while (fixture.trail.at(-1) !== "n2 PUT /v1/kv/a") await put();
    gone.add("n1");
    leader = "n3";
    for (let calls = 0; calls < 4; calls++) {
      await put();
      fixture.nowMs += 2_000;
    }
    const forRoutes = fixture.trail.filter((request) => request.endsWith("/routes"));
    expect(forRoutes).toEqual(["n1", "n1", "n2"].map((server) => `${server} GET /v1/routes`));
  });

  it("starts a range delete at the leader of its first key", async () => {
    const fixture = new ClientFixture({ leaderRouting: true });
    const routes = { partition: "range", shards: [{ start: "", leader: "n2" }] };
    fixture.answer = ({ server, what }) => ({
      headers: { "kvorum-served-by": what.startsWith("PUT") ? "n2" : server },
      body: { ...routes, deleted: 0, cursor: null },
    });
    while (fixture.trail.at(-1) !== "n2 PUT /v1/kv/a") await fixture.settle(fixture.kv.put("a", "x"));
    await fixture.settle(fixture.kv.deleteRange({ prefix: "a" }));
    expect(fixture.trail.at(-1)).toMatch(/^n2 DELETE/);
  });

  it("R85: waits for a rate before it tries any address", async () => {
    const fixture = new ClientFixture();
    const limited = problem(429, "rate_limited", {
      retryable: true,
      retry_after_ms: 700,
      outcome: "not_applied",
    });
    fixture.answer = ({ atMs }) => (atMs < 1_400 ? limited : { body: { revision: 7 } });
    expect(await fixture.settle(fixture.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
    expect(fixture.received.map(({ atMs }) => atMs)).toEqual([0, 700, 1_400]);
  });

  it("leaves time for other addresses if one hangs, and gives the server a shorter timeout", async () => {
    const fixture = new ClientFixture({ timeout: "9s" });
    fixture.answer = ({ server }) => (server === "n3" ? { body: { revision: 7 } } : "silence");
    await fixture.settle(fixture.kv.put("a", "x"));
    expect(fixture.received.map(({ server, atMs, timeoutMs }) => [server, atMs, timeoutMs])).toEqual([
      ["n1", 0, 2_700],
      ["n2", 3_000, 2_700],
      ["n3", 6_000, 2_700],
    ]);
  });

  it("ends by its timeout, and names every attempt", async () => {
    const fixture = new ClientFixture({ timeout: 600 });
    fixture.answer = ({ server }) => (server === "n1" ? { fails: "ECONNREFUSED" } : "silence");
    const error = await failureOf(fixture, fixture.kv.put("a", "x"));
    expect(fixture.nowMs).toBe(600);
    expect(error).toMatchObject({ code: "timeout", status: 504, outcome: "unknown", retryable: true });
    expect(error.attempts).toEqual([
      { url: "http://n1", code: "ECONNREFUSED", ms: 0 },
      { url: "http://n2", code: "timeout", ms: 300 },
      { url: "http://n3", code: "timeout", ms: 300 },
    ]);
    expect(error.message).toBe(
      "PUT /v1/kv/a: the request timed out (http://n1 ECONNREFUSED, http://n2 timeout, http://n3 timeout)",
    );
  });

  it("ends by its timeout even if fetch ignores its signal", async () => {
    const fixture = new ClientFixture({
      timeout: 500,
      urls: "http://n1",
      fetch: () => new Promise<never>(() => {}),
    });
    expect((await failureOf(fixture, fixture.kv.get("a"))).code).toBe("timeout");
    expect(fixture.nowMs).toBe(500);
  });

  it("retries all addresses with backoff while the cluster is down", async () => {
    const fixture = new ClientFixture({ timeout: "5s" });
    fixture.answer = () => (fixture.nowMs < 1_000 ? { fails: "ECONNREFUSED" } : { body: { revision: 7 } });
    expect(await fixture.settle(fixture.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
    expect(fixture.received.length).toBeLessThan(30);
  });

  it("is not_applied if no connection was made", async () => {
    const fixture = new ClientFixture({ timeout: 100 });
    fixture.answer = () => ({ fails: "ECONNREFUSED" });
    const error = await failureOf(fixture, fixture.kv.put("a", "x"));
    expect(error).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect(error.message).toContain("is a node running there?");
  });

  it("obeys retry_after_ms, but tries other addresses meanwhile", async () => {
    const fixture = new ClientFixture({ urls: "http://n1,http://n2" });
    const busy = problem(429, "too_busy", { retry_after_ms: 700, outcome: "not_applied" });
    const answers: Behaviour[] = [busy, unavailable, { body: { revision: 7 } }];
    fixture.answer = () => answers.shift() ?? "silence";
    await fixture.settle(fixture.kv.put("a", "x"));
    expect(fixture.received.map(({ server, atMs }) => [server, atMs])).toEqual([
      ["n1", 0],
      ["n2", 0],
      ["n1", 700],
    ]);
  });

  it("does not wait for a retry that would start after its timeout", async () => {
    const fixture = new ClientFixture({ urls: "http://n1", timeout: 500 });
    fixture.answer = () => problem(429, "too_busy", { retry_after_ms: 700, outcome: "not_applied" });
    expect(await failureOf(fixture, fixture.kv.put("a", "x"))).toMatchObject({
      code: "too_busy",
      status: 429,
    });
    expect(fixture.nowMs).toBe(0);
  });

  it("names the mechanism that rejected the last attempt", async () => {
    const fixture = new ClientFixture({ urls: "http://n1", retry: false });
    fixture.answer = () => problem(429, "too_busy", { rejected_by: "sharing" });
    expect(await failureOf(fixture, fixture.kv.get("a"))).toMatchObject({ rejectedBy: "sharing" });
  });

  it("R90: ends with too_busy instead of a last attempt that has too little time", async () => {
    const fixture = new ClientFixture({ urls: "http://n1", timeout: 2_200 });
    const busy = problem(429, "too_busy", { retry_after_ms: 700, outcome: "not_applied" });
    fixture.answer = ({ atMs }) => (atMs < 2_100 ? busy : "silence");
    expect((await failureOf(fixture, fixture.kv.get("a"))).code).toBe("too_busy");
    expect(fixture.received.map(({ atMs }) => atMs)).toEqual([0, 700, 1_400]);
  });

  it("is not retried if the request itself is rejected", async () => {
    const fixture = new ClientFixture();
    fixture.answer = () => problem(409, "not_a_number", { outcome: "not_applied", request_id: "r-1" });
    const error = await failureOf(fixture, fixture.kv.increment("a"));
    expect(error).toMatchObject({ code: "not_a_number", outcome: "not_applied", requestId: "r-1" });
    expect(fixture.received).toHaveLength(1);
  });

  it.each([
    { name: "a rejected retry leaves the outcome unknown", last: unavailable, outcome: "unknown" },
    {
      name: "a recorded result settles both attempts",
      last: problem(409, "out_of_range", { outcome: "not_applied" }),
      outcome: "not_applied",
    },
  ])("after a lost response, $name (R24)", async ({ last, outcome }) => {
    const fixture = new ClientFixture({ timeout: 300 });
    fixture.answer = ({ server }) => (server === "n1" ? { fails: "ECONNRESET" } : last);
    expect(await failureOf(fixture, fixture.kv.increment("a"))).toMatchObject({ outcome });
  });

  it("makes one attempt if retry is false", async () => {
    const fixture = new ClientFixture({ retry: false });
    fixture.answer = () => unavailable;
    expect((await failureOf(fixture, fixture.kv.put("a", "x"))).attempts).toHaveLength(1);
  });

  it("is aborted by its signal, with the signal's reason", async () => {
    const fixture = new ClientFixture();
    fixture.answer = () => "silence";
    const control = new AbortController();
    fixture.after(100, () => control.abort(new Error("enough")));
    expect(await fixture.settle(fixture.kv.get("a", { signal: control.signal }))).toEqual(
      new Error("enough"),
    );
    expect(fixture.nowMs).toBe(100);
    expect(await fixture.settle(fixture.kv.get("a", { signal: control.signal }))).toEqual(
      new Error("enough"),
    );
    expect(fixture.received).toHaveLength(1);
  });
});

describe("idempotency keys", () => {
  function timeOf(id: string | null): number {
    expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}$/);
    return Number.parseInt(String(id).replace("-", "").slice(0, 12), 16);
  }

  it("use the servers' time once a response has revealed it", async () => {
    const fixture = new ClientFixture();
    fixture.serverOffMs = 3_600_000;
    await fixture.settle(fixture.kv.put("a", "x"));
    await fixture.settle(fixture.kv.put("a", "x"));
    const [first, second] = fixture.received.map(({ headers }) => timeOf(headers.get("idempotency-key")));
    expect(first).toBe(Date.UTC(2026, 0, 1));
    expect(second).toBe(Date.UTC(2026, 0, 1, 1));
  });

  it.each(["bad_parameter", "idempotency_expired"])(
    "are regenerated if the clock was off: %s",
    async (code) => {
      const fixture = new ClientFixture();
      fixture.serverOffMs = -3_600_000;
      fixture.answer = () =>
        fixture.received.length === 1
          ? problem(400, code, { outcome: "unknown" })
          : { body: { revision: 7 } };
      expect(await fixture.settle(fixture.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
      const time = timeOf(fixture.received[1]?.headers.get("idempotency-key") ?? null);
      expect(Math.abs(time - Date.UTC(2025, 11, 31, 23))).toBeLessThanOrEqual(1_000);
    },
  );

  it.each([
    { fails: "ECONNREFUSED", ids: 2 },
    { fails: "ECONNRESET", ids: 1 },
  ])("are replaced after a failover only if no attempt can have applied: $fails", async ({ fails, ids }) => {
    const fixture = new ClientFixture();
    fixture.serverOffMs = -3_600_000;
    const answers: Behaviour[] = [{ fails }, problem(400, "bad_parameter"), { body: { revision: 7 } }];
    fixture.answer = () => answers.shift() ?? "silence";
    await fixture.settle(fixture.kv.put("a", "x"));
    expect(new Set(fixture.received.map(({ headers }) => headers.get("idempotency-key"))).size).toBe(ids);
  });

  it("that were replaced too late for another attempt leave a retryable timeout", async () => {
    const fixture = new ClientFixture();
    fixture.serverOffMs = -3_600_000;
    const busy = problem(503, "unavailable", { outcome: "not_applied", retry_after_ms: 5_000 });
    const rejected = problem(400, "bad_parameter", { outcome: "not_applied" });
    fixture.answer = ({ server }) => (server === "n3" ? rejected : busy);
    const error = await failureOf(fixture, fixture.kv.put("a", "x", { timeout: "2s" }));
    expect(error).toMatchObject({ code: "timeout", retryable: true, outcome: "not_applied" });
    expect(error.attempts.map(({ code }) => code)).toEqual(["unavailable", "unavailable", "bad_parameter"]);
  });

  it("that the caller supplies are used unchanged", async () => {
    const fixture = new ClientFixture();
    await fixture.settle(fixture.kv.increment("a", 1, { idempotencyKey: "visit-17" }));
    expect(fixture.received[0]?.headers.get("idempotency-key")).toBe("visit-17");
  });
});

it("the token function is called before each request", async () => {
  let count = 0;
  const fixture = new ClientFixture({ token: () => Promise.resolve(`t${++count}`) });
  fixture.answer = ({ server }) => (server === "n1" ? unavailable : { body: { revision: 7 } });
  await fixture.settle(fixture.kv.put("a", "x"));
  expect(fixture.received.map(({ headers }) => headers.get("authorization"))).toEqual([
    "Bearer t1",
    "Bearer t2",
  ]);
});

it.each(["cross_shard", "contention"])(
  "R48: %s does not settle an earlier attempt that got no response",
  async (code) => {
    const f = new ClientFixture({ timeout: 300 });
    f.answer = () =>
      f.received.length === 1
        ? "silence"
        : problem(409, code, { outcome: "not_applied", retryable: code === "contention" });
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ code, outcome: "unknown" });
  },
);
