import { describe, expect, it } from "vitest";
import { metaTags } from "#proto";
import { type Random, seededRandom, VirtualClock } from "#runtime";
import { type Engine, type Family, families } from "../contract/engine.ts";
import { keyText } from "../rows/key-text.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";

/** Small enough that files are retired every few writes. */
const limits = {
  fileBytes: 2048,
  journalBytes: 6144,
  chunkBytes: 1024,
  lagBytes: 256,
  stateLagBytes: 1536,
  hotLagBytes: 1536,
};

function open(disk: MemoryDisk, clock: VirtualClock, random: Random): Engine {
  const base = openMemory(disk, { clock });
  // Either kind of long lag must keep a file from being settled.
  const shortened = random.chance(0.5)
    ? { stateLagBytes: limits.lagBytes }
    : { hotLagBytes: limits.lagBytes };
  const files = new MemoryFiles(disk, clock);
  return new JournaledEngine(base, { files, clock, random, limits: { ...limits, ...shortened } });
}

/** All rows by family and key, as text. */
type State = ReadonlyMap<string, string>;

function stateOf(engine: Engine): State {
  const state = new Map<string, string>();
  for (const family of families) {
    const { rows } = engine.scan({ family, start: Buffer.of() }, { limit: 1_000_000 });
    for (let at = 0; at < rows.length; at += 2) {
      state.set(`${family}/${keyText(rows[at] as Uint8Array)}`, keyText(rows[at + 1] as Uint8Array));
    }
  }
  return state;
}

function textOf(state: State): string {
  return JSON.stringify([...state].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The keys that are missing from one state or have different values. */
function differences(found: State, wanted: State): string[] {
  const keys = new Set([...found.keys(), ...wanted.keys()]);
  return [...keys].filter((key) => found.get(key) !== wanted.get(key)).map((key) => JSON.stringify(key));
}

interface Change {
  readonly family: Family;
  readonly key: Buffer;
  /** Undefined for a delete. */
  readonly value: Buffer | undefined;
}

const groups = [1, 2, 3];

function entryKey(group: number, index: number): Buffer {
  const key = Buffer.alloc(17);
  key.writeUInt32BE(group, 4);
  key[8] = 2;
  key.writeUInt32BE(index, 13);
  return key;
}

/** A realistic batch: logs are appended to, truncated and compacted, along with rows of all kinds. */
function nextChanges(state: State, random: Random): Change[] {
  const value = (): Buffer => Buffer.alloc(random.below(random.chance(0.1) ? 900 : 60), random.below(256));
  const changes: Change[] = [];
  for (let rows = random.below(4); rows > 0; rows--) {
    const family = families[random.below(4)] ?? "data";
    const key = Buffer.from("abcdefgh"[random.below(8)] ?? "");
    changes.push({ family, key, value: random.chance(0.3) ? undefined : value() });
  }
  if (random.chance(0.5)) {
    const key = Buffer.of(metaTags.shardState, random.below(12));
    changes.push({ family: "meta", key, value: random.chance(0.2) ? undefined : value() });
  }
  const group = groups[random.below(3)] ?? 1;
  const indexes = [...state.keys()]
    .filter((key) => key.startsWith(`raft/${keyText(entryKey(group, 0)).slice(0, 9)}`))
    .map((key) => Buffer.from(key.slice(5), "latin1").readUInt32BE(13))
    .sort((a, b) => a - b);
  const last = indexes.at(-1) ?? random.below(1000);
  const drop = (gone: readonly number[]): void => {
    for (const index of gone) changes.push({ family: "raft", key: entryKey(group, index), value: undefined });
  };
  const append = (from: number): void => {
    for (let i = random.below(4); i >= 0; i--) {
      changes.push({ family: "raft", key: entryKey(group, from + i), value: value() });
    }
  };
  const what = random.below(12);
  if (what < 7) append(last + 1);
  else if (what < 10) drop(indexes.slice(0, random.below(8)));
  else if (what === 10) {
    const cut = indexes.slice(random.below(indexes.length + 1));
    drop(cut);
    append(cut[0] ?? last + 1);
  } else if (random.chance(0.3)) drop(indexes);
  return changes;
}

function changed(state: State, changes: readonly Change[]): State {
  const next = new Map(state);
  for (const { family, key, value } of changes) {
    const text = `${family}/${keyText(key)}`;
    if (value === undefined) next.delete(text);
    else next.set(text, keyText(value));
  }
  return next;
}

const only = process.env["SEED"];
const count = Number(process.env["SEEDS"] ?? 100);
const seeds = only === undefined ? Array.from({ length: count }, (_, seed) => seed) : [Number(only)];

// Odd seeds also flush, so that crashes interrupt each step of shrinking the journal.
describe("a journaled engine after crashes", () => {
  for (const seed of seeds) {
    it(`recovers a prefix of the batches that includes all synced ones: seed ${seed}`, {
      tags: seed >= 16 ? ["slow"] : [],
    }, () => {
      const random = seededRandom(seed);
      const disk = new MemoryDisk();
      const delaysMs = random.below(3) * 5;
      disk.faults.syncDelayMs = () => random.below(delaysMs + 1);
      let states: State[] = [new Map()];
      let synced = 0;
      for (let life = 0; life < 6; life++) {
        const clock = new VirtualClock();
        const engine = open(disk, clock, random);
        const found = textOf(stateOf(engine));
        const at = states.findLastIndex((state) => textOf(state) === found);
        expect(at, `life ${life} finds what was, with all up to batch ${synced}`).toBeGreaterThanOrEqual(
          synced,
        );
        states = [states[at] ?? new Map()];
        synced = 0;
        for (let writes = random.below(150); writes > 0; writes--) {
          const changes = nextChanges(states.at(-1) ?? new Map(), random);
          const batch = engine.batch();
          for (const { family, key, value } of changes) {
            if (value === undefined) batch.delete(family, key);
            else batch.put(family, key, value);
          }
          states.push(changed(states.at(-1) ?? new Map(), changes));
          const number = states.length - 1;
          const sync = random.chance(0.5);
          engine.write(batch, { sync }, (error) => {
            expect(error).toBeUndefined();
            if (sync) synced = Math.max(synced, number);
          });
          if (seed % 2 === 1 && random.chance(0.04)) {
            engine.maintenance.flush((error) => {
              expect(error).toBeUndefined();
              synced = Math.max(synced, number);
            });
            clock.advance(random.below(60));
          }
          if (random.chance(0.05)) {
            expect(differences(stateOf(engine), states.at(-1) ?? new Map())).toEqual([]);
          }
          clock.advance(random.below(4));
        }
        disk.crash(random, { keep: (["random", "none", "all"] as const)[random.below(3)] ?? "random" });
      }
    });
  }
});
