/**
 * Keeps the records of scrubs (R106).
 * @module
 */
import { hasMeaning } from "#legacy";
import { type GroupId, placementGroup } from "#proto";
import { invariant } from "#runtime";
import type { CommandOf } from "../commands.ts";
import type { Comparison } from "../records.ts";
import {
  checkCoverage,
  coversVoters,
  descriptorOf,
  differingKinds,
  neverScrubbed,
  progressOf,
  scrubRowOf,
  scrubRowsOf,
  withUnreadable,
} from "../scrubs.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

/** @returns a value of `checkCoverage` */
export function recordCheck(tables: Tables, c: CommandOf<"scrub.record">, atMicros: number): Applied {
  const { state } = tables;
  const { comparison, run } = c;
  const { group } = comparison;
  const descriptor = descriptorOf(state, group);
  const isCurrent = descriptor?.epoch.version === comparison.version;
  const isFull = isCurrent && coversVoters(comparison.replicas, descriptor);
  const row = scrubRowOf(state, group);
  if (isFull) {
    const sinceMicros = comparison.atMicros;
    tables.putScrub({ ...withUnreadable(row, []), state: "ok", sinceMicros, wasChecked: true, run });
  } else if (isCurrent && row.unreadable !== undefined) {
    const unread = row.unreadable.filter((node) => !comparison.replicas.some((r) => r.nodeId === node));
    tables.putScrub(withUnreadable(row, unread));
  }
  const kinds = differingKinds(comparison);
  const coverage = isFull ? checkCoverage.full : checkCoverage.partial;
  if (kinds.length === 0) return done(coverage);
  recordMismatch(tables, comparison);
  const reason = `the replicas of shard ${group} differ in their ${kinds.join(", ")} at index ${comparison.index}`;
  const about = group === placementGroup ? {} : { shard: group };
  return done(coverage, { atMicros, kind: "scrub_mismatch", reason, ...about });
}

export function recordFailure(tables: Tables, { group, unreadable }: CommandOf<"scrub.fail">): Applied {
  const descriptor = descriptorOf(tables.state, group);
  if (descriptor === undefined) return done();
  const row = scrubRowOf(tables.state, group);
  const members = unreadable.filter((node) => descriptor.replicas.some(({ nodeId }) => nodeId === node));
  const state = row.state === "ok" ? "unchecked" : row.state;
  tables.putScrub({ ...withUnreadable(row, [...(row.unreadable ?? []), ...members]), state });
  return done();
}

function recordMismatch(tables: Tables, mismatch: Comparison): void {
  const { state } = tables;
  const holder = state.merged.get(mismatch.group)?.group ?? mismatch.group;
  if (descriptorOf(state, holder) !== undefined)
    tables.putScrub({ ...scrubRowOf(state, holder), state: "mismatch", mismatch });
}

/** A request that names an existing run joins it. */
export function startRun(
  tables: Tables,
  { id, shard }: CommandOf<"scrub.start">,
  startedMicros: number,
): Applied {
  const last = tables.state.scrubRun;
  if (last !== undefined && id <= last.id)
    return last.shard === shard ? done() : rejected("another scrub is running: wait for it, or cancel it");
  const scope = shard === undefined ? {} : { shard };
  tables.putScrubRun({ id, state: "running", startedMicros, total: 0, checked: 0, skips: [], ...scope });
  return done();
}

export function endRun(tables: Tables, { id, state, skips }: CommandOf<"scrub.end">): Applied {
  const run = tables.state.scrubRun;
  if (run?.id !== id || run.state !== "running") return rejected("no scrub is running");
  tables.putScrubRun({ ...run, ...progressOf(tables.state, run), state, skips });
  return done();
}

/** Starts the age of the groups that have no record, so that neither a new one nor an upgrade is overdue. */
export function trackScrubs(tables: Tables, stampMicros: number): void {
  const { state } = tables;
  if (!hasMeaning(state.cluster?.version, "scrubAges")) return;
  for (const { id } of scrubRowsOf(state))
    if (!state.scrubs.has(id)) tables.putScrub(neverScrubbed(id, stampMicros));
}

/** A child has its parent's rows, in place, so the parent's record holds for it. */
export function splitScrub(tables: Tables, parent: GroupId, child: GroupId): void {
  invariant(tables.state.shards.has(child), "a split records a child before its scrub row");
  const row = tables.state.scrubs.get(parent);
  if (row !== undefined) tables.putScrub({ ...row, id: child });
}

/** The merged shard gets the worse of each field. */
export function mergeScrubs(tables: Tables, source: GroupId, target: GroupId): void {
  const { state } = tables;
  invariant(state.shards.has(source), "a merge combines the scrub rows before it retires its source");
  if (!state.scrubs.has(source) && !state.scrubs.has(target)) return;
  const a = scrubRowOf(state, source);
  const b = scrubRowOf(state, target);
  const isSourceWorse = a.state === "mismatch" || b.state === "ok";
  const worse = isSourceWorse ? { ...b, ...a } : { ...a, ...b };
  tables.putScrub({
    ...withUnreadable(worse, [...(a.unreadable ?? []), ...(b.unreadable ?? [])]),
    id: target,
    sinceMicros: Math.min(a.sinceMicros, b.sinceMicros),
    wasChecked: a.wasChecked && b.wasChecked,
    run: Math.min(a.run, b.run),
  });
}
