/**
 * Brings a standby to the end of its archive before a promotion, or says why it cannot (R94).
 * @module
 */
import { standbyContactEveryMs, standbySilentMs } from "#proto";
import { formatTime } from "#proto/times";
import { type Archive, openArchive } from "../archive/reader.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, KeyError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { fetchStatus, type Status } from "./state.ts";

const pollMs = 250;
/** A replayer that has missed two contacts is not waited for. */
const contactAgeMsMax = 2.5 * standbyContactEveryMs;
/** A promotion must remain possible if the store does not respond. */
const readMsMax = 10_000;
/** A source with a more recent write may still be in use. */
const recentWriteMs = 15_000;

export interface CatchUpOptions {
  /** Replaces the location that the replayer has reported. */
  readonly location: string | undefined;
  readonly openStore: (location: string) => Promise<Store>;
  /** The operator knows of the source's writes up to this time. */
  readonly untilMicros: number | undefined;
}

export interface CaughtUp {
  readonly status: Status;
  readonly warnings: readonly string[];
}

/** The standby's position compared with the end of its archive. */
type Finding =
  | { readonly kind: "reached"; readonly endMicros: number; readonly restorableMicros: number }
  | { readonly kind: "behind"; readonly restorableMicros: number }
  | { readonly kind: "unknown"; readonly why: string };

/**
 * Waits for a replayer that works. Without one, reads the archive itself.
 * @param first - the status of a standby that is following
 * @throws BackupError if the archive is known to have writes that a replayer could still apply
 */
export async function catchUp(
  context: Environment,
  first: Status,
  options: CatchUpOptions,
): Promise<CaughtUp> {
  const { status, finding: replayed } = await awaitReplayer(context, first);
  if (status.state !== "following") return { status, warnings: [] };
  const finding = replayed ?? (await readEnd(context, status, options));
  const position = formatTime(status.position?.time ?? 0);
  if (finding.kind === "behind") {
    const what = `the standby has the writes up to ${position}, but the archive has later ones, up to ${formatTime(finding.restorableMicros)}`;
    const advice = "run kvorum restore --follow and repeat the command, or give up those writes with --force";
    throw new BackupError("failed", `${what}\n  ${advice}`);
  }
  const warnings = writingWarnings(status, options.untilMicros);
  if (finding.kind === "unknown")
    warnings.push(`any writes that the archive has after ${position} will be lost: ${finding.why}`);
  else if (finding.restorableMicros < finding.endMicros) {
    const gap = `the archive ends at ${formatTime(finding.endMicros)}, in a gap or with a keyspace behind`;
    warnings.push(
      `${gap}, so its writes after ${position} will be lost; kvorum backup verify shows the cause`,
    );
  } else if (replayed === undefined) context.log(`the archive has no writes after ${position}`);
  return { status, warnings };
}

/**
 * Only a poll of the archive that began after `first` counts, because the replayer may have died since an
 * earlier one. The goal is then fixed, so that the wait also ends while the source writes.
 * @returns no finding if the replayer is silent, or makes no progress
 */
async function awaitReplayer(
  { cluster, sleep, log }: Environment,
  first: Status,
): Promise<{ readonly status: Status; readonly finding?: Finding }> {
  let goal: Extract<Finding, { kind: "reached" }> | undefined;
  let moved = first;
  for (let status = first; ; status = await fetchStatus(cluster)) {
    const { state, contact, position, time } = status;
    if (contact === undefined || (state !== "following" && state !== "loading")) return { status };
    const { end, restorable_end: restorableMicros, read_age_ms: readAgeMs } = contact.archive;
    if (time - readAgeMs * 1_000 >= first.time)
      goal ??= { kind: "reached", endMicros: end, restorableMicros };
    if (goal !== undefined && state === "following" && (position?.time ?? 0) >= goal.restorableMicros)
      return { status, finding: goal };
    if (status.revision !== moved.revision) moved = status;
    if (contact.age_ms > contactAgeMsMax || time - moved.time > standbySilentMs * 1_000) return { status };
    if (status === first) log("waiting until the standby has reached the end of its archive");
    await sleep(pollMs);
  }
}

async function readEnd({ clock }: Environment, status: Status, options: CatchUpOptions): Promise<Finding> {
  const location = options.location ?? status.contact?.archive.location;
  if (location === undefined) return { kind: "unknown", why: "to check its end, name it with --archive" };
  let cancel = (): void => {};
  const timeout = new Promise<never>((_, reject) => {
    const why = `it could not be read within ${readMsMax / 1_000} s`;
    cancel = clock.after(readMsMax, () => reject(new BackupError("unavailable", why)));
  });
  const read = async (): Promise<Finding> =>
    compare(await openArchive(await options.openStore(location)), status);
  try {
    return await Promise.race([read(), timeout]);
  } catch (error) {
    // A forgotten key must not cost the writes that the archive may have (R96).
    if (error instanceof KeyError)
      throw new KeyError(`${error.message}\n  or promote unchecked, with --force`);
    // An operator who names the archive expects it to be checked.
    if (!(error instanceof BackupError) || options.location !== undefined) throw error;
    return { kind: "unknown", why: `the end of ${location} is unknown (${error.message})` };
  } finally {
    cancel();
  }
}

/**
 * Compares the standby's position with the archive's end. An idle archive's time advances too, so only a
 * transaction or a change of keyspaces counts as later.
 */
async function compare(archive: Archive, { position }: Status): Promise<Finding> {
  const { time = 0, archive: followed } = position ?? {};
  const { id, store, index, tail, tailDamage, endMicros } = archive;
  if (id !== followed)
    throw new BackupError(
      "failed",
      `this standby follows archive ${followed}, but ${store.location} is ${id}`,
    );
  if (tailDamage !== undefined) throw tailDamage;
  if ((tail?.head.untilMicros ?? 0) < time)
    throw new BackupError("failed", `${store.location} ends before the standby's time`);
  const restorableMicros = archive.restorableRanges().at(-1)?.toMicros ?? 0;
  const behind = { kind: "behind", restorableMicros } as const;
  const isLater = (micros = 0): boolean => time <= micros && micros < restorableMicros;
  const hasOtherSpans = index.spans.some(
    ({ afterMicros, end }) => isLater(afterMicros) || isLater(end?.untilMicros),
  );
  if (hasOtherSpans || time < index.startMicros) return behind;
  for await (const _ of archive.transactions(time, restorableMicros)) return behind;
  return { kind: "reached", endMicros, restorableMicros };
}

function writingWarnings({ contact, time }: Status, untilMicros = 0): string[] {
  const writeMicros = contact?.archive.last_write ?? 0;
  const ageMs = Math.max(0, time - writeMicros) / 1_000;
  if (ageMs > recentWriteMs || writeMicros <= untilMicros) return [];
  const what = `the primary committed a write ${(ageMs / 1_000).toFixed(1)} s ago, and may still accept writes`;
  return [`${what}, which this cluster will not get; stop them with kvorum standby enter on the primary`];
}
