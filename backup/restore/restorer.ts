/**
 * The pipeline of a restore: check the source, compare it with the cluster, create keyspaces, write.
 * @module
 */

import { basePath, plainText, withAction } from "#proto/responses";
import { plural } from "#runtime";
import { type Api, keyspaceNamesOf } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, hasCode } from "../base/errors.ts";
import { interruptible, type UntilInterrupted } from "../base/interruption.ts";
import { Spool } from "../base/spool.ts";
import { Batcher, checkValueSize, type Write } from "./bulk-put.ts";
import { KeyspaceRestorer, type KeyspaceState } from "./keyspaces.ts";
import type { RestoreOptions } from "./options.ts";
import { type Restored, type RestoredKeyspace, totalOf } from "./result.ts";
import { RevisionFloor } from "./revision-floor.ts";
import type { SourceKeyspace } from "./saved-keyspace.ts";
import { batchesIn, type SavedRow, type SavedRows, type Section, type Sections } from "./section.ts";
import { SortedRows } from "./sorted-rows.ts";
import { StoredRows } from "./stored-rows.ts";
import { mixtureError, Target } from "./target.ts";

const batchesInFlightMax = 4;
/** One more batch may be in flight after each of this many keys, so that a failure at the start costs one. */
const slowStartKeys = 1_000;

/** A batch that is ready to be sent. */
interface Job {
  readonly keys: number;
  run(): Promise<void>;
}

/** Receives how far each phase of a restore is. */
export interface RestoreProgress {
  /** @param total - the keys of the phase; 0 if their number is unknown */
  start(verb: string, total?: number): void;
  advance(keys: number): void;
  /** Removes the progress line, so that other output can follow. */
  hide(): void;
}

/** The operator's part in a restore. */
export interface RestoreOperator {
  readonly progress: RestoreProgress;
  /** Shows the plan of an overwrite, and rejects unless the operator accepts it. */
  confirm(plan: Restored): Promise<void>;
}

/** Whether the cluster has no key in the selection, so that nothing can conflict with a source. */
export async function isSelectionEmpty(context: Environment, options: RestoreOptions): Promise<boolean> {
  const only = options.into ?? options.keyspace;
  for (const name of await keyspaceNamesOf(context.cluster)) {
    const stored = new StoredRows(context, context.cluster.open(), basePath(name));
    if ((only ?? name) === name && !(await stored.isEmpty(options.prefix))) return false;
  }
  return true;
}

/** One restore. Nothing is changed until a section has passed all checks (R81). */
export class Restorer {
  readonly #context: Environment;
  readonly #options: RestoreOptions;
  readonly #operator: RestoreOperator;
  readonly #action: string;
  readonly #keyspaces: KeyspaceRestorer;
  readonly #floor: RevisionFloor;
  readonly #progress: RestoreProgress;
  readonly #untilInterrupted: UntilInterrupted;
  /** The target of each keyspace, by the keyspace's name in the source. */
  readonly #targets = new Map<string, { readonly source: SourceKeyspace; readonly target: Target }>();
  /** The selected keyspaces of the source, also those without a selected key. */
  readonly #found = new Set<string>();
  readonly #withOtherKeys: string[] = [];
  /** The source says that it has every keyspace of its cluster. */
  #isWholeCluster = false;
  #times: Pick<Section, "time" | "asOf"> = { asOf: "" };
  #api: Api | undefined;

  constructor(context: Environment, options: RestoreOptions, operator: RestoreOperator) {
    this.#operator = operator;
    this.#action = `restore-${context.random.hex(6)}`;
    this.#context = context;
    this.#options = options;
    this.#keyspaces = new KeyspaceRestorer(context, options);
    this.#floor = new RevisionFloor(context);
    this.#progress = operator.progress;
    this.#untilInterrupted = interruptible(context);
  }

  /** @throws BackupError; `result` then has what was changed before it */
  async restoreAll(source: Sections): Promise<void> {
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
    await this.#finish();
  }

  /** Like `restoreAll`, for a source of one section that the caller has opened. */
  async restoreOne(section: Section): Promise<void> {
    await this.#restore(section).finally(() => this.#progress.hide());
    await this.#finish();
  }

  /** @throws BackupError if the source lacks the keyspace or the prefix */
  checkFound(): void {
    const { keyspace, prefix } = this.#options;
    const { time, asOf } = this.#times;
    const lacks = (what: string): BackupError =>
      new BackupError(
        "notFound",
        time === undefined ? `the backup has no ${what}` : `the archive has no ${what} at ${asOf}`,
      );
    if (keyspace !== undefined && this.#found.size === 0) throw lacks(`keyspace ${keyspace}`);
    const where = keyspace === undefined ? "" : ` in keyspace ${keyspace}`;
    if (prefix !== undefined && this.#targets.size === 0)
      throw lacks(`key that starts with ${plainText(prefix)}${where}`);
  }

  result(): Restored {
    const keyspaces = [...this.#targets.values()].map(
      ({ source, target: { name, counts, structures } }): RestoredKeyspace => ({
        source,
        name,
        counts,
        warnings: structures.warnings(name),
        ...this.#keyspaces.stateOf(name),
      }),
    );
    const skipped = [...this.#found].filter((name) => !this.#targets.has(name));
    const withOtherKeys = this.#withOtherKeys;
    return {
      ...this.#times,
      options: this.#options,
      action: this.#action,
      keyspaces,
      skipped,
      withOtherKeys,
    };
  }

  async #restore(section: Section): Promise<void> {
    const { prefix, into, overwrite, merge, dryRun } = this.#options;
    this.#times =
      section.time === undefined ? { asOf: section.asOf } : { time: section.time, asOf: section.asOf };
    for (const { name } of section.keyspaces) this.#found.add(name);
    this.#isWholeCluster = section.configuration !== undefined && section.configuration.only === undefined;
    if (into !== undefined && this.#found.size > 1)
      throw new BackupError(
        "usage",
        `restore: --into needs one keyspace; pass --keyspace with one of ${[...this.#found].join(", ")}`,
      );
    // A keyspace without the prefix is left out, so that a wrong prefix never makes an overwrite delete it.
    const keyspaces = section.keyspaces.filter(({ rows }) => prefix === undefined || rows.keys > 0);
    await this.#check(keyspaces);
    if (keyspaces.length === 0) return;
    for (const { target } of this.#targets.values())
      target.exactPrefix = section.isConsistent ? (prefix ?? "") : undefined;
    await this.#floor.check(section.lastRevision);
    const keys = keyspaces.reduce((sum, { rows }) => sum + rows.keys, 0);
    if (overwrite === true) return this.#makeEqual(section, keyspaces, keys);
    if (merge !== true) {
      const [other] = await this.#otherKeyspaces();
      if (other !== undefined)
        throw mixtureError(
          `keyspace ${other} has keys, but is not in the source`,
          `delete that keyspace and pass --overwrite, or select another with --keyspace`,
        );
      const hasKeys = [...this.#targets.values()].some(({ target }) => !target.wasEmpty);
      if (hasKeys) return this.#makeEqual(section, keyspaces, keys);
    }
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
    await checkValueSize(
      context.cluster,
      bytes,
      `the value of ${plainText(key)} in keyspace ${heaviest.name}`,
    );
    await this.#keyspaces.inspect(keyspaces);
    this.#api ??= withAction(context.cluster.open(), this.#action);
    for (const source of keyspaces) {
      if (this.#targets.has(source.name)) continue;
      const target = new Target(context, this.#api, this.#options.into ?? source.name);
      if (this.#keyspaces.stateOf(target.name).state === "found") await target.inspect(this.#options.prefix);
      this.#targets.set(source.name, { source, target });
    }
  }

  async #prepare(keyspaces: readonly SourceKeyspace[]): Promise<void> {
    if (this.#options.dryRun === true) return;
    const inState = (state: KeyspaceState["state"]): readonly string[] =>
      keyspaces
        .map(({ name }) => this.#options.into ?? name)
        .filter((name) => this.#keyspaces.stateOf(name).state === state);
    await this.#keyspaces.create(keyspaces);
    await this.#floor.raiseIfAllowed([...inState("found"), ...inState("created")]);
    this.#floor.warnOnce();
    for await (const _ of this.#untilInterrupted(this.#keyspaces.split(keyspaces)));
  }

  async #finish(): Promise<void> {
    const { prefix, overwrite, merge, dryRun } = this.#options;
    if (overwrite !== true && merge !== true) {
      const { raced } = totalOf(this.result());
      if (raced === 0) return;
      const what = `clients have written ${plural(raced, "key")} of the source during the restore, which kept their values`;
      throw new BackupError("failed", `${what}\n  to replace those, stop the clients and pass --overwrite`);
    }
    for (const { target } of merge === true ? this.#targets.values() : [])
      if (await target.hasOtherKeys(prefix, dryRun !== true)) this.#withOtherKeys.push(target.name);
    this.#withOtherKeys.push(...(await this.#otherKeyspaces()));
  }

  /** The keyspaces with keys that a source lacks, although it and the selection are a whole cluster. */
  async #otherKeyspaces(): Promise<readonly string[]> {
    const { keyspace, prefix, into } = this.#options;
    if (!this.#isWholeCluster || (keyspace ?? prefix ?? into) !== undefined) return [];
    const { cluster } = this.#context;
    const others: string[] = [];
    for (const name of await keyspaceNamesOf(cluster)) {
      const stored = new StoredRows(this.#context, cluster.open(), basePath(name));
      if (!this.#found.has(name) && !(await stored.isEmpty())) others.push(name);
    }
    return others;
  }

  async *#missingJobs(section: Section): AsyncIterable<Job> {
    const merges = this.#options.merge === true;
    for await (const { keyspace, rows } of batchesIn(section, batchesInFlightMax)) {
      const target = this.#targets.get(keyspace)?.target;
      const run = async (): Promise<void> => {
        const writes = (await target?.planMissing(rows, !this.#floor.isNeeded)) ?? [];
        if (this.#options.dryRun !== true) await target?.write(writes, merges);
      };
      yield { keys: rows.length, run };
    }
  }

  /**
   * The plan is complete and stored before the first change, so a refusal changes nothing, and the user
   * confirms exactly what an overwrite does.
   */
  async #makeEqual(section: Section, keyspaces: readonly SourceKeyspace[], keys: number): Promise<void> {
    const plan = new Spool(this.#context.temporary, "");
    try {
      await this.#plan(section, keys, plan);
      if (this.#options.dryRun === true) return;
      // A full keyspace would accept the deletes and reject the puts.
      for (const { target } of this.#targets.values())
        if (target.counts.planned > target.counts.extra) this.#keyspaces.checkRoom(target.name);
      if (this.#options.overwrite === true) await this.#confirm();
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
    const { prefix, overwrite = false, dryRun } = this.#options;
    const sorter = new SortedRows(this.#context.temporary);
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
        const planned = target.planEqual(rowsOf(name), prefix, overwrite);
        for await (const writes of this.#untilInterrupted(planned))
          if (dryRun !== true)
            await plan.add(writes.map((write) => ({ number, text: JSON.stringify(write) })));
      }
    } catch (error) {
      if (overwrite || !hasCode(error, "forbidden")) throw error;
      const what = "this token may not list the selected keys, so they cannot be compared with the source";
      throw new BackupError("failed", `${what}: pass its --keyspace and --prefix, or --merge`);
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
    const result = this.result();
    if (result.keyspaces.every(({ counts, state }) => counts.planned === 0 && state === "found")) return;
    await this.#operator.confirm(result);
  }

  /**
   * Runs jobs concurrently. After a failure it starts no more, and waits for those in flight, whose writes
   * must be counted (R81).
   */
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
    batch === undefined || to === undefined
      ? []
      : [{ keys: batch.length, run: () => to.write(batch, false) }];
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
