/**
 * The pipeline of a restore: check the source, compare it with the cluster, create keyspaces, write.
 * @module
 */
import { newAction, withAction } from "../../api/action.ts";
import { type Api, openApi } from "../../api/api.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import {
  Batcher,
  checkValueSize,
  interruptible,
  type UntilInterrupted,
  type Write,
  withProgress,
} from "../data/bulk-put.ts";
import { Spool } from "../data/spool.ts";
import { undoLine } from "../data/undo-line.ts";
import { KeyspaceRestorer } from "./restore-keyspaces.ts";
import type { RestoreOptions } from "./restore-options.ts";
import { RestoreProgress } from "./restore-progress.ts";
import { failureText, planText, type Restored, type RestoredKeyspace } from "./restore-report.ts";
import { Target } from "./restore-target.ts";
import type { SourceKeyspace } from "./saved-keyspace.ts";
import { batchesIn, type SavedRow, type SavedRows, type Section } from "./section.ts";
import { SortedRows } from "./sorted-rows.ts";

const batchesInFlightMax = 4;
/** One more batch may be in flight after each of this many keys, so that a failure at the start costs one. */
const slowStartKeys = 1_000;

/** Opens a source. It reports the keys that it has checked to `onKeys`. */
export type Source = (onKeys: (keys: number) => void) => AsyncIterable<Section>;

/**
 * Restores a source. Nothing is changed until a section has passed all checks (R81).
 * @throws CommandError, which says what was changed before the failure
 */
export async function restoreFrom(
  context: Context,
  source: Source,
  options: RestoreOptions,
): Promise<Restored> {
  const restorer = new Restorer(context, options);
  try {
    await restorer.restoreAll(source);
  } catch (error) {
    throw withProgress(error, failureText(restorer.result()));
  }
  restorer.checkFound();
  return restorer.result();
}

/** A batch that is ready to be sent. */
interface Job {
  readonly keys: number;
  run(): Promise<void>;
}

class Restorer {
  readonly #context: Context;
  readonly #options: RestoreOptions;
  readonly #action = newAction("restore");
  readonly #keyspaces: KeyspaceRestorer;
  readonly #progress: RestoreProgress;
  readonly #untilInterrupted: UntilInterrupted;
  /** By the keyspace's name in the source. */
  readonly #targets = new Map<string, { readonly source: SourceKeyspace; readonly target: Target }>();
  /** The selected keyspaces of the source, also those without a selected key. */
  readonly #found = new Set<string>();
  #times: Pick<Section, "time" | "asOf"> = { asOf: "" };
  #api: Api | undefined;

  constructor(context: Context, options: RestoreOptions) {
    this.#context = context;
    this.#options = options;
    this.#keyspaces = new KeyspaceRestorer(context, options.into);
    this.#progress = new RestoreProgress(context.io);
    this.#untilInterrupted = interruptible(context);
  }

  async restoreAll(source: Source): Promise<void> {
    const progress = this.#progress;
    try {
      progress.start("checked");
      for await (const section of this.#untilInterrupted(source((keys) => progress.advance(keys)))) {
        progress.hide();
        await this.#restore(section);
        progress.start("checked");
      }
    } finally {
      progress.hide();
    }
    await this.#keyspaces.startHistory();
  }

  /** @throws CommandError if the source lacks the keyspace or the prefix */
  checkFound(): void {
    const { keyspace, prefix } = this.#options;
    const { time, asOf } = this.#times;
    const lacks = (what: string): CommandError =>
      new CommandError(
        exitCodes.notFound,
        time === undefined ? `the backup has no ${what}` : `the archive has no ${what} at ${asOf}`,
      );
    if (keyspace !== undefined && this.#found.size === 0) throw lacks(`keyspace ${keyspace}`);
    const where = keyspace === undefined ? "" : ` in keyspace ${keyspace}`;
    if (prefix !== undefined && this.#targets.size === 0)
      throw lacks(`key that starts with ${plainText(prefix)}${where}`);
  }

  result(): Restored {
    const keyspaces = [...this.#targets.values()].map(
      ({ source, target: { name, counts } }): RestoredKeyspace => ({
        source,
        name,
        counts,
        ...this.#keyspaces.stateOf(name),
      }),
    );
    const skipped = [...this.#found].filter((name) => !this.#targets.has(name));
    const [options, action] = [this.#options, this.#action];
    const undo = keyspaces
      .filter(({ hasHistory, counts }) => hasHistory && counts.restored + counts.deleted + counts.unknown > 0)
      .map(({ name }) => undoLine(this.#context, { prefix: options.prefix ?? "", action }, name));
    return {
      ...this.#times,
      options,
      action,
      keyspaces,
      skipped,
      undo: options.overwrite === true ? undo : [],
    };
  }

  async #restore(section: Section): Promise<void> {
    const { prefix, into, overwrite, dryRun } = this.#options;
    this.#times =
      section.time === undefined ? { asOf: section.asOf } : { time: section.time, asOf: section.asOf };
    for (const { name } of section.keyspaces) this.#found.add(name);
    if (into !== undefined && this.#found.size > 1)
      throw new UsageError(
        `restore: --into needs one keyspace; pass --keyspace with one of ${[...this.#found].join(", ")}`,
      );
    // A keyspace without the prefix is left out, so that a wrong prefix never makes an overwrite delete it.
    const keyspaces = section.keyspaces.filter(({ rows }) => prefix === undefined || rows.keys > 0);
    await this.#check(keyspaces);
    if (keyspaces.length === 0) return;
    const keys = keyspaces.reduce((sum, { rows }) => sum + rows.keys, 0);
    if (overwrite === true) return this.#overwrite(section, keyspaces, keys);
    await this.#prepare(keyspaces);
    this.#progress.start(dryRun === true ? "compared" : "processed", keys);
    await this.#runAll(this.#missingJobs(section));
  }

  /** Checks that the cluster accepts the values, and finds the keyspace for each of the source's. */
  async #check(keyspaces: readonly SourceKeyspace[]): Promise<void> {
    const context = this.#context;
    const [heaviest] = keyspaces.toSorted((a, b) => b.rows.largest.bytes - a.rows.largest.bytes);
    if (heaviest === undefined) return;
    const { bytes, key } = heaviest.rows.largest;
    await checkValueSize(context, bytes, `the value of ${plainText(key)} in keyspace ${heaviest.name}`);
    await this.#keyspaces.inspect(keyspaces);
    this.#api ??= withAction(openApi(context), this.#action);
    for (const source of keyspaces) {
      if (this.#targets.has(source.name)) continue;
      const target = new Target(context, this.#api, this.#options.into ?? source.name);
      if (this.#keyspaces.stateOf(target.name).state === "found") await target.inspect(this.#options.prefix);
      this.#targets.set(source.name, { source, target });
    }
  }

  async #prepare(keyspaces: readonly SourceKeyspace[]): Promise<void> {
    if (this.#options.dryRun === true) return;
    await this.#keyspaces.create(keyspaces);
    for await (const _ of this.#untilInterrupted(this.#keyspaces.split(keyspaces)));
  }

  async *#missingJobs(section: Section): AsyncIterable<Job> {
    for await (const { keyspace, rows } of batchesIn(section)) {
      const target = this.#targets.get(keyspace)?.target;
      const run = async (): Promise<void> => {
        const writes = (await target?.planMissing(rows)) ?? [];
        if (this.#options.dryRun !== true) await target?.write(writes, false);
      };
      yield { keys: rows.length, run };
    }
  }

  /** The plan is complete and stored before the first change, so the user confirms exactly what is done. */
  async #overwrite(section: Section, keyspaces: readonly SourceKeyspace[], keys: number): Promise<void> {
    const plan = new Spool("");
    try {
      await this.#plan(section, keys, plan);
      if (this.#options.dryRun === true) return;
      // A full keyspace would accept the deletes and reject the puts.
      for (const { target } of this.#targets.values())
        if (target.counts.planned > target.counts.extra) this.#keyspaces.checkRoom(target.name);
      await this.#confirm();
      await this.#prepare(keyspaces);
      const targets = this.#targetsByName().map(([, target]) => target);
      this.#progress.start(
        "processed",
        targets.reduce((sum, { counts }) => sum + counts.planned, 0),
      );
      await this.#runAll(plannedJobs(plan, targets));
    } finally {
      await plan.clear();
    }
  }

  /** Adds each write to `plan`, with the position of its keyspace in `#targetsByName` as its number. */
  async #plan(section: Section, keys: number, plan: Spool): Promise<void> {
    const { prefix, dryRun } = this.#options;
    const sorter = new SortedRows();
    try {
      this.#progress.start("sorted", keys);
      for await (const some of section.isSorted ? [] : this.#untilInterrupted(section.rows())) {
        for (const row of some?.rows ?? []) sorter.set(some?.keyspace ?? "", row.key, row);
        await sorter.spill();
        this.#progress.advance(some?.rows.length ?? 0);
      }
      this.#progress.start("compared", keys);
      const rowsOf = byKeyspace(section.isSorted ? section.rows() : sorter.rows(), this.#progress);
      for (const [number, [name, target]] of this.#targetsByName().entries()) {
        for await (const writes of this.#untilInterrupted(target.planOverwrite(rowsOf(name), prefix)))
          if (dryRun !== true)
            await plan.add(writes.map((write) => ({ number, text: JSON.stringify(write) })));
      }
    } finally {
      this.#progress.hide();
      await sorter.close();
    }
  }

  #targetsByName(): readonly (readonly [string, Target])[] {
    return [...this.#targets]
      .map(([name, { target }]) => [name, target] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }

  async #confirm(): Promise<void> {
    const { io } = this.#context;
    const result = this.result();
    if (result.keyspaces.every(({ counts, state }) => counts.planned === 0 && state === "found")) return;
    io.err(planText(result));
    if (this.#options.isConfirmed === true) return;
    const answer = await io.ask("Overwrite these keys? [y/N] ");
    if (answer === undefined)
      throw new UsageError("restore: --overwrite replaces and deletes keys: confirm with --yes");
    if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "cancelled");
  }

  /** After a failure it starts no job, and waits for those in flight, whose writes must be counted (R81). */
  async #runAll(jobs: AsyncIterable<Job>): Promise<void> {
    const running = new Set<Promise<void>>();
    const errors: unknown[] = [];
    let keys = 0;
    try {
      for await (const job of this.#untilInterrupted(jobs)) {
        if (errors.length > 0) break;
        const done: Promise<void> = job
          .run()
          .then(
            () => {
              keys += job.keys;
              this.#progress.advance(job.keys);
            },
            (error: unknown) => void errors.push(error),
          )
          .finally(() => running.delete(done));
        running.add(done);
        while (running.size >= Math.min(batchesInFlightMax, 1 + Math.floor(keys / slowStartKeys)))
          await Promise.race(running);
      }
    } finally {
      await Promise.all(running);
    }
    if (errors.length > 0) throw errors[0];
  }
}

/** Splits sorted rows into those of each keyspace. The keyspaces must be read in order, each to its end. */
function byKeyspace(
  sorted: AsyncIterable<SavedRows | undefined>,
  progress: RestoreProgress,
): (name: string) => AsyncIterable<readonly SavedRow[]> {
  const iterator = sorted[Symbol.asyncIterator]();
  let next: IteratorResult<SavedRows | undefined> = { value: undefined };
  return async function* (name) {
    for (; next.done !== true; next = await iterator.next()) {
      if (next.value === undefined) continue;
      if (next.value.keyspace > name) return;
      progress.advance(next.value.rows.length);
      if (next.value.keyspace === name) yield next.value.rows;
    }
  };
}

async function* plannedJobs(plan: Spool, targets: readonly Target[]): AsyncIterable<Job> {
  const batcher = new Batcher<Write>();
  let target: Target | undefined;
  const jobs = (batch: readonly Write[] | undefined, to = target): readonly Job[] =>
    batch === undefined || to === undefined ? [] : [{ keys: batch.length, run: () => to.write(batch, true) }];
  for await (const lines of plan.lines()) {
    for (const { number, text } of lines) {
      if (targets[number] !== target) yield* jobs(batcher.take());
      target = targets[number];
      const full = batcher.add(JSON.parse(text));
      if (full !== undefined) yield* jobs(full);
    }
  }
  yield* jobs(batcher.take());
}
