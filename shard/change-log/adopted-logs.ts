import { encode, FieldReader, type GroupId, type KeyRange, keyAfter, rangesOverlap } from "#proto";
import type { Engine, OverlayBatch, Range } from "#storage";
import { adoptedLogsRow, changeRows, historyRange } from "../store/change-log.ts";
import { Chunks } from "./chunks.ts";
import { PurgeLog } from "./purges.ts";
import { type Retention, readRetention, retentionFields } from "./retention.ts";

/** The change log of a shard that was merged away. `start` and `end` are that shard's last range. */
export interface AdoptedLog extends KeyRange {
  readonly group: GroupId;
  /** The target of the merge. It may have been merged into another shard since. */
  readonly into: GroupId;
  /** The revision of the merge. The log has no later change. */
  readonly at: number;
  /** The log is deleted after this time of the shard's clock, in µs. */
  readonly untilMicros: number;
  /** The change log's retention; undefined if the shard was not watched. */
  readonly retention: Retention | undefined;
  readonly chunks: Chunks;
  /** Those before the merge, and those of the shard that holds the log since. */
  readonly purges: PurgeLog;
}

/** The oldest logs beyond this number are deleted before their time. */
const logsMax = 256;
const format = 1;

/**
 * The change logs that a shard took over by merges, oldest first (ADR 10). Their chunks stay in place under
 * the ids of the merged shards, and this shard owns them. Replicas delete them at different times, so the
 * list is stored in the `history` family, which the state hash omits (R38).
 */
export class AdoptedLogs {
  readonly #group: GroupId;
  readonly #engine: Engine;
  #logs: readonly AdoptedLog[] = [];

  constructor(group: GroupId, engine: Engine) {
    this.#group = group;
    this.#engine = engine;
  }

  get all(): readonly AdoptedLog[] {
    return this.#logs;
  }

  /** The rows of the list and of its logs. */
  ranges(): readonly Range[] {
    if (this.#logs.length === 0) return [];
    const start = adoptedLogsRow(this.#group);
    const list: Range = { family: "history", start, end: keyAfter(start) };
    return [list, ...this.#logs.map(({ group }) => historyRange(group))];
  }

  find(group: GroupId): AdoptedLog | undefined {
    return this.#logs.find((log) => log.group === group);
  }

  /** The last merge into `group` after revision `after` and up to `until` that brought a key of `range`. */
  lastMerge(group: GroupId, range: KeyRange, after: number, until: number): AdoptedLog | undefined {
    return this.#logs.findLast(
      ({ into, at, start, end }) =>
        into === group && at > after && at <= until && rangesOverlap(start, end, range.start, range.end),
    );
  }

  /** Takes over the logs that `source` had adopted, and its own if that is given. */
  adopt(source: AdoptedLogs, own: AdoptedLog | undefined, tx: OverlayBatch): void {
    const added = own === undefined ? source.#logs : [...source.#logs, own];
    if (added.length === 0) return;
    tx.delete("history", adoptedLogsRow(source.#group));
    const logs = [...this.#logs, ...added].sort((a, b) => a.at - b.at);
    this.#store(logs, tx);
  }

  /** The next log to delete. */
  expired(nowMicros: number): AdoptedLog | undefined {
    if (this.#logs.length > logsMax) return this.#logs[0];
    return this.#logs.find(({ untilMicros }) => untilMicros < nowMicros);
  }

  /** Deletes a slice of an expired log (R13). */
  trim(clockMicros: number, tx: OverlayBatch): void {
    if (this.#logs.length === 0) return;
    for (const { purges } of this.#logs) purges.trim(0, tx);
    const expired = this.expired(clockMicros);
    if (expired === undefined) return;
    // The purges go last, or the remaining changes would show their values again (R120).
    const rest = expired.chunks.isEmpty ? expired.purges.chunks : expired.chunks;
    rest.clear(tx);
    const others = this.#logs.filter((log) => log !== expired);
    if (expired.chunks.isEmpty && expired.purges.chunks.isEmpty) this.#store(others, tx);
  }

  #store(logs: readonly AdoptedLog[], tx: OverlayBatch): void {
    this.#logs = logs;
    const row = adoptedLogsRow(this.#group);
    if (logs.length === 0) tx.delete("history", row);
    else tx.put("history", row, encode([format, logs.map(logFields)]));
  }

  /** @throws ProtocolError */
  load(): void {
    const value = this.#engine.get("history", adoptedLogsRow(this.#group));
    this.#logs = [];
    if (value === undefined) return;
    const f = FieldReader.of(value, "adopted change logs");
    f.choice([format]);
    this.#logs = f.list((fields) => readLog(new FieldReader(fields, "adopted change log"), this.#engine));
  }
}

function logFields({ group, into, at, untilMicros, start, end, retention }: AdoptedLog): readonly unknown[] {
  const retained = retention === undefined ? null : retentionFields(retention);
  return [group, into, at, untilMicros, start, end, retained];
}

function readLog(f: FieldReader, engine: Engine): AdoptedLog {
  const merge = { group: f.integer(1), into: f.integer(1), at: f.integer(), untilMicros: f.integer() };
  const range = { start: f.bytes().slice(), end: f.bytes().slice() };
  const retention = f.optional((r) => readRetention(new FieldReader(r.any(), "retention")));
  const chunks = new Chunks(changeRows(merge.group), engine);
  const purges = new PurgeLog(merge.group, engine);
  chunks.load();
  purges.chunks.load();
  return { ...merge, ...range, retention, chunks, purges };
}
