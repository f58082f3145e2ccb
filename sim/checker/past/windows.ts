import { type HistoryLimits, latin1Of, type ShardDescriptor } from "#proto";
import type { Change, Ledger } from "./ledger.ts";

/** An upper bound of a version row's size beside its value. */
const versionBytes = 200;
/** Sorts after every encoded key, and stands for the end of a keyspace. */
const lastKey = "\u0100";

interface Setting {
  readonly limits: HistoryLimits;
  /** The encoded keys whose shards have not applied it. */
  lacking: readonly (readonly [start: string, end: string])[];
  /** The highest clock at which a shard applied it first. */
  micros: number;
}

/**
 * Bounds the start of each keyspace's window by the settings that its shards have applied. A read at a later
 * time must not be `compacted`, whatever splits and merges have happened (R77).
 */
export class Windows {
  readonly #ledger: Ledger;
  /** By id, because a keyspace may have history before the ledger knows its name. */
  readonly #settings = new Map<number, Setting>();
  #keepMsMin = Number.POSITIVE_INFINITY;
  #keepBytesMin = Number.POSITIVE_INFINITY;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** @param shard - undefined if it is not certain for which keys the limits have taken effect */
  applied(
    keyspace: number,
    shard: Pick<ShardDescriptor, "start" | "end"> | undefined,
    limits: HistoryLimits,
    clockMicros: number,
  ): void {
    if (limits.keepMs > 0) this.#keepMsMin = Math.min(this.#keepMsMin, limits.keepMs);
    this.#keepBytesMin = Math.min(this.#keepBytesMin, limits.keepBytes);
    if (limits.serial > (this.#settings.get(keyspace)?.limits.serial ?? -1))
      this.#settings.set(keyspace, { limits, lacking: [["", lastKey]], micros: 0 });
    const setting = this.#settings.get(keyspace);
    if (shard === undefined || setting?.limits.serial !== limits.serial) return;
    const [start, end] = [latin1Of(shard.start), latin1Of(shard.end) || lastKey];
    if (!setting.lacking.some(([from, to]) => from < end && start < to)) return;
    setting.micros = Math.max(setting.micros, clockMicros);
    setting.lacking = setting.lacking
      .flatMap(([from, to]) => [
        [from, to < start ? to : start] as const,
        [from > end ? from : end, to] as const,
      ])
      .filter(([from, to]) => from < to);
  }

  /**
   * The latest time at which the window may start now. Infinite unless all shards keep history.
   * @param wallMicros - no node's wall clock has been later
   */
  latestStart(keyspace: string, wallMicros: number): number {
    const [, setting] =
      [...this.#settings].find(([id]) => this.#ledger.nameOfKeyspace(id) === keyspace) ?? [];
    if (setting === undefined || setting.limits.keepMs === 0 || setting.lacking.length > 0)
      return Number.POSITIVE_INFINITY;
    const byAge = wallMicros - 1_000 * this.#keepMsMin;
    return Math.max(setting.micros, byAge, this.#bySize(keyspace));
  }

  /** A shard cuts at the boundary of a bucket, so it may keep well below its limit, but not a quarter. */
  #bySize(keyspace: string): number {
    const changes = this.#ledger.namesWith(`${keyspace}:`).flatMap((name) => this.#ledger.changesOf(name));
    const timeOf = ({ transaction }: Change): number => transaction.micros;
    let bytes = 0;
    for (const change of changes.sort((a, b) => timeOf(b) - timeOf(a))) {
      bytes += versionBytes + (change.before?.value.length ?? 0);
      if (bytes > this.#keepBytesMin / 4) return timeOf(change);
    }
    return 0;
  }
}
