/** R80: whatever an archive reports as restorable restores to a state that the cluster had. @module */

import {
  archiveSections,
  BackupError,
  checkArchive,
  type Environment,
  openArchive,
  type TimeRange,
} from "#backup";
import type { Archive } from "#backup/testing";
import type { ApiType } from "#proto";
import type { Random } from "#runtime";
import type { CopiedRow, State, Timeline } from "../../checker/past/timeline.ts";
import { Violation } from "../../checker/violation.ts";
import { pickOne, pickSome } from "../../workload/choices.ts";
import type { FocusedRun } from "../run.ts";
import { type FaultyStore, storeOf } from "./faulty-store.ts";

const check = "a restorable time restores";
/** Of the states that the store has had, this many are audited besides the last. */
const versionsAudited = 8;

/** Restores in memory, from the objects that the store had at some moment. It takes no virtual time. */
export class Audit {
  readonly #run: FocusedRun;
  readonly #source: Timeline;
  readonly #environment: Environment;
  readonly #random: Random;

  constructor(run: FocusedRun, source: Timeline, environment: Environment) {
    this.#run = run;
    this.#source = source;
    this.#environment = environment;
    this.#random = run.world.random.fork("audit");
  }

  /** After the loss of an object a restore may fail, but never give another state. @throws Violation */
  async checkVersions({ versions, intactVersions = versions.length }: FaultyStore): Promise<void> {
    const numbered = [...versions.entries()];
    for (const [number, objects] of [
      ...pickSome(this.#random, numbered, versionsAudited),
      ...numbered.slice(-1),
    ]) {
      const isIntact = number < intactVersions;
      const onFailure = (error: unknown): void => {
        if (!(error instanceof BackupError)) throw error;
        if (isIntact) throw new Violation(check, `after change ${number} of the store: ${error.message}`);
      };
      const archive = await openArchive(storeOf(objects));
      const [damage] = isIntact ? (await checkArchive(archive)).damage : [];
      if (damage !== undefined) throw new Violation("an archive names only what it holds", damage);
      this.#run.count("gaps audited", archive.gaps().length);
      for (const micros of archive.restorableRanges().flatMap((range) => this.#timesOf(range)))
        await this.#checkTime(archive, micros, undefined).catch(onFailure);
      const names = archive.index.spans.map(({ keyspace }) => keyspace.name);
      for (const only of pickSome(this.#random, names, 1)) {
        for (const range of archive.restorableRanges(only))
          await this.#checkTime(archive, this.#timeIn(range), only).catch(onFailure);
      }
    }
  }

  /**
   * Restores times that the cluster lists for an archive (R94). A record is a moment old, so pruned times do
   * not count.
   * @returns false if one of them cannot be restored
   * @throws Violation if one has a wrong state
   */
  async isTrue(record: ApiType<"Archive">, objects: ReadonlyMap<string, Uint8Array>): Promise<boolean> {
    const archive = await openArchive(storeOf(objects));
    const { restorable: { from = 0, to = 0 } = {}, gaps, gap_count: gapCount } = record;
    // A record lists only the latest gaps.
    const listedFrom = gaps.length === gapCount ? from : (gaps[0]?.from ?? to);
    const range = { fromMicros: Math.max(listedFrom, archive.index.startMicros), toMicros: to };
    const edges = gaps.flatMap((gap) => [gap.from - 1, gap.to + 1]);
    const isListed = (micros: number): boolean =>
      range.fromMicros <= micros &&
      micros <= range.toMicros &&
      !gaps.some((gap) => gap.from <= micros && micros <= gap.to);
    try {
      for (const micros of [...this.#timesOf(range), ...edges].filter(isListed))
        await this.#checkTime(archive, micros, undefined);
      return true;
    } catch (error) {
      if (error instanceof BackupError) return false;
      throw error;
    }
  }

  #timesOf(range: TimeRange): readonly number[] {
    return [range.fromMicros, this.#timeIn(range), range.toMicros];
  }

  /** A commit time or the time just before one, since a wrong state often lasts only that long. */
  #timeIn({ fromMicros, toMicros }: TimeRange): number {
    const times = this.#source.ledger.transactions.flatMap(({ micros }) => [micros - 1, micros]);
    return pickOne(this.#random, [toMicros, ...times.filter((one) => fromMicros <= one && one <= toMicros)]);
  }

  async #checkTime(archive: Archive, micros: number, keyspace: string | undefined): Promise<void> {
    const state = await this.#restore(archive, micros, keyspace);
    // A base omits what has expired by its node's clock, which may be ahead of the base's time.
    const expiredMs = micros / 1_000 + this.#run.clockErrorMs;
    const only = keyspace === undefined ? {} : { only: [keyspace] };
    const why = this.#source.difference(state, micros, { expiredMs, ...only });
    if (why !== undefined) throw new Violation(check, `at ${micros}: ${why}`);
    this.#run.count("times restored in memory");
  }

  async #restore(archive: Archive, micros: number, keyspace: string | undefined): Promise<State> {
    const state = new Map<string, Map<string, CopiedRow>>();
    for await (const section of archiveSections(this.#environment, archive, micros, { keyspace })(() => {})) {
      for (const { name } of section.keyspaces) state.set(name, new Map());
      for await (const some of section.rows()) {
        for (const { key, value, expiresMs } of some?.rows ?? [])
          state.get(some?.keyspace ?? "")?.set(String(key), { value: String(value), expiresMs });
      }
    }
    return state;
  }
}
