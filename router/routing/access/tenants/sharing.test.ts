import { describe, expect, it } from "vitest";
import { type Clock, VirtualClock } from "#runtime";
import { defaultRouterLimits, InFlight, type RouterLimits } from "../../core/calls/in-flight.ts";
import type { Failure } from "../../core/outcome.ts";
import type { AccountedRequest } from "./account.ts";
import { Accounts } from "./accounts.ts";
import { Activity } from "./activity.ts";
import type { Work } from "./share.ts";
import { Sharing } from "./sharing.ts";

/** A clock whose event loop is busy while the server is. */
class BusyClock extends VirtualClock {
  busyMs = 0;
  freeMs = 0;

  override idleMs(): number {
    return this.nowMs() - this.busyMs + Math.max(0, this.freeMs - this.nowMs());
  }
}

interface Count {
  readonly latenciesMs: number[];
  readonly failures: Failure[];
}

interface Shape {
  readonly isRenewal?: boolean;
  readonly work?: Work;
  /** The request never ends, as at a shard without a quorum. */
  readonly isStuck?: boolean;
  /** Its router knows that. */
  readonly isWaiting?: boolean;
  readonly timeoutMs?: number;
}

/** A server that works on one request at a time, for 0.5 ms, and responds after a delay. */
class Fixture {
  readonly clock = new BusyClock();
  readonly inFlight: InFlight;
  readonly sharing: Sharing;
  readonly accounts: Accounts;
  delayMs = 2;
  /** By how much the timers of the process are late. */
  loopDelayMs = 0;
  isEnabled = true;
  #counts = new Map<string, Count>();
  readonly #stopped = new Set<string>();

  constructor(limits: RouterLimits = defaultRouterLimits) {
    this.inFlight = new InFlight(limits);
    const { clock } = this;
    const loop: Clock = {
      nowMs: () => clock.nowMs(),
      wallMicros: () => clock.wallMicros(),
      idleMs: () => clock.idleMs(),
      soon: (run) => clock.soon(run),
      after: (ms, run) => clock.after(ms + this.loopDelayMs, run),
    };
    this.sharing = new Sharing(loop, this.inFlight, () => this.isEnabled);
    this.accounts = new Accounts(this.sharing);
  }

  of(name: string): Count {
    const count = this.#counts.get(name) ?? { latenciesMs: [], failures: [] };
    this.#counts.set(name, count);
    return count;
  }

  served(name: string): number {
    return this.of(name).latenciesMs.length;
  }

  p99Ms(name: string): number {
    return (
      this.of(name).latenciesMs.toSorted((a, b) => a - b)[Math.floor(this.served(name) * 0.99)] ?? Number.NaN
    );
  }

  /** Discards the counts so far, and runs. */
  run(ms: number): void {
    this.#counts = new Map();
    this.clock.advance(ms);
  }

  stop(name: string): void {
    this.#stopped.add(name);
  }

  send(
    name: string,
    { isRenewal = false, work = "write", isStuck, isWaiting, timeoutMs = 5_000 }: Shape = {},
    then = (): void => {},
  ): void {
    const { clock, inFlight } = this;
    const [account, sentMs] = [this.accounts.of({ name }), clock.nowMs()];
    const request: AccountedRequest = {
      isRenewal,
      work,
      patienceMs: () => timeoutMs,
      start: () => {
        const permit = inFlight.admit(0);
        if (permit === undefined) {
          account.complete(request);
          return request.reject({ kind: "failed", code: "too_busy", detail: "full", attempts: 0 });
        }
        if (isWaiting === true) request.job?.leaveWindow();
        if (isStuck === true) return;
        this.work(0.5, () => {
          permit.release();
          account.complete(request, true);
          this.of(name).latenciesMs.push(clock.nowMs() - sentMs);
          then();
        });
      },
      reject: (failure) => {
        this.of(name).failures.push(failure);
        clock.after(1, then);
      },
    };
    account.admit(request, 0, sentMs);
  }

  work(ms: number, done: () => void): void {
    const { clock } = this;
    clock.freeMs = Math.max(clock.freeMs, clock.nowMs()) + ms;
    clock.busyMs += ms;
    clock.after(clock.freeMs - clock.nowMs() + this.delayMs, done);
  }

  flood(name: string, connections: number, shape: Shape = {}): void {
    const next = (): void => void (this.#stopped.has(name) || this.send(name, shape, next));
    for (let i = 0; i < connections; i++) next();
  }

  /** Like a Redis connection, which reads no further command while one is held. */
  pipeline(name: string, depth: number): void {
    let open = 0;
    const fill = (): void => {
      while (open < depth && open === this.accounts.of({ name }).inFlight) {
        open += 1;
        this.send(name, {}, () => {
          open -= 1;
        });
      }
      this.clock.after(0.25, fill);
    };
    fill();
  }

  /** Scans of 1,000 rows, which take 0.05 ms each. */
  scan(name: string): void {
    this.accounts.of({ name }).scanChunk({
      size: { limit: 1_000, maxBytes: 2 ** 20 },
      timeoutMs: 5_000,
      isUrgent: false,
      read: ({ limit, shardsAtOnce = Infinity }, done) =>
        this.work(limit / 20, () => {
          this.of(`${name} shards`).latenciesMs.push(shardsAtOnce);
          this.of(`${name} rows`).latenciesMs.push(limit);
          done(limit * 200);
          this.scan(name);
        }),
      reject: () => this.scan(name),
    });
  }

  trickle(name: string, everyMs = 13, shape: Shape = {}, atOnce = 1): void {
    if (this.#stopped.has(name)) return;
    for (let i = 0; i < atOnce; i++) this.send(name, shape);
    this.clock.after(everyMs, () => this.trickle(name, everyMs, shape, atOnce));
  }
}

/** The requests that the server can serve in 8 s. */
const capacity = 16_000;

/** A flood that has been limited for a while. */
function limited(connections = 200): Fixture {
  const f = new Fixture();
  f.flood("flood", connections);
  f.run(500);
  f.trickle("victim");
  f.run(2_500);
  return f;
}

describe("R86: sharing a process", () => {
  it("holds nothing and sets no timer while one principal floods", () => {
    const f = new Fixture();
    f.flood("flood", 500);
    f.run(1_000);
    expect([f.inFlight.requests, f.clock.pending, f.sharing.isContended]).toEqual([500, 500, false]);
  });

  it("keeps a light principal within 3 times its latency, and leaves the flood most of the capacity", () => {
    const f = limited();
    f.run(8_000);
    expect(f.p99Ms("victim")).toBeLessThan(3 * 2.5);
    expect(f.served("flood")).toBeGreaterThan(0.75 * capacity);
    expect([f.of("victim").failures, f.of("flood").failures]).toEqual([[], []]);
  });

  it("takes the baseline while the flood nearly stops, so that it includes none of the flood's work", () => {
    const f = limited();
    f.run(4_000 - ((f.clock.wallMicros() / 1_000) % 4_000) + 100);
    f.run(140);
    // One request at a time would be served 56 times.
    expect(f.served("flood")).toBeLessThan(6);
  });

  it("counts the held requests of each principal", () => {
    const f = limited();
    const heldOf = (name: string): number => f.accounts.of({ name }).usage.held;
    expect([heldOf("flood"), heldOf("victim")]).toEqual([f.sharing.stats.held, 0]);
    expect(heldOf("flood")).toBeGreaterThan(0);
  });

  it("reads a flood's scans in small chunks, with pauses", () => {
    const f = new Fixture();
    f.trickle("victim");
    f.scan("flood");
    f.run(3_000);
    f.run(8_000);
    // A whole scan takes 50 ms, and the smallest chunk 6.4 ms.
    expect(f.p99Ms("victim")).toBeLessThan(10);
    expect(Math.max(...f.of("flood rows").latenciesMs)).toBeLessThan(200);
    expect(Math.max(...f.of("flood shards").latenciesMs)).toBeLessThan(8);
    expect(f.served("flood rows")).toBeGreaterThan(100);
  });

  it("R90: queues only a limited principal's scans, and reads at most three of them at a time", () => {
    const f = new Fixture();
    f.flood("flood", 800);
    f.flood("other", 100);
    f.run(3_000);
    const startsOf = (name: string): (boolean | undefined)[] => {
      const started: (boolean | undefined)[] = [];
      const chunk = {
        size: { limit: 10, maxBytes: 100 },
        timeoutMs: 5_000,
        isUrgent: false,
        reject: () => {},
      };
      for (let i = 0; i < 30; i++)
        f.accounts.of({ name }).scanChunk({ ...chunk, read: ({ isPaced }) => started.push(isPaced) });
      return started;
    };
    expect([startsOf("flood"), startsOf("other")]).toEqual([Array(3).fill(true), Array(30).fill(undefined)]);
  });

  it("protects a principal that has a few requests in flight at all times", () => {
    const f = new Fixture();
    f.flood("victim", 4);
    f.flood("flood", 200);
    f.run(3_000);
    f.run(8_000);
    expect(f.p99Ms("victim")).toBeLessThan(3 * 2.5);
    expect(f.served("victim") + f.served("flood")).toBeGreaterThan(0.9 * capacity);
  });

  it("keeps limiting a pipeline, which shows only one held request at a time", () => {
    const f = new Fixture();
    f.trickle("victim");
    f.pipeline("flood", 200);
    f.run(3_000);
    f.run(8_000);
    expect(f.p99Ms("victim")).toBeLessThan(3 * 2.5);
    expect(f.served("flood")).toBeGreaterThan(0.75 * capacity);
  });

  it("gives two heavy principals about equal parts of all the capacity", () => {
    const f = new Fixture();
    f.flood("larger", 800);
    f.flood("smaller", 50);
    f.run(3_000);
    f.run(8_000);
    expect(f.served("smaller")).toBeGreaterThan(0.4 * capacity);
    expect(f.served("larger")).toBeGreaterThan(0.45 * capacity);
  });

  it("does not starve a heavy principal for a latency that it does not cause", () => {
    const f = new Fixture();
    f.delayMs = 40;
    f.flood("flood", 40);
    f.trickle("victim");
    f.run(4_000);
    f.sharing.stats.held = 0;
    f.run(8_000);
    expect([f.sharing.window, f.sharing.stats.held]).toEqual([undefined, 0]);
  });

  it.each<[string, (f: Fixture) => void]>([
    ["a command of five requests", (f) => f.send("other", {}, () => f.trickle("other", 60_000, {}, 4))],
    ["a health check that reads a key every second", (f) => f.trickle("other", 1_000, { work: "read" })],
    ["a page that polls three keys", (f) => f.trickle("other", 2_000, { work: "read" }, 3)],
    ["a client that only opens watches", (f) => f.trickle("other", 200, { work: "range" })],
  ])("does not limit a busy principal for %s", (_, begin) => {
    const f = new Fixture();
    f.loopDelayMs = 10;
    f.flood("busy", 200);
    f.run(500);
    begin(f);
    f.run(5_000);
    expect([f.served("other") > 2, f.sharing.stats.held]).toEqual([true, 0]);
  });

  it("takes slow requests, one at a time, for steady traffic", () => {
    const activity = new Activity();
    for (const ms of [0, 700, 1_400]) {
      activity.arrive(ms);
      activity.respond(ms + 699);
    }
    expect([activity.isSteady(2_100), activity.isSteady(2_700)]).toEqual([true, false]);
  });

  it("starts what it holds when it is switched off, and holds nothing until it is switched on", () => {
    const f = limited();
    f.isEnabled = false;
    f.run(60);
    expect(f.inFlight.requests).toBeGreaterThanOrEqual(200);
    f.sharing.stats.held = 0;
    f.run(2_000);
    expect([f.sharing.window, f.sharing.stats.held]).toEqual([undefined, 0]);
    f.isEnabled = true;
    f.run(1_000);
    expect(f.inFlight.requests).toBeLessThan(20);
  });

  it("passes a limited principal's 800 renewals a second, also while its window is smallest", () => {
    const f = limited();
    const waitsMs: number[] = [];
    for (let ms = 0; ms < 4_000; ms += 5) {
      const sentMs = f.clock.nowMs();
      for (let i = 0; i < 4; i++)
        f.send("flood", { isRenewal: true }, () => waitsMs.push(f.clock.nowMs() - sentMs));
      f.clock.advance(5);
    }
    f.clock.advance(3_000);
    expect([waitsMs.length, f.of("flood").failures]).toEqual([3_200, []]);
    expect(Math.max(...waitsMs)).toBeLessThan(50);
  });

  it("lifts the limit after the light principal has stopped", () => {
    const f = limited();
    expect(f.inFlight.requests).toBeLessThan(20);
    f.stop("victim");
    f.run(1_200);
    expect([f.inFlight.requests, f.clock.pending, f.sharing.isContended]).toEqual([200, 200, false]);
  });

  it("holds nothing and leaves no timer once it is closed", () => {
    const f = limited();
    f.stop("victim");
    f.sharing.close();
    f.send("victim");
    f.run(20);
    expect([f.inFlight.requests >= 200, f.sharing.isContended]).toEqual([true, false]);
    f.stop("flood");
    f.run(200);
    expect(f.clock.pending).toBe(0);
  });

  it("rejects a held request within its timeout, and starts a renewal ahead of the others", () => {
    const f = limited(1_000);
    let isRenewed = false;
    f.send("flood", { timeoutMs: 100 });
    f.send("flood", { isRenewal: true }, () => {
      isRenewed = true;
    });
    f.run(100);
    const detail = "this node is overloaded, and flood has sent more than its share";
    expect([isRenewed, f.of("flood").failures]).toMatchObject([
      true,
      [{ code: "too_busy", rejectedBy: "sharing", detail }],
    ]);
  });

  it("serves a limited principal's other requests while some are stuck", () => {
    const f = limited();
    for (let i = 0; i < 8; i++) f.send("flood", { isStuck: true });
    f.run(2_000);
    expect(f.served("flood")).toBeGreaterThan(capacity / 4 / 2);
  });

  it("R111: serves a limited principal while a stream of its requests waits for an unavailable shard", () => {
    const f = limited();
    for (let ms = 0; ms < 2_000; ms += 10)
      f.clock.after(ms, () => f.send("flood", { isStuck: true, isWaiting: true }));
    f.run(2_000);
    expect(f.served("flood")).toBeGreaterThan(capacity / 4 / 2);
  });

  it.each([true, false])("keeps a reserve of the router's requests in flight (enabled: %s)", (isEnabled) => {
    const f = new Fixture({ requests: 1_000, bytes: 2 ** 20 });
    f.isEnabled = isEnabled;
    for (let i = 0; i < 1_001; i++) f.send("greedy", { isStuck: true });
    expect([f.inFlight.requests, f.of("greedy").failures.length]).toEqual([1_000, 1]);
    f.trickle("other", 100);
    f.send("greedy", { isStuck: true });
    expect(f.of("greedy").failures).toHaveLength(2);
    f.run(3_050);
    expect([f.served("other"), f.inFlight.requests]).toEqual([31, 1_000]);
  });
});
