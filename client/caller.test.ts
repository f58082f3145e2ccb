import { describe, expect, it } from "vitest";
import { KvorumError } from "./errors.ts";
import { type Behaviour, ClientBench, problem } from "./fixture.ts";

const unavailable = problem(503, "unavailable", { outcome: "not_applied" });

async function failureOf(bench: ClientBench, work: Promise<unknown>): Promise<KvorumError> {
  const error = await bench.settle(work);
  if (!KvorumError.is(error)) throw new Error(`no KvorumError: ${String(error)}`);
  return error;
}

describe("a call", () => {
  it("goes to the next address where one is gone, under the same id, and stays there", async () => {
    const bench = new ClientBench();
    bench.answer = ({ server }) => (server === "n1" ? { fails: "ECONNRESET" } : { body: { revision: 7 } });
    expect(await bench.settle(bench.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
    await bench.settle(bench.kv.put("b", "x"));
    expect(bench.trail).toEqual(["n1 PUT /v1/kv/a", "n2 PUT /v1/kv/a", "n2 PUT /v1/kv/b"]);
    const [first, again, other] = bench.asked.map(({ headers }) => headers.get("idempotency-key"));
    expect(again).toBe(first);
    expect(other).not.toBe(first);
  });

  it("leaves time for the others where one is silent, and tells servers to answer before it leaves", async () => {
    const bench = new ClientBench({ timeout: "9s" });
    bench.answer = ({ server }) => (server === "n3" ? { body: { revision: 7 } } : "silence");
    await bench.settle(bench.kv.put("a", "x"));
    expect(bench.asked.map(({ server, atMs, timeoutMs }) => [server, atMs, timeoutMs])).toEqual([
      ["n1", 0, 2_700],
      ["n2", 3_000, 2_700],
      ["n3", 6_000, 2_700],
    ]);
  });

  it("ends by its timeout, and names every attempt", async () => {
    const bench = new ClientBench({ timeout: 600 });
    bench.answer = ({ server }) => (server === "n1" ? { fails: "ECONNREFUSED" } : "silence");
    const error = await failureOf(bench, bench.kv.put("a", "x"));
    expect(bench.nowMs).toBe(600);
    expect(error).toMatchObject({ code: "timeout", status: 504, outcome: "unknown", retryable: true });
    expect(error.attempts).toEqual([
      { url: "http://n1", code: "ECONNREFUSED", ms: 0 },
      { url: "http://n2", code: "timeout", ms: 300 },
      { url: "http://n3", code: "timeout", ms: 300 },
    ]);
    expect(error.message).toBe(
      "PUT /v1/kv/a: no answer in time (http://n1 ECONNREFUSED, http://n2 timeout, http://n3 timeout)",
    );
  });

  it("ends by its timeout also where fetch does not listen to its signal", async () => {
    const bench = new ClientBench({
      timeout: 500,
      urls: "http://n1",
      fetch: () => new Promise<never>(() => {}),
    });
    expect((await failureOf(bench, bench.kv.get("a"))).code).toBe("timeout");
    expect(bench.nowMs).toBe(500);
  });

  it("asks all again, with growing pauses, while a cluster is away", async () => {
    const bench = new ClientBench({ timeout: "5s" });
    bench.answer = () => (bench.nowMs < 1_000 ? { fails: "ECONNREFUSED" } : { body: { revision: 7 } });
    expect(await bench.settle(bench.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
    expect(bench.asked.length).toBeLessThan(30);
  });

  it("surely did nothing where no connection was made", async () => {
    const bench = new ClientBench({ timeout: 100 });
    bench.answer = () => ({ fails: "ECONNREFUSED" });
    const error = await failureOf(bench, bench.kv.put("a", "x"));
    expect(error).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect(error.message).toContain("is a node running there?");
  });

  it("obeys retry_after_ms, but asks others meanwhile", async () => {
    const bench = new ClientBench({ urls: "http://n1,http://n2" });
    const busy = problem(429, "too_busy", { retry_after_ms: 700, outcome: "not_applied" });
    const answers: Behaviour[] = [busy, unavailable, { body: { revision: 7 } }];
    bench.answer = () => answers.shift() ?? "silence";
    await bench.settle(bench.kv.put("a", "x"));
    expect(bench.asked.map(({ server, atMs }) => [server, atMs])).toEqual([
      ["n1", 0],
      ["n2", 0],
      ["n1", 700],
    ]);
  });

  it("does not wait for what would come after its timeout", async () => {
    const bench = new ClientBench({ urls: "http://n1", timeout: 500 });
    bench.answer = () => problem(429, "too_busy", { retry_after_ms: 700, outcome: "not_applied" });
    expect(await failureOf(bench, bench.kv.put("a", "x"))).toMatchObject({ code: "too_busy", status: 429 });
    expect(bench.nowMs).toBe(0);
  });

  it("is not repeated where the request itself is refused", async () => {
    const bench = new ClientBench();
    bench.answer = () => problem(409, "not_a_number", { outcome: "not_applied", request_id: "r-1" });
    const error = await failureOf(bench, bench.kv.increment("a"));
    expect(error).toMatchObject({ code: "not_a_number", outcome: "not_applied", requestId: "r-1" });
    expect(bench.asked).toHaveLength(1);
  });

  it.each([
    { name: "a refusal of the repeat tells nothing of the first one", last: unavailable, outcome: "unknown" },
    {
      name: "an answer under the id tells of both",
      last: problem(409, "out_of_range", { outcome: "not_applied" }),
      outcome: "not_applied",
    },
  ])("after a lost answer, $name (R24)", async ({ last, outcome }) => {
    const bench = new ClientBench({ timeout: 300 });
    bench.answer = ({ server }) => (server === "n1" ? { fails: "ECONNRESET" } : last);
    expect(await failureOf(bench, bench.kv.increment("a"))).toMatchObject({ outcome });
  });

  it("is one attempt where retry is false", async () => {
    const bench = new ClientBench({ retry: false });
    bench.answer = () => unavailable;
    expect((await failureOf(bench, bench.kv.put("a", "x"))).attempts).toHaveLength(1);
  });

  it("ends with its signal, for the signal's reason", async () => {
    const bench = new ClientBench();
    bench.answer = () => "silence";
    const control = new AbortController();
    bench.after(100, () => control.abort(new Error("enough")));
    expect(await bench.settle(bench.kv.get("a", { signal: control.signal }))).toEqual(new Error("enough"));
    expect(bench.nowMs).toBe(100);
    expect(await bench.settle(bench.kv.get("a", { signal: control.signal }))).toEqual(new Error("enough"));
    expect(bench.asked).toHaveLength(1);
  });
});

describe("ids of writes", () => {
  function timeOf(id: string | null): number {
    expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}$/);
    return Number.parseInt(String(id).replace("-", "").slice(0, 12), 16);
  }

  it("have the servers' time, as soon as an answer tells it", async () => {
    const bench = new ClientBench();
    bench.serverOffMs = 3_600_000;
    await bench.settle(bench.kv.put("a", "x"));
    await bench.settle(bench.kv.put("a", "x"));
    const [first, second] = bench.asked.map(({ headers }) => timeOf(headers.get("idempotency-key")));
    expect(first).toBe(Date.UTC(2026, 0, 1));
    expect(second).toBe(Date.UTC(2026, 0, 1, 1));
  });

  it.each(["bad_parameter", "idempotency_expired"])(
    "are made anew where the clock was off: %s",
    async (code) => {
      const bench = new ClientBench();
      bench.serverOffMs = -3_600_000;
      bench.answer = () =>
        bench.asked.length === 1 ? problem(400, code, { outcome: "unknown" }) : { body: { revision: 7 } };
      expect(await bench.settle(bench.kv.put("a", "x"))).toEqual({ ok: true, revision: 7 });
      const time = timeOf(bench.asked[1]?.headers.get("idempotency-key") ?? null);
      expect(Math.abs(time - Date.UTC(2025, 11, 31, 23))).toBeLessThanOrEqual(1_000);
    },
  );

  it.each([
    { fails: "ECONNREFUSED", ids: 2 },
    { fails: "ECONNRESET", ids: 1 },
  ])("are replaced after a failover only if no attempt can have applied: $fails", async ({ fails, ids }) => {
    const bench = new ClientBench();
    bench.serverOffMs = -3_600_000;
    const answers: Behaviour[] = [{ fails }, problem(400, "bad_parameter"), { body: { revision: 7 } }];
    bench.answer = () => answers.shift() ?? "silence";
    await bench.settle(bench.kv.put("a", "x"));
    expect(new Set(bench.asked.map(({ headers }) => headers.get("idempotency-key"))).size).toBe(ids);
  });

  it("of the caller's own are used as they are", async () => {
    const bench = new ClientBench();
    await bench.settle(bench.kv.increment("a", 1, { idempotencyKey: "visit-17" }));
    expect(bench.asked[0]?.headers.get("idempotency-key")).toBe("visit-17");
  });
});

it("a token is asked for before each request", async () => {
  let count = 0;
  const bench = new ClientBench({ token: () => Promise.resolve(`t${++count}`) });
  bench.answer = ({ server }) => (server === "n1" ? unavailable : { body: { revision: 7 } });
  await bench.settle(bench.kv.put("a", "x"));
  expect(bench.asked.map(({ headers }) => headers.get("authorization"))).toEqual(["Bearer t1", "Bearer t2"]);
});
