import { describe, expect, it } from "vitest";
import { type Behaviour, ClientFixture, problem } from "../testing/fixture.ts";

const written = { body: { revision: 7 } };

function lone(...answers: Behaviour[]): ClientFixture {
  const f = new ClientFixture({ urls: "http://lb", timeout: "9s" });
  f.answer = () => answers[Math.min(f.received.length, answers.length) - 1] ?? "silence";
  return f;
}

const wait = (f: ClientFixture, ms: number): Promise<unknown> =>
  f.settle(new Promise<void>((resolve) => f.after(ms, resolve)));

describe("with one address", () => {
  it("a call without a response is sent again after each third of its timeout, with the same idempotency key", async () => {
    const f = lone("silence", "silence", written);
    expect(await f.settle(f.kv.put("a", 1))).toEqual({ ok: true, revision: 7 });
    expect(f.received.map(({ atMs }) => atMs)).toEqual([0, 3_000, 6_000]);
    expect(new Set(f.received.map(({ headers }) => headers.get("idempotency-key"))).size).toBe(1);
  });

  it("a slow call may use its whole timeout", async () => {
    const f = lone({ ...written, afterMs: 8_400 });
    expect(await f.settle(f.kv.put("a", 1))).toEqual({ ok: true, revision: 7 });
    expect([f.nowMs, f.received[0]?.timeoutMs]).toEqual([8_400, 8_500]);
  });

  it("a slow call is not failed by the rejection of its second attempt", async () => {
    const f = lone({ ...written, afterMs: 8_000 }, problem(429, "too_busy"), { fails: "ECONNREFUSED" });
    expect(await f.settle(f.kv.put("a", 1))).toEqual({ ok: true, revision: 7 });
  });

  it("R24: a rejected attempt does not settle one that has no response", async () => {
    const f = lone("silence", problem(403, "forbidden", { outcome: "not_applied" }));
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ code: "forbidden", outcome: "unknown" });
    expect([f.nowMs, f.received.length]).toEqual([6_000, 2]);
  });

  it("R24: a write is not_applied if every attempt says so", async () => {
    const f = lone();
    const rejection = problem(503, "unavailable", { outcome: "not_applied" });
    f.answer = ({ timeoutMs }) => ({ ...rejection, afterMs: timeoutMs });
    expect(await f.settle(f.kv.put("a", 1))).toMatchObject({ code: "unavailable", outcome: "not_applied" });
  });

  it("an abort ends all attempts", async () => {
    const f = lone("silence");
    const control = new AbortController();
    f.after(4_000, () => control.abort("stop"));
    expect(await f.settle(f.kv.get("a", { signal: control.signal }))).toBe("stop");
    await wait(f, 10_000);
    expect(f.received).toHaveLength(2);
  });

  it("a healthy server never runs two attempts of a range delete at once", async () => {
    const f = lone();
    let leftMs = 8_000;
    f.answer = ({ timeoutMs }) => {
      const afterMs = Math.min(timeoutMs, leftMs);
      leftMs -= afterMs;
      return { afterMs, body: { deleted: afterMs, cursor: leftMs > 0 ? "c" : null } };
    };
    expect(await f.settle(f.kv.deleteRange({ prefix: "a/" }))).toEqual({ deleted: 8_000 });
    expect(f.nowMs).toBe(8_000);
  });

  it("a range delete gets more time after the server has run out of it", async () => {
    const f = lone();
    f.answer = ({ timeoutMs }) =>
      timeoutMs < 5_000
        ? { ...problem(504, "timeout", { outcome: "not_applied" }), afterMs: timeoutMs }
        : { afterMs: 5_000, body: { deleted: 1, cursor: null } };
    expect(await f.settle(f.kv.deleteRange({ prefix: "a/" }))).toEqual({ deleted: 1 });
  });

  it("a slow server opens one snapshot for a call, not one for each attempt", async () => {
    const f = lone();
    let opened = 0;
    f.answer = ({ timeoutMs }) =>
      timeoutMs < 4_000
        ? { ...problem(503, "unavailable"), afterMs: timeoutMs }
        : { afterMs: 4_000, body: { id: `s${++opened}` } };
    expect(await f.settle(f.kv.snapshot())).toMatchObject({ id: "s1" });
    expect(opened).toBe(1);
  });

  it("a lease survives five attempts without a response in one renewal", async () => {
    const f = lone({ body: { id: "l" } }, ...Array<Behaviour>(5).fill("silence"), { body: {} });
    const lease = await f.kv.lease({ ttl: "9s" });
    await wait(f, 30_000);
    expect(lease.lost.aborted).toBe(false);
  });

  it("retry: false makes one attempt", async () => {
    const f = new ClientFixture({ urls: "http://lb", retry: false });
    f.answer = () => "silence";
    expect(await f.settle(f.kv.get("a"))).toMatchObject({ code: "timeout" });
    expect(f.received).toHaveLength(1);
  });
});
