import { describe, expect, it } from "vitest";
import type { Lock } from "../base/types.ts";
import { type Behaviour, ClientFixture, problem, type ReceivedRequest } from "../testing/fixture.ts";

/** One key on a server, with its TTL; `now` is the servers' time. */
class LockServer {
  holder: { readonly revision: number; endMs: number } | undefined;
  isAway = false;
  /** How long after the expiry a watch receives its event. */
  eventLagMs = 0;
  readonly #fixture: ClientFixture;
  #revision = 0;

  constructor(fixture: ClientFixture) {
    this.#fixture = fixture;
    fixture.answer = (received) => (this.isAway ? { fails: "ECONNREFUSED" } : this.#answer(received));
  }

  #answer({ what, headers }: ReceivedRequest): Behaviour {
    const { nowMs } = this.#fixture;
    if (this.holder !== undefined && this.holder.endMs <= nowMs) this.holder = undefined;
    if (what.includes("/watch")) return this.#watchStream();
    if (what.startsWith("GET"))
      return this.holder === undefined
        ? problem(404, "not_found")
        : { body: "", headers: { etag: `"${this.holder.revision}"` } };
    const ttlMs = Number(/ttl=(\d+)/.exec(what)?.[1]);
    if (what.startsWith("PUT")) {
      if (this.holder !== undefined)
        return problem(412, "precondition_failed", { revision: this.holder.revision });
      this.holder = { revision: ++this.#revision, endMs: nowMs + ttlMs };
      return { body: { revision: this.holder.revision } };
    }
    if (headers.get("if-match") !== `"${this.holder?.revision}"`)
      return problem(this.holder === undefined ? 404 : 412, "precondition_failed");
    if (what.startsWith("POST")) this.holder = { revision: this.#revision, endMs: nowMs + ttlMs };
    else this.holder = undefined;
    return { body: { revision: this.#revision } };
  }

  /** Streams the key's current state, and its removal if that happens. */
  #watchStream(): Behaviour {
    const ready = `${JSON.stringify({ type: "progress", token: "t", ready: true })}\n`;
    if (this.holder === undefined) return { pieces: [ready], stays: true };
    const { revision, endMs } = this.holder;
    const put = `${JSON.stringify({ type: "put", token: "t", key: "job", value: "", revision })}\n`;
    const end = `${JSON.stringify({ type: "expire", token: "t", key: "job", revision })}\n`;
    const isGone = new Promise<string>((resolve) => {
      this.#fixture.after(endMs + this.eventLagMs - this.#fixture.nowMs, () => resolve(end));
    });
    return { pieces: [put, ready, isGone], stays: true };
  }
}

async function take(fixture: ClientFixture, options: object = {}): Promise<Lock> {
  const lock = await fixture.settle(fixture.kv.lock("job", { ttl: "9s", ...options }));
  if (lock instanceof Error) throw lock;
  return lock;
}

/** When the lock was lost, on the fixture's clock. */
function loss({ lost }: Lock, fixture: ClientFixture): Promise<number> {
  return new Promise((resolve) => lost.addEventListener("abort", () => resolve(fixture.nowMs)));
}

describe("a lock", () => {
  it("is renewed for as long as it is held, and free at once when it is released", async () => {
    const fixture = new ClientFixture();
    const server = new LockServer(fixture);
    const lock = await take(fixture, { value: "me" });
    expect(fixture.received[0]).toMatchObject({ what: "PUT /v1/kv/job?ttl=9000ms", body: "me" });
    await fixture.settle(new Promise<void>((resolve) => fixture.after(60_000, resolve)));
    expect([lock.lost.aborted, server.holder?.revision]).toEqual([false, lock.fence]);
    await fixture.settle(lock.release());
    expect([lock.lost.aborted, server.holder]).toEqual([true, undefined]);
    expect((await take(fixture)).fence).toBeGreaterThan(lock.fence);
  });

  it("is lost before another process can acquire it, if no server is reachable", async () => {
    const fixture = new ClientFixture();
    const server = new LockServer(fixture);
    const lock = await take(fixture);
    server.isAway = true;
    const lostMs = await fixture.settle(loss(lock, fixture));
    expect(lostMs).toBeLessThanOrEqual((server.holder?.endMs ?? 0) - 1_000);
    expect(lostMs).toBeGreaterThan(7_000);
    expect(lock.lost.reason).toMatchObject({ code: "unavailable" });
  });

  it("is lost as soon as a renewal finds it deleted", async () => {
    const fixture = new ClientFixture();
    const server = new LockServer(fixture);
    const lock = await take(fixture);
    server.holder = { revision: 99, endMs: 1e9 };
    expect(await fixture.settle(loss(lock, fixture))).toBe(3_000);
    expect(lock.lost.reason).toMatchObject({ code: "conflict" });
    await fixture.settle(lock.release());
    expect(server.holder.revision).toBe(99);
  });

  it("counts its TTL from the request, because the response may be late", async () => {
    const fixture = new ClientFixture({ urls: "http://n1" });
    const server = new LockServer(fixture);
    const answer = fixture.answer;
    fixture.answer = (received) => ({ ...(answer(received) as object), afterMs: 4_000 });
    const lock = await take(fixture, { ttl: "6s" });
    server.isAway = true;
    expect(await fixture.settle(loss(lock, fixture))).toBeLessThanOrEqual(5_000);
  });
});

it("a lock whose TTL is no longer than a failover is rejected", async () => {
  const fixture = new ClientFixture();
  await expect(take(fixture, { ttl: "2s" })).rejects.toMatchObject({ code: "bad_parameter" });
  expect(fixture.received).toEqual([]);
});

describe("waiting for a lock", () => {
  it("acquires it as soon as it is free", async () => {
    const fixture = new ClientFixture();
    const server = new LockServer(fixture);
    server.holder = { revision: 5, endMs: 4_000 };
    await take(fixture);
    expect(fixture.nowMs).toBe(4_000);
    expect(fixture.open).toBe(0);
  });

  it("R26: acquires it within a second of its expiry, even if the event lags", async () => {
    const fixture = new ClientFixture();
    const server = new LockServer(fixture);
    server.holder = { revision: 5, endMs: 3_500 };
    server.eventLagMs = 5_000;
    await take(fixture);
    expect([fixture.nowMs, fixture.open]).toEqual([4_000, 0]);
  });

  it.each([
    { wait: 0, tellsAtMs: 0 },
    { wait: "3s", tellsAtMs: 3_000 },
    { wait: undefined, tellsAtMs: 10_000 },
  ])("lasts as long as requested: $wait", async ({ wait, tellsAtMs }) => {
    const fixture = new ClientFixture();
    new LockServer(fixture).holder = { revision: 5, endMs: 1e9 };
    await expect(take(fixture, { wait })).rejects.toMatchObject({ code: "conflict", outcome: "not_applied" });
    expect(fixture.nowMs).toBe(tellsAtMs);
    expect(fixture.open).toBe(0);
  });

  it("without a limit is aborted by the signal", async () => {
    const fixture = new ClientFixture();
    new LockServer(fixture).holder = { revision: 5, endMs: 1e9 };
    const control = new AbortController();
    fixture.after(120_000, () => control.abort(new Error("enough")));
    const waiting = take(fixture, { wait: Number.POSITIVE_INFINITY, signal: control.signal });
    await expect(waiting).rejects.toThrow("enough");
  });
});
