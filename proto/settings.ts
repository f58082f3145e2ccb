import { ProtocolError } from "./codec/msgpack.ts";
import { initialIdempotencyLimits } from "./log/idempotency.ts";
import { settingMeanings } from "./setting-meanings.ts";

/**
 * The cluster's run-time settings. Placement stores them and distributes them to every node and router.
 * `settingMeanings` describes each.
 */
export type Settings = { readonly [Name in SettingName]: Name extends FlagName ? boolean : number };

type SettingName = keyof typeof settingMeanings;
type FlagName = "merge_enabled" | "merge_empty" | "rebalance_enabled" | "sharing_enabled";

interface Rule {
  readonly defaultValue: number | boolean;
  /** Returns undefined for a valid value, and otherwise a description of the valid values. */
  readonly validate: (value: unknown) => string | undefined;
}

const kib = 1024;
const mib = 1024 * kib;

/** The upper bound of `max_value_bytes`. Transport and storage limits are sized for it (R29). */
export const valueBytesMax: number = 8 * mib;

/** The `history_disk_percent` of a new cluster. */
export const advisedHistoryDiskPercent = 25;

function integer(defaultValue: number, min: number, max: number): Rule {
  return {
    defaultValue,
    validate: (value) =>
      typeof value === "number" && Number.isSafeInteger(value) && value >= min && value <= max
        ? undefined
        : `a whole number from ${min} to ${max}`,
  };
}

function orZero({ defaultValue, validate }: Rule): Rule {
  return {
    defaultValue,
    validate: (value) => {
      const expected = value === 0 ? undefined : validate(value);
      return expected && `${expected}, or 0`;
    },
  };
}

function oneOf(defaultValue: number, choices: readonly number[]): Rule {
  return {
    defaultValue,
    validate: (value) => (choices.some((c) => c === value) ? undefined : `one of ${choices.join(", ")}`),
  };
}

function flag(defaultValue: boolean): Rule {
  return { defaultValue, validate: (value) => (typeof value === "boolean" ? undefined : "true or false") };
}

const rules: Readonly<Record<SettingName, Rule>> = {
  // Odd sizes only: an even group tolerates no more failures than the next smaller odd one (R10).
  replicas: oneOf(3, [1, 3, 5]),
  placement_replicas: oneOf(3, [1, 3, 5]),
  split_bytes: integer(256 * mib, 64 * kib, 2 ** 40),
  split_qps: integer(3_000, 1, 10_000_000),
  merge_bytes: integer(16 * mib, 0, 2 ** 40),
  merge_enabled: flag(false),
  // The default is that of upgraded clusters. A new cluster stores `true`.
  merge_empty: flag(false),
  rebalance_enabled: flag(true),
  max_concurrent_moves: integer(2, 1, 1_000),
  move_bytes_per_s: integer(32 * mib, 64 * kib, 2 ** 40),
  suspect_after_ms: integer(2_000, 500, 600_000),
  down_after_ms: integer(300_000, 1_000, 30 * 86_400_000),
  idempotency_keep_ms: integer(initialIdempotencyLimits.keepMs, 1_000, 365 * 86_400_000),
  idempotency_keep_per_shard: integer(initialIdempotencyLimits.keepPerShard, 1, 10_000_000),
  // 100 calls a second for a day. A call of `update` or `transaction` takes two keys of a shard.
  max_idempotency_keys_per_shard: integer(20_000_000, 1, 1_000_000_000),
  max_value_bytes: integer(mib, 1, valueBytesMax),
  max_inflight_bytes: integer(64 * mib, mib, 2 ** 40),
  max_clock_skew_ms: integer(500, 10, 60_000),
  watch_keep_ms: integer(3_600_000, 1_000, 30 * 86_400_000),
  watch_keep_bytes: integer(64 * mib, 64 * kib, 2 ** 40),
  max_open_snapshots: integer(64, 1, 1_000),
  snapshot_pause_ms: integer(500, 10, 10_000),
  snapshot_keep_bytes: integer(256 * mib, kib, 2 ** 40),
  history_keep_bytes: integer(1024 * mib, 64 * kib, 2 ** 40),
  // The default is that of upgraded clusters. A new cluster stores `advisedHistoryDiskPercent`.
  history_disk_percent: integer(0, 0, 100),
  cold_after_ms: integer(86_400_000, 1_000, 365 * 86_400_000),
  warm_after_ms: integer(300_000, 1_000, 30 * 86_400_000),
  cold_qps: integer(1, 1, 10_000_000),
  warm_qps: integer(10, 2, 10_000_000),
  audit_keep_ms: integer(400 * 86_400_000, 3_600_000, 3_650 * 86_400_000),
  audit_keep_records: integer(10_000, 100, 100_000),
  audit_keep_bytes: integer(4 * mib, 64 * kib, 32 * mib),
  sharing_enabled: flag(true),
  max_leases_per_token: integer(100_000, 0, 10_000_000),
  // Releases have file tokens and no limit, so their programs may hold any number of leases.
  max_leases_per_file_token: integer(0, 0, 10_000_000),
  scrub_interval_ms: orZero(integer(7 * 86_400_000, 1_000, 365 * 86_400_000)),
};

export const defaultSettings: Settings = Object.fromEntries(
  Object.entries(rules).map(([name, { defaultValue }]) => [name, defaultValue]),
) as unknown as Settings;

export interface SettingDescription {
  readonly name: string;
  readonly default: number | boolean;
  /** The valid values, in words. */
  readonly valid: string;
  readonly meaning: string;
}

/** Describes every setting of this build. */
export function describeSettings(): SettingDescription[] {
  return Object.keys(rules)
    .filter(isSettingName)
    .map((name) => ({
      name,
      default: rules[name].defaultValue,
      valid: rules[name].validate(null) ?? "",
      meaning: settingMeanings[name],
    }));
}

function isSettingName(name: string): name is SettingName {
  return Object.hasOwn(rules, name);
}

/**
 * Drops unknown names from stored or received settings. Another build may have different settings.
 */
export function knownSettings(stored: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(stored).filter(([name]) => isSettingName(name)));
}

/**
 * Validates stored or received settings, and fills in defaults for missing ones.
 * @throws ProtocolError
 */
export function storedSettings(stored: Readonly<Record<string, unknown>>): Settings {
  const settings = changeSettings(defaultSettings, knownSettings(stored));
  if (typeof settings === "string") throw new ProtocolError(`settings: ${settings}`);
  return settings;
}

/**
 * Returns `settings` with `changes` applied.
 * @returns an error message instead if a name is unknown, a value is invalid, or two settings conflict
 */
export function changeSettings(
  settings: Settings,
  changes: Readonly<Record<string, unknown>>,
): Settings | string {
  const changed: Record<string, unknown> = { ...settings };
  for (const [name, value] of Object.entries(changes)) {
    if (!isSettingName(name)) return `${name}: there is no such setting`;
    const expected = rules[name].validate(value);
    if (expected !== undefined) return `${name}: must be ${expected}`;
    changed[name] = value;
  }
  const result = changed as unknown as Settings;
  if (result.down_after_ms < result.suspect_after_ms) {
    return "down_after_ms: must not be below suspect_after_ms";
  }
  if (result.warm_qps <= result.cold_qps) return "warm_qps: must be above cold_qps";
  return result;
}
