/** Brings a standby from its position to a later state of the archive. @module */
import { createHash } from "node:crypto";
import { formatTime } from "#proto/times";
import { includes, lifeOf, type Span } from "../archive/archive-index.ts";
import { readIntactPlan } from "../archive/intact-plan.ts";
import type { Archive, Plan, PlannedKeyspace } from "../archive/reader.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import { checkValueSize } from "../restore/bulk-put.ts";
import { RowSummary } from "../restore/saved-keyspace.ts";
import type { Position } from "./state.ts";
import { type Change, keyspacesOf, type Progress, putOf, type Target } from "./target.ts";

type Load = NonNullable<Position["load"]>;

/** A load whose objects have been verified. */
interface PlannedLoad {
  readonly plan: Plan;
  /** The progress before its first part. */
  readonly start: Load;
}

/** The keyspaces whose changes are applied, by span, each from a time on. */
type Selection = ReadonlyMap<number, { readonly name: string; readonly afterMicros: number }>;

/** The archive cannot lead from the standby's position to a later state. Only a reload can. */
export class GapError extends BackupError {
  constructor(message: string) {
    super("failed", message);
  }
}

export interface Replay {
  readonly context: Environment;
  readonly archive: Archive;
  readonly target: Target;
  /** Throws `Stopped` after a signal. */
  readonly checkStop: () => void;
}

/**
 * Applies what the archive has after the position, up to its next change of keyspaces.
 * @returns false if it has nothing
 * @throws GapError
 */
export async function advance(replay: Replay): Promise<boolean> {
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
  if (next.fromMicros <= time + 1 && untilMicros > time) {
    const selection = new Map(held.map(({ id, keyspace }) => [id, { name: keyspace.name, afterMicros: 0 }]));
    await applyTransactions(replay, selection, untilMicros, { phase: "following" });
  } else {
    await load(replay, await planLoad(replay, Math.max(next.fromMicros, time + 1), time));
  }
  return true;
}

/** The keyspaces that a standby holds at a time. @throws GapError if that time is pruned */
function spansAt({ index, store }: Archive, micros: number | undefined): readonly Span[] {
  if (micros === undefined) return [];
  if (micros < index.startMicros)
    throw new GapError(`the changes after ${formatTime(micros)} are pruned from ${store.location}`);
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
function divide(archive: Archive, plan: Plan, fromMicros: number | undefined) {
  const held = spansAt(archive, fromMicros);
  const fresh = plan.keyspaces.filter(({ span }) => !held.some(({ id }) => id === span));
  for (const { id, keyspace, cause } of archive.index.spans) {
    if (!fresh.some(({ span }) => span === id)) continue;
    const before = held.find((span) => span.keyspace.name === keyspace.name);
    if (before?.keyspace.id !== keyspace.id && (before === undefined || cause !== "recovered")) continue;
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
  const afterMicros = [...selection.values()].reduce(
    (min, one) => Math.min(min, one.afterMicros),
    plan.timeMicros,
  );
  return { fresh, selection, afterMicros };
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

/** A first load starts again, with the latest state, if its own has been pruned meanwhile. */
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
  let parts = 0;
  for (const keyspace of fresh) {
    for (const part of keyspace.parts) {
      if (parts++ < done) continue;
      const progress = loaded(parts - 1);
      for await (const lines of archive.baseLines({ ...keyspace, parts: [part] }))
        for (const line of lines)
          if (line.kind === "item") await target.add([putOf(keyspace.name, line.row)], progress);
      await target.add([], loaded(parts));
    }
  }
  if (target.position.time === undefined) await target.flush({ ...loaded(parts), time: afterMicros });
  await applyTransactions(replay, selection, plan.timeMicros, loaded(parts));
}

/** Leaves the keyspaces of the plan, of which the `fresh` ones are empty. A first load keeps their shapes. */
async function prepareKeyspaces(
  { context, target }: Replay,
  plan: Plan,
  fresh: readonly PlannedKeyspace[],
  fromMicros: number | undefined,
): Promise<void> {
  for (const name of await keyspacesOf(context.cluster)) {
    const planned = plan.keyspaces.find((one) => one.name === name);
    if (planned !== undefined && !fresh.includes(planned)) continue;
    const isKept = name === "default" || (planned !== undefined && fromMicros === undefined);
    await (isKept ? target.clear(name) : target.changeKeyspace({ delete: name }));
  }
  for (const { name, heads } of fresh) {
    const { partition = "hash", slots } = heads[0] ?? {};
    // The replicas and the tier follow this cluster's settings. A range keyspace splits as it grows.
    const shape = partition === "hash" && slots !== undefined ? { slots, shards: heads.length } : {};
    await target.changeKeyspace({ create: { name, partition, ...shape } });
  }
}

/** Applies the transactions after the position, up to a time at which the selection is a whole state. */
async function applyTransactions(
  { archive, target }: Replay,
  selection: Selection,
  untilMicros: number,
  meanwhile: Progress,
): Promise<void> {
  const { time: afterMicros = 0, beyond: applied = 0 } = target.position;
  // Transactions can share a time, so a position counts those that it has of the next one.
  let [time, beyond] = [afterMicros, 0];
  for await (const transactions of archive.transactions(afterMicros, untilMicros)) {
    for (const { timeMicros, changes } of transactions) {
      [time, beyond] = [timeMicros - 1, timeMicros - 1 === time ? beyond + 1 : 1];
      if (time === afterMicros && beyond <= applied) continue;
      const selected = changes.flatMap((change): Change[] => {
        const keyspace = selection.get(change.span);
        if (keyspace === undefined || timeMicros <= keyspace.afterMicros) return [];
        const { name } = keyspace;
        return [change.type === "put" ? putOf(name, change.row) : { keyspace: name, key: change.key }];
      });
      await target.add(selected, { ...meanwhile, time, beyond });
    }
  }
  await target.flush({ phase: "following", time: untilMicros });
}
