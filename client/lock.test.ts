import { describe, expect, it } from "vitest";
import { type Asked, type Behaviour, ClientBench, problem } from "./fixture.ts";
import type { Lock } from "./types.ts";

/** One key on a server, with its TTL; `now` is the servers' time. */
class LockServer {
  holder: { readonly revision: number; endMs: number } | undefined;
  isAway = false;
  /** How long after the expiry a watch receives its event. */
  eventLagMs = 0;
  readonly #bench: ClientBench;
  #revision = 0;

  constructor(bench: ClientBench) {
    this.#bench = bench;
    bench.answer = (asked) => (this.isAway ? { fails: "ECONNREFUSED" } : this.#answer(asked));
  }

  #answer({ what, headers }: Asked): Behaviour {
    const { nowMs } = this.#bench;
    if (this.holder !== undefined && this.holder.endMs <= nowMs) this.holder = undefined;
    if (what.includes("/watch")) return this.#tell();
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

  /** The key as it is, and its end if that comes. */
  #tell(): Behaviour {
    const ready = `${JSON.stringify({ type: "progress", token: "t", ready: true })}\n`;
    if (this.holder === undefined) return { pieces: [ready], stays: true };
    const { revision, endMs } = this.holder;
    const put = `${JSON.stringify({ type: "put", token: "t", key: "job", value: "", revision })}\n`;
    const end = `${JSON.stringify({ type: "expire", token: "t", key: "job", revision })}\n`;
    const isGone = new Promise<string>((resolve) => {
      this.#bench.after(endMs + this.eventLagMs - this.#bench.nowMs, () => resolve(end));
    });
    return { pieces: [put, ready, isGone], stays: true };
  }
}

async function take(bench: ClientBench, options: object = {}): Promise<Lock> {
  const lock = await bench.settle(bench.kv.lock("job", { ttl: "9s", ...options }));
  if (lock instanceof Error) throw lock;
  return lock;
}

/** When it was lost, on the bench's clock. */
function loss({ lost }: Lock, bench: ClientBench): Promise<number> {
  return new Promise((resolve) => lost.addEventListener("abort", () => resolve(bench.nowMs)));
}

describe("a lock", () => {
  it("is renewed for as long as it is held, and free at once when it is released", async () => {
    const bench = new ClientBench();
    const server = new LockServer(bench);
    const lock = await take(bench, { value: "me" });
    expect(bench.asked[0]).toMatchObject({ what: "PUT /v1/kv/job?ttl=9000ms", body: "me" });
    await bench.settle(new Promise<void>((resolve) => bench.after(60_000, resolve)));
    expect([lock.lost.aborted, server.holder?.revision]).toEqual([false, lock.fence]);
    await bench.settle(lock.release());
    expect([lock.lost.aborted, server.holder]).toEqual([true, undefined]);
    expect((await take(bench)).fence).toBeGreaterThan(lock.fence);
  });

  it("is lost before anybody else can have it, where no server is to be reached", async () => {
    const bench = new ClientBench();
    const server = new LockServer(bench);
    const lock = await take(bench);
    server.isAway = true;
    const lostMs = await bench.settle(loss(lock, bench));
    expect(lostMs).toBeLessThanOrEqual((server.holder?.endMs ?? 0) - 1_000);
    expect(lostMs).toBeGreaterThan(7_000);
    expect(lock.lost.reason).toMatchObject({ code: "unavailable" });
  });

  it("is lost as soon as it is heard of that somebody has removed it", async () => {
    const bench = new ClientBench();
    const server = new LockServer(bench);
    const lock = await take(bench);
    server.holder = { revision: 99, endMs: 1e9 };
    expect(await bench.settle(loss(lock, bench))).toBe(3_000);
    expect(lock.lost.reason).toMatchObject({ code: "conflict" });
    await bench.settle(lock.release());
    expect(server.holder.revision).toBe(99);
  });

  it("counts its time from when it was asked for: the answer may have come late", async () => {
    const bench = new ClientBench({ urls: "http://n1" });
    const server = new LockServer(bench);
    const answer = bench.answer;
    bench.answer = (asked) => ({ ...(answer(asked) as object), afterMs: 4_000 });
    const lock = await take(bench, { ttl: "6s" });
    server.isAway = true;
    expect(await bench.settle(loss(lock, bench))).toBeLessThanOrEqual(5_000);
  });
});

it("a lock whose TTL is no longer than a failover is refused", async () => {
  const bench = new ClientBench();
  await expect(take(bench, { ttl: "2s" })).rejects.toMatchObject({ code: "bad_parameter" });
  expect(bench.asked).toEqual([]);
});

describe("who waits for a lock", () => {
  it("has it as soon as it is free", async () => {
    const bench = new ClientBench();
    const server = new LockServer(bench);
    server.holder = { revision: 5, endMs: 4_000 };
    await take(bench);
    expect(bench.nowMs).toBe(4_000);
    expect(bench.open).toBe(0);
  });

  it("R26: has it within a second of its expiry, even if the event lags", async () => {
    const bench = new ClientBench();
    const server = new LockServer(bench);
    server.holder = { revision: 5, endMs: 3_500 };
    server.eventLagMs = 5_000;
    await take(bench);
    expect([bench.nowMs, bench.open]).toEqual([4_000, 0]);
  });

  it.each([
    { wait: 0, tellsAtMs: 0 },
    { wait: "3s", tellsAtMs: 3_000 },
    { wait: undefined, tellsAtMs: 10_000 },
  ])("does so for as long as it said: $wait", async ({ wait, tellsAtMs }) => {
    const bench = new ClientBench();
    new LockServer(bench).holder = { revision: 5, endMs: 1e9 };
    await expect(take(bench, { wait })).rejects.toMatchObject({ code: "conflict", outcome: "not_applied" });
    expect(bench.nowMs).toBe(tellsAtMs);
    expect(bench.open).toBe(0);
  });

  it("for ever, ends with the signal", async () => {
    const bench = new ClientBench();
    new LockServer(bench).holder = { revision: 5, endMs: 1e9 };
    const control = new AbortController();
    bench.after(120_000, () => control.abort(new Error("enough")));
    const waiting = take(bench, { wait: Number.POSITIVE_INFINITY, signal: control.signal });
    await expect(waiting).rejects.toThrow("enough");
  });
});
