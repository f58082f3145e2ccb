/** One call to every shard of an idle cluster, by the client with its defaults. @module */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum as Client } from "#client";
import { Admin, findProbeKeys } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { urlOf } from "../servers/served.ts";

export interface Burst {
  /** Until the last call had ended. */
  readonly ms: number;
  readonly failed: number;
}

export type Bursts = Readonly<Record<"write" | "read" | "scan", Burst>>;

/** The pause after a burst, during which the groups quiesce again. */
const calmMs = 2_000;
const inFlight = 1_000;

export async function measureBursts(kvorum: Kvorum, log: (line: string) => void): Promise<Bursts> {
  const keys = [...(await findProbeKeys(new Admin(kvorum))).values()];
  // Listing thousands of shards is a load of its own.
  await delay(calmMs);
  const kv = new Client(kvorum.hosts.map(urlOf));
  const timed = async (what: string, on: readonly string[], call: (key: string) => Promise<unknown>) => {
    const startedMs = performance.now();
    const failures: unknown[] = [];
    const waiting = on.values();
    const work = async (): Promise<void> => {
      for (const key of waiting) await call(key).catch((error: unknown) => failures.push(error));
    };
    await Promise.all(Array.from({ length: inFlight }, work));
    const ms = performance.now() - startedMs;
    log(
      `${what}: ${Math.round(ms)} ms, ${[`${failures.length} failed`, ...failures.slice(0, 1)].join(": ")}`,
    );
    await delay(calmMs);
    return { ms, failed: failures.length };
  };
  const scanAll = async (prefix: string): Promise<void> => {
    for await (const _ of kv.scan({ prefix })) throw new Error("the scan found a key");
  };
  return {
    write: await timed("a write to each shard", keys, (key) => kv.put(key, "burst")),
    read: await timed("a read of each shard", keys, (key) => kv.get(key)),
    scan: await timed("a scan over all shards", ["absent/"], scanAll),
  };
}
