/** R81: a restore writes nothing until it has verified its source, and counts only what it wrote. @module */
import {
  archiveSections,
  BackupError,
  openArchive,
  type Restored,
  type RestoreOptions,
  Restorer,
  totalOf,
} from "#backup";
import type { RestoreOperator } from "#backup/testing";
import { DamageError, rangesOf, recordedCoverage } from "#backup/testing";
import type { Random } from "#runtime";
import { isAbsentDelete } from "../../checker/past/ledger.ts";
import type { Timeline } from "../../checker/past/timeline.ts";
import { Violation } from "../../checker/violation.ts";
import { pickOne } from "../../workload/choices.ts";
import type { FocusedRun } from "../run.ts";
import { ClientProcess } from "./client-process.ts";
import { storeOf } from "./faulty-store.ts";
import { lateMsMax } from "./request-faults.ts";
import type { Site } from "./site.ts";

/** Covers the latency of a write, from which a restored TTL counts, and a restore's own tolerance. */
export const expiryErrorMs = 5_000;
export const silentOperator: RestoreOperator = {
  progress: { start() {}, advance() {}, hide() {} },
  confirm: () => Promise.resolve(),
};

/** Overwrites a cluster with a random time of an archive, of which one object may be damaged. */
export class RestoreDrill {
  readonly #run: FocusedRun;
  readonly #source: Timeline;
  readonly #target: Site;
  readonly #objects: ReadonlyMap<string, Uint8Array>;
  readonly #random: Random;
  #attempts = 0;

  constructor(run: FocusedRun, source: Timeline, target: Site, objects: ReadonlyMap<string, Uint8Array>) {
    this.#run = run;
    this.#source = source;
    this.#target = target;
    this.#objects = objects;
    this.#random = run.world.random.fork("restore");
  }

  /** Only the first attempt meets damage. @returns undefined if the restore has failed @throws Violation */
  async attempt(): Promise<true | undefined> {
    const run = this.#run;
    const { ledger } = this.#target.timeline;
    const store = storeOf(this.#objects);
    const archive = await openArchive(store);
    // A restore would also try the times that a recorded loss has taken, but no report lists them (R94).
    const listed = rangesOf(recordedCoverage(archive.index, archive.tail?.head.untilMicros ?? 0));
    const { fromMicros, toMicros } = pickOne(this.#random, listed);
    const micros = fromMicros + this.#random.below(toMicros - fromMicros + 1);
    if (++this.#attempts === 1) damageOne(this.#random, store.objects);
    const environment = this.#target.environmentFor(new ClientProcess(run, `restore ${this.#attempts}`));
    const options: RestoreOptions = { overwrite: true };
    const restorer = new Restorer(environment, options, silentOperator);
    const serial = ledger.changeCount;
    const failure = await restorer.restoreAll(archiveSections(environment, archive, micros, options)).then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof BackupError) return error;
        throw error;
      },
    );
    run.note(
      `the restore of ${micros} has ${failure === undefined ? "ended" : `failed: ${failure.message}`}`,
    );
    const result = restorer.result();
    if (totalOf(result).unknown > 0) await run.sleep(lateMsMax);
    const writes = this.#writesSince(serial);
    if (failure instanceof DamageError) {
      if (writes > 0)
        throw new Violation("a restore checks before it writes", `${writes} keys: ${failure.message}`);
      run.count("restores rejected for damage");
    }
    this.#checkCounts(result, writes);
    if (failure !== undefined) return undefined;
    this.#checkState(result, micros);
    return true;
  }

  #writesSince(serial: number): number {
    const { timeline } = this.#target;
    const changes = timeline.lives.flatMap((life) => [...timeline.changesOf(life).values()].flat());
    return changes.filter((one) => one.serial >= serial && one.kind !== "expire" && !isAbsentDelete(one))
      .length;
  }

  #checkCounts(result: Restored, writes: number): void {
    const { restored, deleted, unknown } = totalOf(result);
    const counted = restored + deleted;
    this.#run.count("keys that a restore wrote", writes);
    if (counted <= writes && writes <= counted + unknown) return;
    const what = `it has written ${writes} keys, and reports ${counted}, and ${unknown} as unknown`;
    throw new Violation("a restore counts what it wrote", what);
  }

  /** A restore leaves alone the keyspaces that its source lacks. */
  #checkState({ keyspaces }: Restored, micros: number): void {
    const { timeline } = this.#target;
    const all = timeline.stateAt(Number.POSITIVE_INFINITY, timeline.ledger.changeCount);
    const state = new Map([...all].filter(([name]) => keyspaces.some((one) => one.name === name)));
    const expiredMs = this.#run.world.clock.wallMicros() / 1_000 + this.#run.clockErrorMs;
    const why = this.#source.difference(state, micros, { expiredMs, expiryErrorMs });
    if (why !== undefined)
      throw new Violation("a restore gives a state of its source", `at ${micros}: ${why}`);
    this.#run.count("restores into a cluster");
  }
}

/** Deletes a segment or an object of a base, or cuts it short. */
function damageOne(random: Random, objects: Map<string, Uint8Array>): void {
  const [name, bytes] = pickOne(
    random,
    [...objects].filter(([one]) => one.includes("/")),
  );
  if (random.chance(0.5)) objects.delete(name);
  else objects.set(name, bytes.subarray(0, random.below(bytes.length)));
}
