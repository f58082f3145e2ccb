import { until } from "../../support/wait.ts";
import { type Context, inLoops, type Outcome, outcomeOf, permits } from "./calls.ts";
import { assertNone } from "./state.ts";

const writers = 2;
const ttlMs = 15_000;
const prefix = "expiring/";
const value = "x".repeat(200);

/**
 * Puts ascending keys with a TTL until the run ends. One watch must deliver the put and then the expiry of
 * each acknowledged key exactly once (R27), and no key may expire early (R26).
 */
export async function runExpiry(context: Context): Promise<void> {
  const { run, kv } = context;
  const sentMs = new Map<string, number>();
  const outcomes = new Map<string, Outcome>();
  const lastEvents = new Map<string, "put" | "expire">();
  const stopping = new AbortController();
  let isReady = false;
  const watch = async (): Promise<void> => {
    for await (const change of kv.watch({ prefix }, { signal: stopping.signal, onCompacted: "throw" })) {
      if (change.type === "ready") isReady = true;
      else if (change.type === "put" && !lastEvents.has(change.entry.key))
        lastEvents.set(change.entry.key, "put");
      else if (change.type === "expire" && lastEvents.get(change.key) === "put") {
        lastEvents.set(change.key, "expire");
        const ageMs = Date.now() - (sentMs.get(change.key) ?? 0);
        run.check("expiries", change.key, ageMs < ttlMs ? `it expired after ${ageMs} ms` : undefined);
      } else throw new Error(`an unexpected event: ${JSON.stringify(change)}`);
    }
  };
  watch().catch((error: unknown) => {
    if (!stopping.signal.aborted) run.violations.push(`the watch of expiring keys failed: ${error}`);
  });
  const isSettled = ([key, outcome]: readonly [string, Outcome]): boolean =>
    lastEvents.get(key) !== "put" && permits(outcome, lastEvents.has(key) ? 1 : 0);
  try {
    await until("the watch of expiring keys is ready", () => isReady);
    await inLoops(context, writers, async () => {
      const key = prefix + String(sentMs.size).padStart(8, "0");
      sentMs.set(key, Date.now());
      outcomes.set(key, await outcomeOf(run, kv.put(key, value, { ttl: ttlMs })));
    });
    const haveExpired = (): boolean => {
      assertNone(
        [...outcomes].filter((write) => !isSettled(write)).map(String),
        "keys have the wrong events",
      );
      return true;
    };
    await until("all keys have expired", haveExpired, { everyMs: 1_000 });
  } finally {
    stopping.abort();
  }
}
