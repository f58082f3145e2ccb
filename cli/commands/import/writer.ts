import { batchesOf, type Environment, interruptible, isExpired, putAll, WrittenStructures } from "#backup";
import { plural } from "#runtime";
import { newAction, withAction } from "../../api/action.ts";
import type { KeyProgress } from "../../output/key-progress.ts";
import type { Replacements } from "./replacements.ts";
import { type BatchRow, batchRowOf, type NumberedRow, type Source } from "./source.ts";

/** Writes rows in order, and knows after a failure which of them were written. */
export class Writer {
  imported = 0;
  expired = 0;
  readonly structures: WrittenStructures = new WrittenStructures();
  readonly #environment: Environment;
  readonly #base: string;
  readonly #replacements: Replacements;
  /** Every row up to this number is written, expired or left out. */
  #completeTo = 0;
  /** Numbers of rows in the batch that failed. */
  readonly #written: number[] = [];
  readonly #unknown: number[] = [];

  /** @param base - the keyspace's path */
  constructor(environment: Environment, base: string, replacements: Replacements) {
    this.#environment = environment;
    this.#base = base;
    this.#replacements = replacements;
  }

  /** @throws BackupError, and the errors of `rows` */
  async write(rows: AsyncIterable<NumberedRow>, progress: KeyProgress): Promise<void> {
    const api = withAction(this.#environment.cluster.open(), newAction("import"));
    const untilInterrupted = interruptible(this.#environment);
    for await (const batch of untilInterrupted(batchesOf(this.#live(rows)))) {
      await this.#replacements.countBeforeWrite(batch);
      const { outcomes, error } = await putAll(this.#environment, api, this.#base, batch);
      for (const [i, { key, number }] of batch.entries()) {
        const kind = outcomes[i]?.kind;
        if (kind === "written") this.imported += 1;
        if (kind === "written" || kind === "unknown") this.structures.add(key);
        if (error === undefined) this.#completeTo = number;
        else if (kind === "written") this.#written.push(number);
        else if (kind === "unknown") this.#unknown.push(number);
      }
      if (error !== undefined) throw error;
      progress.advance(batch.length);
    }
  }

  /** What was written before a failure. */
  describe(unit: Source["unit"]): string {
    const isCertain = this.#unknown.length === 0;
    if (this.imported === 0 && isCertain) return "nothing was imported";
    const imported = `imported ${plural(this.imported, "key")}`;
    if (unit === undefined)
      return isCertain ? imported : `${imported}; ${this.#unknown.length} more may have been written`;
    const complete = this.#completeTo === 0 ? [] : [[1, this.#completeTo] as const];
    const written = this.imported === 0 ? "" : ` from ${rangesText(unit, this.#written, complete)}`;
    const unknown = isCertain ? "" : `; ${rangesText(unit, this.#unknown)} may have been written`;
    return `${imported}${written}${unknown}; no other ${unit} was written`;
  }

  async *#live(rows: AsyncIterable<NumberedRow>): AsyncIterable<BatchRow> {
    for await (const numbered of rows) {
      if (isExpired(numbered.row, this.#environment.clock)) this.expired += 1;
      else yield batchRowOf(numbered);
    }
  }
}

/**
 * `lines 1-3, 5`
 * @param before - ranges that precede `numbers`
 */
function rangesText(
  unit: string,
  numbers: readonly number[],
  before: readonly (readonly [number, number])[] = [],
): string {
  const ranges = [...before];
  for (const number of numbers) {
    const last = ranges.at(-1);
    if (last?.[1] === number - 1) ranges[ranges.length - 1] = [last[0], number];
    else ranges.push([number, number]);
  }
  const text = ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(", ");
  return `${unit}${/^\d+$/.test(text) ? "" : "s"} ${text}`;
}
