/**
 * The child process of the crash tests. It writes `count` synced batches over three families, and prints the
 * number of each batch on stdout once it is durable.
 * @module
 */
import { writeSync } from "node:fs";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory } from "../assembly/data-directory.ts";
import { openRocks } from "../rocks/rocks.ts";

/** The families that each batch writes to. */
export const crashFamilies = ["raft", "data", "meta"] as const;

/** The engines that use a real disk. */
export type Opener = "RocksEngine" | "JournaledEngine";
export const openers: Readonly<Record<Opener, typeof openDataDirectory>> = {
  RocksEngine: (dir, options) => new Promise((resolve) => resolve(openRocks(dir, options))),
  JournaledEngine: openDataDirectory,
};

export async function writeUntilKilled(opener: Opener, dir: string, count: number): Promise<void> {
  const engine = await openers[opener](dir, { logger: silentLogger, clock: realClock() });
  for (let i = 0; i < count; i++) {
    const batch = engine.batch();
    for (const family of crashFamilies) batch.put(family, Buffer.from(String(i)), Buffer.alloc(100, i));
    await new Promise<void>((resolve) => {
      engine.write(batch, { sync: true }, (error) => {
        if (error === undefined) writeSync(1, `synced ${i}\n`);
        resolve();
      });
    });
  }
}
