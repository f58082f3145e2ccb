/**
 * Derives the rate at which a store accepts writes from the work that its flushes and compactions have left
 * to do (R102, ADR 85).
 * @module
 */
import type { Engine, WritePressure } from "../contract/engine.ts";
import { writeBuffersMax } from "./memory-plan.ts";

type Debt = Readonly<Record<"level0Files" | "pendingBytes" | "unflushed" | "sealedBuffers", number>>;

/** For each measure of debt, the value at which writes start to slow, and the one at which they stop. */
const spans: Readonly<Record<keyof Debt, readonly [number, number]>> = {
  /** RocksDB delays writes from 20. */
  level0Files: [10, 18],
  /** RocksDB delays writes from 64 GiB. */
  pendingBytes: [32 * 2 ** 30, 56 * 2 ** 30],
  /** In multiples of the write buffer. A flush starts at seven eighths. */
  unflushed: [1.25, writeBuffersMax],
  /** RocksDB delays writes from one below `writeBufferNumberMax`. */
  sealedBuffers: [3, 6],
};

/** RocksDB's limit for the write buffers of one family, which `spans` keeps out of reach. */
export const writeBufferNumberMax = 10;

export const noPressure: WritePressure = {
  debtShare: 0,
  level0Files: 0,
  pendingBytes: 0,
  bytesPerS: Number.POSITIVE_INFINITY,
  backlogBytes: 0,
  isFull: false,
};

export function pressureOf({ maintenance }: Pick<Engine, "maintenance">): WritePressure {
  return maintenance.pressure?.() ?? noPressure;
}

/** The position of the worst measure in its span, from 0 to 1. */
export function debtShareOf(debt: Debt): number {
  const shares = Object.entries(spans).map(
    ([name, [from, to]]) => (debt[name as keyof Debt] - from) / (to - from),
  );
  return Math.min(1, Math.max(0, ...shares));
}

/**
 * The rate falls continuously from unlimited to zero, so it settles at what the disk sustains without
 * measuring that. It falls with the square of the remaining room, so that this lasts through a long
 * compaction.
 */
export function writeRateOf(debtShare: number, writeBufferBytes: number): number {
  return Math.ceil(((writeBufferBytes / 4) * (1 - debtShare) ** 2) / debtShare);
}
