/**
 * Before a promotion, brings a standby to the end of its archive and waits until its primary has stopped
 * writing, or says why it cannot (R94).
 * @module
 */
import { standbyContactEveryMs, standbySilentMs } from "#proto";
import { formatTime, primaryQuietMs } from "#proto/times";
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
/** A primary that still writes after this wait is not about to stop. */
const writingMsMax = 15_000;
/** Between two looks at the archive, a busy archiver stores a segment. */
const lookPauseMs = 1_000;

export interface CatchUpOptions {
  /** Replaces the location that the replayer has reported. */
  readonly location: string | undefined;
  readonly openStore: (location: string) => Promise<Store>;
  /** The primary has rejected writes since before this time, which the standby has reached. */
  readonly untilMicros: number | undefined;
}

/** The standby's position compared with the end of its archive. */
type Finding =
  | { readonly kind: "reached"; readonly endMicros: number; readonly restorableMicros: number }
  | { readonly kind: "behind"; readonly restorableMicros: number }
  | { readonly kind: "unknown"; readonly why: string };

/**
 * The age of the last write proves nothing while the archive lags, so two looks must also find the same one.
 * @param first - the status of a standby that is following
 * @throws BackupError if the primary keeps writing, or the archive may have writes that the standby lacks
 */
export async function catchUp(given: Environment, first: Status, options: CatchUpOptions): Promise<Status> {
  const context = { ...given, log: withoutRepeats(given.log) };
  const { cluster, clock, sleep, log } = context;
  let seen: { readonly writeMicros: number; readonly sinceMs: number } | undefined;
  let endMs: number | undefined;
  for (let before = first; ; before = await fetchStatus(cluster)) {
    const lookMs = clock.nowMs();
    const status = await reachEnd(context, before, options);
    if (status.state !== "following") return status;
    endMs ??= clock.nowMs() + writingMsMax;
    const writeMicros = status.contact?.archive.last_write ?? 0;
    const isSame = seen?.writeMicros === writeMicros;
    if (seen === undefined || !isSame) seen = { writeMicros, sinceMs: clock.nowMs() };
    // The primary's clock may be ahead of the standby's.
    const ageMs = Math.max((status.time - writeMicros) / 1_000, lookMs - seen.sinceMs);
    const isQuiet = ageMs >= primaryQuietMs || writeMicros <= (options.untilMicros ?? 0);
    if (isSame && isQuiet) return status;
    if (!isSame && lookMs >= endMs) {
      const what = `the primary still accepts writes, the latest at ${formatTime(writeMicros)}`;
      const advice =
        "stop them with kvorum standby enter on the primary, or accept two writable clusters with --force";
      throw new BackupError("failed", `${what}\n  ${advice}`);
    }
    if (!isQuiet) log(`waiting until the primary has not written for ${primaryQuietMs / 1_000} s`);
    await sleep(lookPauseMs);
  }
}

function withoutRepeats(log: Environment["log"]): Environment["log"] {
  const logged = new Set<string>();
  return (text) => {
    if (!logged.has(text)) log(text);
    logged.add(text);
  };
}

/**
 * Waits for a replayer that works. Without one, reads the archive itself.
 * @throws BackupError if the archive may have writes that the standby lacks
 */
async function reachEnd(context: Environment, first: Status, options: CatchUpOptions): Promise<Status> {
  const { status, finding: replayed } = await awaitReplayer(context, first);
  if (status.state !== "following") return status;
  const finding = replayed ?? (await readEnd(context, status, options));
  const position = formatTime(status.position?.time ?? 0);
  const refusal = (what: string, remedy: string): BackupError =>
    new BackupError("failed", `${what}\n  ${remedy}, or give up those writes with --force`);
  if (finding.kind === "behind") {
    const what = `the standby has the writes up to ${position}, but the archive has later ones, up to ${formatTime(finding.restorableMicros)}`;
    throw refusal(what, "run kvorum restore --follow and repeat the command");
  }
  if (options.untilMicros !== undefined) return status;
  if (finding.kind === "unknown") {
    const what = `the primary may have written after ${position}, and may still write: ${finding.why}`;
    throw refusal(what, "repeat the command when the archive can be read");
  }
  if (finding.restorableMicros < finding.endMicros) {
    const gap = `the archive ends at ${formatTime(finding.endMicros)}, in a gap or with a keyspace behind`;
    throw refusal(
      `${gap}, so the standby lacks its writes after ${position}`,
      "find the cause with kvorum backup verify",
    );
  }
  if (replayed === undefined) context.log(`the archive has no writes after ${position}`);
  return status;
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
