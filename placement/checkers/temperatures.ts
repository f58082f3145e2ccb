import type { GroupId, Tier } from "#proto";
import type { Checker, Model } from "../model/model.ts";
import type { TierUnit } from "../model/tier-unit.ts";
import type { Command } from "../state/commands.ts";
import { hasColdNodes, tierOfShard } from "../state/tiers.ts";

/** Quiet time is logged in this many steps. A change of the placement leader loses at most one. */
const quietSteps = 8;
/** The most changes of tier in one pass. The next pass makes the rest. */
const changesPerPass = 64;
/** The most units whose quiet time one pass logs. Applying that writes a row for each (R13). */
const quietTimesPerPass = 1_000;

/**
 * Decides the tier of the shards of `auto` keyspaces, and logs their quiet time. It moves nothing, and runs
 * even if `rebalance_enabled` is off, so that a dry run shows the moves that are due.
 */
export const checkTemperatures: Checker = (model) => {
  const mayCool = hasColdNodes(model.state);
  const changes: Command[] = [];
  const units: TierUnit[] = [];
  for (const unit of model.tierUnits.values()) {
    // The entries of a unit are adjacent.
    if (unit === units.at(-1)) continue;
    units.push(unit);
    const change = changeOf(model, unit, mayCool);
    if (change !== undefined) changes.push(change);
    if (changes.length === changesPerPass) break;
  }
  return changes.length > 0 ? changes : logQuietTimes(model, units);
};

function changeOf({ settings }: Model, unit: TierUnit, mayCool: boolean): Command | undefined {
  const { cold_after_ms, warm_after_ms, cold_qps, warm_qps } = settings;
  const change = (tier: Tier, why: string): Command => {
    const reason = `${subjectOf(unit)} becomes ${tier}: it has been ${why}; ${temperatureText(unit)}`;
    return { name: "shards.tier", ids: unit.shards, tier, reason };
  };
  if (unit.tier === "cold" && unit.busyMs >= warm_after_ms)
    return change("warm", `at or above warm_qps (${warm_qps}) for warm_after_ms (${warm_after_ms})`);
  if (unit.tier === "warm" && mayCool && unit.quietMs >= cold_after_ms)
    return change("cold", `below cold_qps (${cold_qps}) for cold_after_ms (${cold_after_ms})`);
  return undefined;
}

/** Rounds down, so that the log never reports more quiet time than there was. */
function logQuietTimes({ settings }: Model, units: readonly TierUnit[]): Command[] {
  const stepMs = Math.ceil(settings.cold_after_ms / quietSteps);
  const due = new Map<number, (readonly GroupId[])[]>();
  let count = 0;
  for (const unit of units) {
    const quietMs = Math.floor(unit.quietMs / stepMs) * stepMs;
    if (unit.quietMs >= unit.loggedQuietMs && quietMs <= unit.loggedQuietMs) continue;
    const shards = due.getOrInsertComputed(quietMs, () => []);
    shards.push(unit.shards);
    count += 1;
    if (count === quietTimesPerPass) break;
  }
  return [...due].map(([quietMs, shards]) => ({ name: "shards.quiet", ids: shards.flat(), quietMs }));
}

/** Explains, with the current numbers, why a shard belongs on its tier. */
export function tierReason(model: Model, shard: GroupId): string {
  const unit = model.tierUnits.get(shard);
  if (unit === undefined) {
    const name = model.shards.get(shard)?.keyspace?.name;
    return `keyspace ${name} has the tier ${tierOfShard(model.state, shard)}`;
  }
  const { cold_qps, warm_qps } = model.settings;
  return `${subjectOf(unit)} is ${unit.tier}; ${temperatureText(unit)} (quiet below ${cold_qps}, busy from ${warm_qps})`;
}

/** Describes how far a unit is from changing its tier. */
export function tierProgress({ settings }: Model, unit: TierUnit): string {
  const { cold_after_ms, warm_after_ms } = settings;
  const progress =
    unit.tier === "cold"
      ? `busy for ${Math.floor(unit.busyMs)} of the ${warm_after_ms} ms that make it warm`
      : `quiet for ${Math.floor(unit.quietMs)} of the ${cold_after_ms} ms that make it cold`;
  return `it has been ${progress}`;
}

function subjectOf({ keyspace, shards }: TierUnit): string {
  return keyspace.partition === "hash" ? `hash keyspace ${keyspace.name}` : `shard ${shards[0]}`;
}

function temperatureText({ temperature }: TierUnit): string {
  return temperature === undefined
    ? "its temperature is unknown"
    : `its temperature is ${temperature.toFixed(1)} writes and disk reads per second`;
}
