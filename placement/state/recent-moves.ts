/**
 * What placement has moved lately, from which all cooldowns derive (ADR 127). The replicated state keeps only
 * a fixed number of finished rows, which a large cluster replaces within seconds. This record expires by age.
 * Each member keeps its own in memory, and no command's result depends on it.
 * @module
 */
import type { GroupId, NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { JobRow, OperationRow } from "./records.ts";
import type { PlacementState } from "./state.ts";

/** How long each kind of record is kept, which is the longest cooldown that it can support. */
export const keptMs = {
  /** Transfers of a leadership. */
  leaders: 60_000,
  /** Changes of a group's members. */
  replicas: 600_000,
  /** Splits and merges. */
  boundaries: 600_000,
  /** Jobs of the kind `rebalance`. */
  rebalances: 3_600_000,
} as const;

/** The most operations of each subject, and the most rebalances. Beyond that, the oldest expires early. */
const operationsMax = 16_384;
const rebalancesMax = 1_024;

/** What an operation changes. */
export const subjects = ["leaders", "replicas", "boundaries"] as const;
export type Subject = (typeof subjects)[number];

export function subjectOf({ kind }: OperationRow): Subject {
  if (kind === "transfer_leader") return "leaders";
  return kind === "split" || kind === "merge" ? "boundaries" : "replicas";
}

/** A finished row, with its end on the monotonic clock. */
export interface Ended<Row> {
  readonly row: Row;
  readonly endedMs: number;
}

/** Rows in the order of their ends. */
class Timeline<Row> {
  readonly #entries: Ended<Row>[] = [];
  readonly #keptMs: number;
  readonly #entriesMax: number;

  constructor(keptMs: number, entriesMax: number) {
    this.#keptMs = keptMs;
    this.#entriesMax = entriesMax;
  }

  add(row: Row, endedMs: number): void {
    const entries = this.#entries;
    entries.push({ row, endedMs });
    const expired = entries.findIndex((entry) => endedMs - entry.endedMs < this.#keptMs);
    entries.splice(0, Math.max(expired, entries.length - this.#entriesMax));
  }

  /** The rows that have ended after this time, oldest first. */
  after(sinceMs: number): Ended<Row>[] {
    return this.#entries.slice(this.#entries.findLastIndex(({ endedMs }) => endedMs <= sinceMs) + 1);
  }
}

export class RecentMoves {
  readonly #operations: Readonly<Record<Subject, Timeline<OperationRow>>> = {
    leaders: new Timeline(keptMs.leaders, operationsMax),
    replicas: new Timeline(keptMs.replicas, operationsMax),
    boundaries: new Timeline(keptMs.boundaries, operationsMax),
  };
  readonly #rebalances = new Timeline<JobRow>(keptMs.rebalances, rebalancesMax);
  /** When a group's leadership last left a node, by `departureKey`, oldest first. */
  readonly #departures = new Map<string, number>();

  /** Starts with the finished rows of a loaded state. Only the log's timestamps can tell their ages. */
  constructor(state: PlacementState, clock: Pick<Clock, "nowMs" | "wallMicros">) {
    const nowMs = clock.nowMs();
    const wallMicros = clock.wallMicros();
    const rows = [...state.operations.values(), ...state.jobs.values()];
    const finished = rows.filter((row) => row.state !== "running");
    for (const row of finished.sort((a, b) => (a.finishedMicros ?? 0) - (b.finishedMicros ?? 0))) {
      const ageMs = Math.max(0, wallMicros - (row.finishedMicros ?? 0)) / 1_000;
      this.add(row, nowMs - ageMs);
    }
  }

  add(row: OperationRow | JobRow, endedMs: number): void {
    if ("steps" in row) this.#operations[subjectOf(row)].add(row, endedMs);
    else if (row.kind === "rebalance") this.#rebalances.add(row, endedMs);
  }

  operationsAfter(subject: Subject, sinceMs: number): Ended<OperationRow>[] {
    return this.#operations[subject].after(sinceMs);
  }

  rebalancesAfter(sinceMs: number): Ended<JobRow>[] {
    return this.#rebalances.after(sinceMs);
  }

  /** Records the source of a transfer. Its row omits that, so only placement's leader can. */
  addDeparture(group: GroupId, node: NodeId, nowMs: number): void {
    const key = departureKey(group, node);
    this.#departures.delete(key);
    this.#departures.set(key, nowMs);
    for (const [oldest, leftMs] of this.#departures) {
      if (nowMs - leftMs <= keptMs.leaders && this.#departures.size <= operationsMax) break;
      this.#departures.delete(oldest);
    }
  }

  departureMs(group: GroupId, node: NodeId): number | undefined {
    return this.#departures.get(departureKey(group, node));
  }
}

function departureKey(group: GroupId, node: NodeId): string {
  return `${group} ${node}`;
}
