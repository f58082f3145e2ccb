/**
 * Brings a standby from its position to a later state of the archive.
 * @module
 */
import { createHash } from "node:crypto";
import { formatTime } from "#proto/times";
import { invariant } from "#runtime";
import { includes, lifeOf, rangesOf, type Span } from "../archive/archive-index.ts";
import { readIntactPlan } from "../archive/intact-plan.ts";
import { DamageError } from "../archive/objects.ts";
import { rejectIfPruned } from "../archive/pruned.ts";
import type { Archive, Plan, PlannedKeyspace } from "../archive/reader.ts";
import type { ArchivedTransaction } from "../archive/segments.ts";
import { keyspaceNamesOf } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import { checkValueSize } from "../restore/bulk-put.ts";
import { RowSummary } from "../restore/saved-keyspace.ts";
import { isAfter, type Place, placeAfter } from "./position.ts";
import type { Position } from "./state.ts";
import { type Change, type Progress, putOf, type StandbyTarget } from "./target.ts";

type Load = NonNullable<Position["load"]>;

/** A load whose objects have been verified. */
interface PlannedLoad {
  readonly plan: Plan;
  /** The load's progress before its first part. */
  readonly start: Load;
}

/** The keyspaces whose changes are applied, by span, each from a time on. */
type Selection = ReadonlyMap<number, { readonly name: string; readonly afterMicros: number }>;

/** The keyspaces of a load. */
interface Division {
  /** The keyspaces that are loaded from their bases. */
  readonly fresh: readonly PlannedKeyspace[];
  readonly selection: Selection;
  /** The load needs the transactions after this time. */
  readonly afterMicros: number;
}

/** The archive cannot lead from the standby's position to a later state. Only a reload can. */
export class GapError extends BackupError {
  constructor(message: string) {
    super("failed", message);
  }
}

export interface Replay {
  readonly context: Environment;
  readonly archive: Archive;
  readonly target: StandbyTarget;
  /** Throws `Stopped` after a signal. */
  readonly checkStop: () => void;
  /** The keyspaces get the options of the archive's configuration after their load. */
  readonly withConfiguration?: boolean;
}

/**
 * Applies what the archive has after the position, up to its next change of keyspaces.
 * @returns false if it has nothing
 * @throws GapError
 */
export async function advance(replay: Replay): Promise<boolean> {
  try {
    return await step(replay);
  } catch (error) {
    if (error instanceof DamageError) await rejectIfPruned(replay.archive, error);
    throw error;
  }
}

async function step(replay: Replay): Promise<boolean> {
  const { archive, target } = replay;
  const { time, load: progress } = target.position;
  if (progress !== undefined || time === undefined) {
    await resumeLoad(replay, progress);
    return true;
  }
  const held = spansAt(archive, time);
  const next = archive.restorableRanges().find(({ toMicros }) => toMicros > time);
  if (next === undefined) {
    if (archive.tailDamage !== undefined) throw archive.tailDamage;
    return false;
  }
  const untilMicros = Math.min(next.toMicros, lastMicrosOfSpans(archive, time));
  const isContiguous = next.fromMicros <= time + 1;
  if (isContiguous && untilMicros > time) {
    const selection = new Map(held.map(({ id, keyspace }) => [id, { name: keyspace.name, afterMicros: 0 }]));
    await applyTransactions(replay, selection, untilMicros, { phase: "following" });
  } else {
    await load(replay, await planLoad(replay, Math.max(next.fromMicros, time + 1), time));
  }
  return true;
}

/**
 * The keyspaces that a standby holds at a time.
 * @throws GapError if that time is pruned, or if the segments that led to it were lost and others took their
 * place
 */
function spansAt({ index, store, tail }: Archive, micros: number | undefined): readonly Span[] {
  if (micros === undefined) return [];
  if (micros < index.startMicros)
    throw new GapError(`the changes after ${formatTime(micros)} are pruned from ${store.location}`);
  const untilMicros = tail?.head.untilMicros ?? 0;
  if (micros <= untilMicros && !rangesOf({ index, untilMicros }).some((range) => includes(range, micros)))
    throw new GapError(`${store.location} has lost the state at ${formatTime(micros)}`);
  return index.spans.filter((span) => includes(lifeOf(span), micros));
}

/** The last time with the same keyspaces as `micros`. */
function lastMicrosOfSpans({ index }: Archive, micros: number): number {
  const changes = index.spans.flatMap(({ afterMicros, end }) => [afterMicros, end?.goneMicros ?? 0]);
  return changes.reduce((last, at) => (at >= micros ? Math.min(last, at) : last), Number.MAX_SAFE_INTEGER);
}

/**
 * Divides a plan's keyspaces into those that continue from `fromMicros`, and those that need their base.
 * @throws GapError if the archive lacks changes of a keyspace that the standby holds
 */
function divide(archive: Archive, plan: Plan, fromMicros: number | undefined): Division {
  invariant(plan.timeMicros > (fromMicros ?? 0), "a load leads to a later state (R82)");
  const held = spansAt(archive, fromMicros);
  const fresh = plan.keyspaces.filter(({ span }) => !held.some(({ id }) => id === span));
  const freshSpans = archive.index.spans.filter(({ id }) => fresh.some(({ span }) => span === id));
  const broken = freshSpans.find((span) => held.some((earlier) => isResumedBy(earlier, span)));
  if (broken !== undefined) {
    const { keyspace, cause } = broken;
    const period = `from ${formatTime(fromMicros ?? 0)} to ${formatTime(plan.timeMicros)}`;
    const why =
      cause === "recovered" ? "its source was recovered" : "changes were dropped before they were archived";
    throw new GapError(`${archive.store.location} has a gap ${period} in keyspace ${keyspace.name}: ${why}`);
  }
  const selection: Selection = new Map(
    plan.keyspaces.map((one) => {
      const afterMicros = fresh.includes(one) ? one.base.afterMicros : (fromMicros ?? 0);
      return [one.span, { name: one.name, afterMicros }];
    }),
  );
  const afterMicros = Math.min(plan.timeMicros, ...[...selection.values()].map((one) => one.afterMicros));
  return { fresh, selection, afterMicros };
}

/**
 * Whether a later span goes on with the keyspace of an earlier one, after a gap. Otherwise it has another
 * keyspace, possibly of the same name. A recovery may have changed the id.
 */
function isResumedBy(earlier: Span, later: Span): boolean {
  if (earlier.keyspace.name !== later.keyspace.name) return false;
  return earlier.keyspace.id === later.keyspace.id || later.cause === "recovered";
}

/**
 * Reads all that a load needs, so that a cluster gives up its state only for one that it can get (R81).
 * @param fromMicros - the time of the standby's state; without it, the load replaces any data
 * @param verified - the `bases` of a load that has begun, which are not read again
 * @throws GapError, DamageError, BackupError
 */
export function planLoad(
  replay: Omit<Replay, "target">,
  at: number | "latest",
  fromMicros?: number,
  verified?: string,
): Promise<PlannedLoad> {
  const { context, archive } = replay;
  return readIntactPlan(context, archive, at, undefined, async (plan) => {
    const names = divide(archive, plan, fromMicros).fresh.map(({ base }) => base.name);
    const bases = createHash("sha256").update(`${plan.timeMicros} ${names}`).digest("hex").slice(0, 16);
    if (bases !== verified) await verify(replay, plan, fromMicros);
    const from = fromMicros === undefined ? {} : { from: fromMicros };
    return { plan, start: { ...from, to: plan.timeMicros, bases, parts: 0 } };
  });
}

async function verify(replay: Omit<Replay, "target">, plan: Plan, fromMicros?: number): Promise<void> {
  const { context, archive, checkStop } = replay;
  const { fresh, selection, afterMicros } = divide(archive, plan, fromMicros);
  const rows = new RowSummary(context.clock);
  for (const keyspace of fresh) {
    for await (const lines of archive.baseLines(keyspace)) {
      checkStop();
      for (const line of lines) if (line.kind === "item") rows.add(line.row);
    }
  }
  for await (const transactions of archive.transactions(afterMicros, plan.timeMicros)) {
    checkStop();
    for (const change of transactions.flatMap(({ changes }) => changes))
      if (change.type === "put" && selection.has(change.span)) rows.add(change.row);
  }
  await checkValueSize(context.cluster, rows.largest.bytes, "a value of the archive");
}

/**
 * Resumes an interrupted load. A first load starts again with the latest state if the state that it was
 * loading has been pruned.
 */
async function resumeLoad(replay: Replay, progress: Load | undefined): Promise<void> {
  const { archive } = replay;
  const { from, to = 0, bases } = progress ?? {};
  spansAt(archive, from);
  const isKept = from !== undefined || archive.restorableRanges().some((range) => includes(range, to));
  await load(replay, await planLoad(replay, isKept ? to : "latest", from, bases));
}

/**
 * Leads from the state at `start.from`, or from any data, to the state of the plan. The standby is loading
 * meanwhile. Each step can be repeated, because a later change replaces all of a key.
 */
async function load(replay: Replay, { plan, start }: PlannedLoad): Promise<void> {
  const { archive, target } = replay;
  const { from: fromMicros, bases } = start;
  const { fresh, selection, afterMicros } = divide(archive, plan, fromMicros);
  const loaded = (parts: number): Progress => ({ phase: "loading", load: { ...start, parts } });
  if (target.position.load?.bases !== bases) await target.flush(loaded(0));
  const done = target.position.load?.parts ?? 0;
  if (done === 0 && target.position.time === undefined)
    await prepareKeyspaces(replay, plan, fresh, fromMicros);
  const parts = fresh.flatMap((keyspace) => keyspace.parts.map((part) => ({ ...keyspace, parts: [part] })));
  invariant(done <= parts.length, "a resumed load has the same bases (R82)");
  for (const [number, part] of parts.entries()) {
    if (number < done) continue;
    const progress = loaded(number);
    for await (const lines of archive.baseLines(part))
      for (const line of lines)
        if (line.kind === "item") await target.add([putOf(part.name, line.row)], progress);
    await target.add([], loaded(number + 1));
  }
  const afterBases = loaded(parts.length);
  if (target.position.time === undefined) await target.flush({ ...afterBases, time: afterMicros });
  await applyTransactions(replay, selection, plan.timeMicros, afterBases);
}

/**
 * Deletes the keyspaces that the plan lacks, and creates the `fresh` ones empty. `default` is cleared instead
 * of deleted. So are the existing fresh keyspaces of a first load, which thus keep their shapes.
 */
async function prepareKeyspaces(
  { context, target, withConfiguration }: Replay,
  plan: Plan,
  fresh: readonly PlannedKeyspace[],
  fromMicros: number | undefined,
): Promise<void> {
  for (const name of await keyspaceNamesOf(context.cluster)) {
    const planned = plan.keyspaces.find((one) => one.name === name);
    if (planned !== undefined && !fresh.includes(planned)) continue;
    const isKept = name === "default" || (planned !== undefined && fromMicros === undefined);
    await (isKept ? target.clear(name) : target.changeKeyspace({ delete: name }));
  }
  for (const { name, heads, historyMs } of fresh) {
    const { partition = "hash", slots } = heads[0] ?? {};
    // The replicas and the tier follow this cluster's settings. A range keyspace splits as it grows.
    const shape = partition === "hash" && slots !== undefined ? { slots, shards: heads.length } : {};
    // It inherits this cluster's history only if its source has one, and no configuration will set that.
    const history = historyMs > 0 && withConfiguration !== true ? {} : { history_ms: 0 };
    await target.changeKeyspace({ create: { name, partition, ...shape, ...history } });
  }
}

/** Applies the transactions after the position, up to a time at which the selection is a whole state. */
async function applyTransactions(
  { archive, target }: Replay,
  selection: Selection,
  untilMicros: number,
  meanwhile: Progress,
): Promise<void> {
  const { time, beyond = 0 } = target.position;
  invariant(time !== undefined && time <= untilMicros, "a replay starts at a time before its end (R82)");
  const stored: Place = { time, beyond };
  let place: Place = { time, beyond: 0 };
  for await (const transactions of archive.transactions(time, untilMicros)) {
    for (const transaction of transactions) {
      place = placeAfter(place, transaction.timeMicros);
      if (isAfter(place, stored))
        await target.add(changesOf(transaction, selection), { ...meanwhile, ...place });
    }
  }
  const end: Place = { time: untilMicros, beyond: 0 };
  invariant(!isAfter(stored, place), "the archive has the transactions that a position counts (R82)");
  invariant(!isAfter(place, end), "no transaction after the end is replayed (R82)");
  await target.flush({ phase: "following", time: untilMicros });
}

function changesOf({ timeMicros, changes }: ArchivedTransaction, selection: Selection): readonly Change[] {
  return changes.flatMap((change): Change[] => {
    const keyspace = selection.get(change.span);
    if (keyspace === undefined || timeMicros <= keyspace.afterMicros) return [];
    const { name } = keyspace;
    return [change.type === "put" ? putOf(name, change.row) : { keyspace: name, key: change.key }];
  });
}
