import { Violation } from "../violation.ts";

/** A modification of a key that certainly happened between two times of the simulation. */
export interface Modification {
  readonly key: string;
  readonly what: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** A Redis transaction whose `WATCH` succeeded. */
export interface WatchedExec {
  readonly name: string;
  readonly watched: readonly string[];
  readonly written: readonly string[];
  /** When `WATCH` returned. */
  readonly watchedMs: number;
  /** When `EXEC` was sent. */
  readonly calledMs: number;
  readonly outcome: "committed" | "aborted" | "unknown";
}

/** The modifications of watched keys that certainly lie between the `WATCH` and the `EXEC`. */
export function modificationsSeenBy(exec: WatchedExec, all: readonly Modification[]): Modification[] {
  const { watched, watchedMs, calledMs } = exec;
  return all.filter(
    ({ key, fromMs, toMs }) => watched.includes(key) && fromMs >= watchedMs && toMs <= calledMs,
  );
}

/** Whether each writes a key that the other already watched, so that the later of the two must abort. */
export function areRivals(one: WatchedExec, other: WatchedExec): boolean {
  const invalidates = (writer: WatchedExec, watcher: WatchedExec): boolean =>
    writer.calledMs >= watcher.watchedMs && writer.written.some((key) => watcher.watched.includes(key));
  return one !== other && invalidates(one, other) && invalidates(other, one);
}

/**
 * `EXEC` never commits after a modification of a watched key, and it has an effect only if it commits (R74).
 * @param log - the names that the transactions have appended to one key
 * @throws Violation
 */
export function checkWatchedKeys(
  execs: readonly WatchedExec[],
  modifications: readonly Modification[],
  log: readonly string[],
): void {
  for (const { name, outcome } of execs) {
    const times = log.filter((other) => other === name).length;
    if (times > (outcome === "aborted" ? 0 : 1) || (times === 0 && outcome === "committed"))
      fail(`${name} was applied ${times} times, and its outcome is "${outcome}"`);
  }
  const committed = execs.filter(({ name }) => log.includes(name));
  for (const exec of committed) {
    const [missed] = modificationsSeenBy(exec, modifications);
    if (missed !== undefined)
      fail(`${exec.name} committed after ${missed.what} of ${missed.key} by ${missed.toMs.toFixed(1)} ms`);
    const rival = committed.find((other) => areRivals(exec, other));
    if (rival !== undefined)
      fail(`${exec.name} and ${rival.name} committed, and each wrote what the other watched`);
  }
}

function fail(what: string): never {
  throw new Violation("watched keys", what);
}
