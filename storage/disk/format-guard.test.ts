import { expect, it } from "vitest";
import { decode, encode } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine } from "../engine.ts";
import { JournaledEngine } from "../journal/journaled-engine.ts";
import { rewriteOf } from "../rows/op-batch.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { GuardedEngine, identityKey } from "./format-guard.ts";

/** Small enough that files are settled and reused every few writes. */
const limits = { fileBytes: 2048, journalBytes: 6144, chunkBytes: 1024, lagBytes: 256, stateLagBytes: 512 };

const clusterIn = (engine: Engine): unknown => (decode(engine.get("meta", identityKey)!) as unknown[])[1];

it.each(Array.from({ length: 20 }, (_, seed) => seed))(
  "R11: after any crash, a build without a journal finds the guard, and one with a journal the identity (seed %i)",
  (seed) => {
    const [disk, random] = [new MemoryDisk(), seededRandom(seed)];
    let clock = new VirtualClock();
    disk.faults.syncDelayMs = () => random.below(4);
    const journalOptions = () => ({ files: new MemoryFiles(disk, clock), clock, random, limits });
    const rewriteIdentity = (engine: Engine): void => {
      engine.write(rewriteOf(engine, "meta", identityKey), { sync: true }, () => {});
      clock.advance(100);
    };
    const openCurrent = (): Engine => {
      const base = new GuardedEngine(openMemory(disk, { clock }));
      rewriteIdentity(base);
      const pinned = { family: "meta", key: identityKey } as const;
      const engine = new JournaledEngine(base, { ...journalOptions(), pinned });
      rewriteIdentity(engine);
      return engine;
    };
    const writeAndCrash = (engine: Engine, cluster: string | undefined): void => {
      if (cluster !== undefined) {
        const batch = engine.batch();
        batch.put("meta", identityKey, encode(["joining", cluster, "n1", "nonce"]));
        engine.write(batch, { sync: true }, () => {});
        clock.advance(100);
      }
      for (let writes = random.below(150); writes > 0; writes--) {
        const batch = engine.batch();
        batch.put("data", Buffer.of(random.below(50)), Buffer.alloc(random.below(400)));
        engine.write(batch, { sync: random.chance(0.7) }, () => {});
        clock.advance(random.below(4));
      }
      disk.crash(random);
      clock = new VirtualClock();
    };

    let cluster = "first";
    writeAndCrash(openCurrent(), cluster);
    for (let round = 0; round < 8; round++) {
      expect(clusterIn(openMemory(disk, { clock }))).toMatch(/start a newer build/);
      disk.crash(random);
      if (random.chance(0.5)) {
        const older = new JournaledEngine(openMemory(disk, { clock }), journalOptions());
        expect(clusterIn(older)).toBe(cluster);
        cluster = `older-${round}`;
        writeAndCrash(older, cluster);
      }
      const current = openCurrent();
      expect(clusterIn(current)).toBe(cluster);
      const changed = random.chance(0.3) ? `current-${round}` : undefined;
      cluster = changed ?? cluster;
      writeAndCrash(current, changed);
    }
  },
);
