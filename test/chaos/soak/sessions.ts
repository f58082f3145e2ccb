import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { KvorumSessionStore } from "kvorum/express-session";
import { type Context, inLoops, outcomeOf } from "./calls.ts";
import { SessionModel, type Write } from "./session-model.ts";

type SessionData = Parameters<KvorumSessionStore["set"]>[1];

const users = 5;
const ttlMs = 20_000;
/** Most visits outlast the TTL, so that only renewals keep their sessions. */
const visitMsMax = 4 * ttlMs;
/** The share of requests that change their session. The others only renew it. */
const changeShare = 0.03;
const valueBytes = { min: 2_048, max: 4_096 };
const pauseMs = 1_000;
/** Ends the wait for a session's end if no read succeeds. */
const endMsMax = 300_000;

/** The counts that show that each check of a session has had a case. */
export const sessionCounts = {
  renewed: "reads of sessions that only renewals have kept",
  destroyed: "destroyed sessions",
  abandoned: "abandoned sessions",
} as const;

/**
 * Runs the visits of a web application's users through the store for express-session. A visit creates a
 * session, reads and renews it at each request, and then destroys or abandons it. `SessionModel` checks each
 * read.
 */
export async function runSessions(context: Context): Promise<void> {
  const { run, kv, random } = context;
  const store = new KvorumSessionStore({ client: kv });
  await inLoops(context, users, async () => {
    const session = new Session(context, store);
    const endMs = run.elapsedMs + random.below(visitMsMax);
    await session.set();
    while (run.goesOn && run.elapsedMs < endMs) {
      await delay(pauseMs);
      const state = await session.read();
      if (state === "absent") return run.count("sessions that an outage has ended");
      if (state === "present") await (random.chance(changeShare) ? session.set() : session.touch());
    }
    const isDestroyed = random.chance(0.5) && (await session.destroy());
    await session.untilAbsent();
    run.count(isDestroyed ? sessionCounts.destroyed : sessionCounts.abandoned);
  });
}

/** Makes the calls of one session, and records them in its model. */
class Session {
  readonly #context: Context;
  readonly #store: KvorumSessionStore;
  readonly #id: string;
  readonly #model = new SessionModel(ttlMs);
  #lastSetMs = 0;

  constructor(context: Context, store: KvorumSessionStore) {
    this.#context = context;
    this.#store = store;
    this.#id = context.random.hex(16);
  }

  async set(): Promise<void> {
    const { random } = this.#context;
    const bytes = valueBytes.min + random.below(valueBytes.max - valueBytes.min);
    const cart = random.hex(Math.floor(bytes / 2));
    const data = { ...emptySession(), cart };
    const write = await this.#write((done) => this.#store.set(this.#id, data, done));
    this.#model.recordSet(cart, write);
    this.#lastSetMs = write.endMs;
  }

  async touch(): Promise<void> {
    const write = await this.#write((done) => this.#store.touch(this.#id, emptySession(), done));
    this.#model.recordTouch(write);
    if (write.outcome === "acknowledged") this.#context.run.count("renewals");
  }

  /** @returns whether the destroy was acknowledged */
  async destroy(): Promise<boolean> {
    const write = await this.#write((done) => this.#store.destroy(this.#id, done));
    this.#model.recordDestroy(write);
    return write.outcome === "acknowledged";
  }

  /** @throws Error if the model does not permit the result */
  async read(): Promise<"present" | "absent" | "failed"> {
    const { run } = this.#context;
    const startMs = performance.now();
    const reading = promisify(this.#store.get).call(this.#store, this.#id);
    if ((await outcomeOf(run, reading)) !== "acknowledged") return "failed";
    const endMs = performance.now();
    const cart = cartOf(await reading);
    const problem = this.#model.problemOfRead(cart, { startMs, endMs });
    if (problem !== undefined) throw new Error(`session ${this.#id}: ${problem}`);
    if (startMs > this.#lastSetMs + ttlMs && this.#model.mustExistAt(endMs)) run.count(sessionCounts.renewed);
    return cart === undefined ? "absent" : "present";
  }

  /** Reads the session throughout the rest of its TTL, so that both an early and a late end are noticed. */
  async untilAbsent(): Promise<void> {
    const limitMs = performance.now() + endMsMax;
    while ((await this.read()) !== "absent") {
      if (performance.now() > limitMs) throw new Error(`session ${this.#id}: no read has confirmed its end`);
      await delay(pauseMs);
    }
  }

  async #write(call: (done: (error?: unknown) => void) => void): Promise<Write> {
    const startMs = performance.now();
    const outcome = await outcomeOf(this.#context.run, promisify(call)());
    return { outcome, startMs, endMs: performance.now() };
  }
}

/** The store takes the TTL from the cookie. */
function emptySession(): SessionData {
  return { cookie: { originalMaxAge: ttlMs, maxAge: ttlMs } };
}

/** @returns undefined only for an absent session */
function cartOf(data: SessionData | null | undefined): string | undefined {
  if (data === null || data === undefined) return undefined;
  return "cart" in data ? String(data.cart) : "";
}
