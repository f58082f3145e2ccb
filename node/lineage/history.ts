import { crc32 } from "node:zlib";
import { type BootId, encode, FieldReader } from "#proto";
import type { Batch, Engine } from "#storage";
import { runsRow, sequenceRow } from "./rows.ts";
import type { RunPoint } from "./run-point.ts";

/** A peer that missed more restarts than this can no longer prove anything about the directory. */
export const runsMax = 64;

/** More synced writes than one store makes: 10,000 a second for 13 years. */
const sequencesPerStore = 2 ** 42;

const synced = { sync: true } as const;

interface Run {
  readonly boot: BootId;
  /** The sequence of the write that recorded the run. */
  readonly firstSequence: number;
}

/**
 * The history of a data directory: its runs and its number of synced writes. It adds the count to every
 * synced batch, so a sync point is durable together with the votes and log entries that it covers. Two copies
 * of a directory share the history up to the copy and differ after it, because each run has a random boot id.
 */
export class DirectoryHistory {
  readonly #engine: Engine;
  readonly #secret: string;
  readonly #key: number;
  #runs: readonly Run[];
  #writtenSequence: number;
  #latest: RunPoint;

  /**
   * @param secret - common to all copies of the directory within one cluster id; keys the checks of sync
   *   points
   * @throws ProtocolError if the stored history cannot be read
   */
  constructor(engine: Engine, boot: BootId, secret: string) {
    this.#engine = engine;
    this.#secret = secret;
    this.#key = this.#keyOf(boot);
    this.#runs = readRuns(engine);
    const sequence = readSequence(engine);
    this.#writtenSequence = sequence;
    this.#latest = { boot, sequence, check: checkOf(this.#key, sequence) };
  }

  /** The latest durable point. It may be shown to peers only after `recordRun` has completed. */
  get latest(): RunPoint {
    return this.#latest;
  }

  /** Appends this process to the runs. `done` runs when that is durable. */
  recordRun(done: (error?: Error) => void): void {
    const run = { boot: this.#latest.boot, firstSequence: this.#writtenSequence + 1 };
    this.#runs = [...this.#runs, run].slice(-runsMax);
    const batch = this.#engine.batch();
    batch.put("meta", runsRow, encode([this.#runs.map(({ boot, firstSequence }) => [boot, firstSequence])]));
    this.writeSynced(batch, done);
  }

  /** Whether `point` proves that a copy of this directory completed a synced write that this one lacks. */
  lacks({ boot, sequence, check }: RunPoint): boolean {
    if (check !== checkOf(this.#keyOf(boot), sequence)) return false;
    const runs = this.#runs;
    const index = runs.findIndex((run) => run.boot === boot);
    if (index >= 0) return sequence >= (runs[index + 1]?.firstSequence ?? this.#writtenSequence + 1);
    // The runs of a replaced store, and those beyond `runsMax`, are forgotten.
    const replacedBelow = this.#writtenSequence - (this.#writtenSequence % sequencesPerStore);
    const forgottenBelow = runs.length === runsMax ? (runs[0]?.firstSequence ?? 0) : replacedBelow;
    return sequence >= forgottenBelow;
  }

  /** Writes and syncs a batch, together with the new count. */
  writeSynced(batch: Batch, done: (error?: Error) => void): void {
    this.#writtenSequence += 1;
    const sequence = this.#writtenSequence;
    putSequence(batch, sequence);
    this.#engine.write(batch, synced, (error) => {
      // Before `done`, which sends the votes and acknowledgements that this write made durable.
      if (error === undefined)
        this.#latest = { boot: this.#latest.boot, sequence, check: checkOf(this.#key, sequence) };
      done(error);
    });
  }

  #keyOf(boot: BootId): number {
    return crc32(`${this.#secret}/${boot}`);
  }
}

/**
 * Starts the history of a store above those of the damaged stores that it replaces. Peers then admit it, and
 * reject a copy of an earlier one (R105).
 */
export function putFirstSequence(batch: Batch, resets: number): void {
  putSequence(batch, resets * sequencesPerStore);
}

function putSequence(batch: Batch, sequence: number): void {
  const value = Buffer.allocUnsafe(8);
  value.writeDoubleLE(sequence);
  batch.put("meta", sequenceRow, value);
}

/** The number of synced writes that a directory contains. */
export function readSequence(engine: Engine): number {
  const value = engine.get("meta", sequenceRow);
  return value === undefined ? 0 : Buffer.from(value).readDoubleLE();
}

function readRuns(engine: Engine): readonly Run[] {
  const value = engine.get("meta", runsRow);
  if (value === undefined) return [];
  return FieldReader.of(value, "runs").list((element) => {
    const f = new FieldReader(element, "run");
    return { boot: f.text(), firstSequence: f.integer(1) };
  });
}

/** A keyed checksum against damage, cheap enough for every sync. It is not authentication. */
function checkOf(key: number, sequence: number): number {
  return mix(mix(key ^ Math.floor(sequence / 2 ** 32)) ^ sequence) >>> 0;
}

function mix(value: number): number {
  const product = Math.imul(value ^ (value >>> 16), 0x9e3779b1);
  return product ^ (product >>> 15);
}
