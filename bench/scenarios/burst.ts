/** One call to every shard of an idle cluster, all at once, by the client with its defaults. @module */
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

export async function measureBursts(kvorum: Kvorum, log: (line: string) => void): Promise<Bursts> {
  const keys = [...(await findProbeKeys(new Admin(kvorum))).values()];
  const kv = new Client(kvorum.hosts.map(urlOf));
  const timed = async (what: string, start: () => readonly Promise<unknown>[]): Promise<Burst> => {
    const startedMs = performance.now();
    const results = await Promise.allSettled(start());
    const ms = performance.now() - startedMs;
    const failures = results.filter((result) => result.status === "rejected");
    const [first] = failures;
    log(`${what}: ${Math.round(ms)} ms, ${failures.length} failed${first ? `: ${first.reason}` : ""}`);
    await delay(calmMs);
    return { ms, failed: failures.length };
  };
  const scanAll = async (): Promise<void> => {
    for await (const _ of kv.scan({ prefix: "absent/" })) throw new Error("the scan found a key");
  };
  return {
    write: await timed("a write to each shard", () => keys.map((key) => kv.put(key, "burst"))),
    read: await timed("a read of each shard", () => keys.map((key) => kv.get(key))),
    scan: await timed("a scan over all shards", () => [scanAll()]),
  };
}
