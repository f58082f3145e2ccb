import { encode, FieldReader } from "../codec/msgpack.ts";
import type { Partition } from "../keys/keys.ts";

export const historyLimitsTag = 77;
export const trimVersionsTag = 78;
export const shortenHistoryTag = 81;
export const divideVersionsTag = 82;

/** The bounds of a keyspace's `history_ms`, unless it is 0. */
export const historyMsMin = 1_000;
export const historyMsMax: number = 365 * 86_400_000;
/**
 * A sweep reads all versions of a shard, so it waits until it can delete this share of them: by age, of the
 * window, and by size, of the byte limit. Part of the log's meaning (R11).
 */
export const sweepShare: number = 1 / 4;
/** Maximum number of slices that one trim command sweeps (R13). */
export const trimSlicesMax = 32;

/**
 * The time constant of a shard's rate of history: a version's weight falls to 1/e within it. The alert waits
 * for 30 minutes, by when a single burst has lost its weight.
 */
export function rateDecayMicros(keepMs: number): number {
  return 1_000 * Math.min(240_000, keepMs * sweepShare);
}

/** The weight of a version of this age in that rate. `Math.exp` may differ between engines (R37). */
export function rateWeightOf(ageMicros: number, keepMs: number): number {
  let weight = 1 / (1 + ageMicros / rateDecayMicros(keepMs) / 256);
  for (let power = 1; power < 256; power *= 2) weight *= weight;
  return weight;
}

/** Switches a shard's key history on or off, and sets how many old versions it keeps. */
export interface HistoryLimits {
  /** That of the keyspace's setting. A shard ignores a lower one, which comes from an outdated route. */
  readonly serial: number;
  /** How long an old version is kept; 0 for no history. */
  readonly keepMs: number;
  /** Size limit of the old versions. The newest are kept. */
  readonly keepBytes: number;
  /** Tells where the user key starts in an encoded key. */
  readonly partition: Partition;
  /**
   * The version of a renewal omits its value, and the versions that precede a merge do not count towards
   * `keepBytes`.
   */
  readonly isCompact?: true;
}

/** `isCompact` is not among them, because it trails the other fields of a command or row. */
export function historyLimitsFields(limits: HistoryLimits): readonly unknown[] {
  return [limits.serial, limits.keepMs, limits.keepBytes, limits.partition];
}

/** @throws ProtocolError */
export function readHistoryLimits(f: FieldReader): HistoryLimits {
  const serial = f.integer();
  const keepMs = f.integer();
  const keepBytes = f.integer(1);
  return { serial, keepMs, keepBytes, partition: f.choice(["hash", "range"] as const) };
}

export function encodeHistoryLimits(limits: HistoryLimits): Uint8Array {
  return encode([historyLimitsTag, ...historyLimitsFields(limits), ...(limits.isCompact ? [true] : [])]);
}

/** @throws ProtocolError */
export function decodeHistoryLimits(bytes: Uint8Array): HistoryLimits {
  const f = FieldReader.of(bytes, "history limits");
  f.choice([historyLimitsTag]);
  const limits = readHistoryLimits(f);
  return f.optional((r) => r.boolean()) === true ? { ...limits, isCompact: true } : limits;
}

/** Gives up the versions up to a commit time, for the budget of a disk (R119). */
export function encodeShortenHistory(sinceMicros: number): Uint8Array {
  return encode([shortenHistoryTag, sinceMicros]);
}

/** @throws ProtocolError */
export function decodeShortenHistory(bytes: Uint8Array): number {
  const f = FieldReader.of(bytes, "shorten history");
  f.choice([shortenHistoryTag]);
  return f.integer();
}

/** Continues the sweep of a shard's old versions, or raises the start of its window and begins one. */
export interface TrimVersions {
  readonly slices: number;
  /** The leader's wall clock without its recent steps forward. Versions age by it (R113). */
  readonly steadyMicros?: number | undefined;
}

export function encodeTrimVersions(slices: number, steadyMicros?: number): Uint8Array {
  return encode([trimVersionsTag, slices, ...(steadyMicros === undefined ? [] : [steadyMicros])]);
}

/** @throws ProtocolError */
export function decodeTrimVersions(bytes: Uint8Array): TrimVersions {
  const f = FieldReader.of(bytes, "trim");
  f.choice([trimVersionsTag]);
  return { slices: Math.min(f.integer(1), trimSlicesMax), steadyMicros: f.optional((r) => r.integer()) };
}

/**
 * Begins to divide a shard's version log at the boundaries of a split, or continues a division. It needs no
 * gate, because only entries of cluster version 11 fill that log.
 */
export function encodeDivideVersions(boundaries: readonly Uint8Array[]): Uint8Array {
  return encode([divideVersionsTag, boundaries]);
}

/** @throws ProtocolError */
export function decodeDivideVersions(bytes: Uint8Array): readonly Uint8Array[] {
  const f = FieldReader.of(bytes, "divide versions");
  f.choice([divideVersionsTag]);
  return f.list((key) => new FieldReader([key], "boundary").bytes());
}
