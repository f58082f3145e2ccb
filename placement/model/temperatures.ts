/**
 * How long the shards of `auto` keyspaces have been quiet or busy.
 * @module
 */
import { type GroupId, type KeyspaceDescriptor, temperatureOf } from "#proto";
import { tierOfShard } from "../state/tiers.ts";
import { countShards } from "./cohorts.ts";
import { loadOf } from "./load.ts";
import type { GroupModel, Model } from "./model.ts";
import { type Steps, visitInSteps } from "./steps.ts";
import type { TierUnit, TierUnits } from "./tier-unit.ts";

/**
 * A move, split or merge discards the counts of requests. The rates are complete again after the time that
 * they average.
 */
const restMs = 10_000;

type Observed = Omit<Model, "tierUnits">;

/**
 * Integrates temperatures on the leader's monotonic clock, and only while reports arrive. A new leader, a
 * split and a merge resume from the logged quiet time and from no busy time, so they can delay a change of
 * tier but never hasten it.
 */
export class TemperatureTracker {
  #units: TierUnits = new Map();
  #keyspaces: ReadonlySet<number> = new Set();
  #atMs = 0;

  get units(): TierUnits {
    return this.#units;
  }

  /** An update that is abandoned between its steps has no effect. */
  *update(model: Observed): Steps<TierUnits> {
    const previous = { units: this.#units, keyspaces: this.#keyspaces, atMs: this.#atMs };
    const units = new Map<GroupId, TierUnit>();
    const keyspaces = new Set<number>();
    yield* visitInSteps(groupIntoUnits(model), (shards) => {
      const now = observe(model, shards);
      if (now === undefined) return;
      const before = previous.units.get(now.shards[0] ?? 0);
      const continues =
        before?.keyspace === now.keyspace && before.tier === now.tier && before.version === now.version;
      // A new shard of a known keyspace is the child of a split.
      const isReshaped =
        before === undefined ? previous.keyspaces.has(now.keyspace.id) : before.epochs !== now.epochs;
      now.restsUntilMs = isReshaped ? model.nowMs + restMs : (before?.restsUntilMs ?? 0);
      if (continues) Object.assign(now, advance(before, previous.atMs, model));
      for (const id of now.shards) units.set(id, now);
      keyspaces.add(now.keyspace.id);
    });
    this.#units = units;
    this.#keyspaces = keyspaces;
    this.#atMs = model.nowMs;
    return units;
  }
}

function* groupIntoUnits({ shards }: Observed): Generator<GroupModel[]> {
  if (countShards({ shards }, ({ keyspace }) => keyspace?.tier === "auto") === 0) return;
  const hashed = new Map<KeyspaceDescriptor, GroupModel[]>();
  for (const shard of shards.values()) {
    if (shard.keyspace?.tier !== "auto") continue;
    const unit = hashed.get(shard.keyspace) ?? [];
    unit.push(shard);
    if (shard.keyspace.partition === "hash") hashed.set(shard.keyspace, unit);
    else yield unit;
  }
  yield* hashed.values();
}

/** Describes a unit from the log and the current reports alone. */
function observe(
  model: Observed,
  shards: readonly GroupModel[],
): (TierUnit & { restsUntilMs: number }) | undefined {
  const [first] = shards;
  if (first?.keyspace === undefined) return undefined;
  let temperature = model.warm ? 0 : undefined;
  let requestsPerSecond = 0;
  let loggedQuietMs = Number.POSITIVE_INFINITY;
  for (const shard of shards) {
    const load = loadOf(model, shard);
    temperature =
      load === undefined || temperature === undefined ? undefined : temperature + temperatureOf(load);
    requestsPerSecond += load === undefined ? 0 : load.writesPerSecond + load.readsPerSecond;
    loggedQuietMs = Math.min(loggedQuietMs, model.state.shards.get(shard.id)?.quietMs ?? 0);
  }
  return {
    keyspace: first.keyspace,
    shards: shards.map(({ id }) => id),
    tier: tierOfShard(model.state, first.id),
    version: first.keyspace.partition === "hash" ? 0 : first.descriptor.epoch.version,
    epochs: shards.reduce((sum, { descriptor: { epoch } }) => sum + epoch.version + epoch.confVersion, 0),
    temperature,
    requestsPerSecond,
    quietMs: Math.min(loggedQuietMs, model.settings.cold_after_ms),
    busyMs: 0,
    restsUntilMs: 0,
    loggedQuietMs,
  };
}

/**
 * A report that changes a temperature triggers an update, so the previous temperature held since `sinceMs`. A
 * burst costs the quiet time in which `cold_qps` would have allowed its requests; a stray request must not
 * restart a day.
 */
function advance(
  unit: TierUnit,
  sinceMs: number,
  { nowMs, settings }: Observed,
): Pick<TierUnit, "quietMs" | "busyMs"> {
  const { temperature, tier } = unit;
  const elapsedMs = nowMs - sinceMs;
  if (temperature === undefined) return { quietMs: unit.quietMs, busyMs: unit.busyMs };
  const { cold_qps, warm_qps, cold_after_ms, warm_after_ms } = settings;
  const busyMs = clamp(unit.busyMs + (temperature >= warm_qps ? elapsedMs : -elapsedMs), warm_after_ms);
  if (tier === "cold" || busyMs === warm_after_ms) return { quietMs: 0, busyMs };
  // Cold replicas start with empty caches, so a shard that only memory keeps quiet would return at once.
  const wouldReturn = unit.requestsPerSecond >= warm_qps;
  const restedMs = wouldReturn ? 0 : Math.max(0, nowMs - Math.max(sinceMs, unit.restsUntilMs));
  const gainMs = temperature < cold_qps ? restedMs : (-elapsedMs * temperature) / cold_qps;
  return { quietMs: clamp(unit.quietMs + gainMs, cold_after_ms), busyMs };
}

function clamp(value: number, max: number): number {
  return Math.min(Math.max(value, 0), max);
}
