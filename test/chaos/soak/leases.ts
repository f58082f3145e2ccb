import { setTimeout as delay } from "node:timers/promises";
import { KvorumError } from "#client";
import { until } from "../../support/wait.ts";
import { type Context, inLoops, outcomeOf } from "./calls.ts";

const holders = 2;
const ttlMs = 10_000;
/** The large data lies between these prefixes, so the keys of a lease are in different shards. */
const prefixes = ["holders/", "services/"];

/**
 * Renews some leases beyond their TTL and revokes them, and lets others expire. A lease's keys must exist
 * while it is held (R61), and must be deleted after it has ended (R62).
 * @param grant - returns the id of a lease that nothing renews, or undefined after a failure
 */
export async function runLeases(
  context: Context,
  grant: (ttlMs: number) => Promise<string | undefined>,
): Promise<void> {
  const { run, kv } = context;
  const revoke = async (): Promise<void> => {
    const lease = await kv.lease({ ttl: ttlMs });
    try {
      if (!(await attach(context, lease.id))) return;
      await delay(1.2 * ttlMs);
      const entries = await Promise.all(keysOf(lease.id).map((key) => kv.get(key)));
      if (lease.lost.aborted) run.count("leases that their holder lost");
      else if (entries.includes(null)) run.violations.push(`lease ${lease.id} is held, but lacks a key`);
    } finally {
      await lease.revoke();
    }
    await untilDeleted(context, lease.id);
    run.count("revoked leases");
  };
  const abandon = async (): Promise<void> => {
    const startMs = Date.now();
    const id = await grant(ttlMs);
    if (id === undefined || !(await attach(context, id))) return;
    await untilDeleted(context, id);
    const ageMs = Date.now() - startMs;
    run.check("expired leases", `lease ${id}`, ageMs < ttlMs ? `it ended after ${ageMs} ms` : undefined);
  };
  await Promise.all([revoke, abandon].map((hold) => inLoops(context, holders, () => outcomeOf(run, hold()))));
}

function keysOf(lease: string): readonly string[] {
  return prefixes.map((prefix) => prefix + lease);
}

/** @returns false if an outage has outlasted the lease */
async function attach({ run, kv }: Context, lease: string): Promise<boolean> {
  try {
    await Promise.all(keysOf(lease).map((key) => kv.put(key, "up", { lease })));
    return true;
  } catch (error) {
    if (!KvorumError.is(error, "no_such_lease")) throw error;
    run.count("leases that their holder lost");
    return false;
  }
}

/** Each key gets a watch of its own, so that a run also opens and closes many watches. */
async function untilDeleted({ kv }: Context, lease: string): Promise<void> {
  for (const key of keysOf(lease)) {
    const live = await kv.live({ prefix: key });
    try {
      await until(`${key} has ended with its lease`, () => live.size === 0, {
        limitMs: 120_000,
        everyMs: 250,
      });
    } finally {
      live.close();
    }
  }
}
