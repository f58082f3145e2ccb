/**
 * The file that marks a data directory as damaged (R104). It lies outside RocksDB, which may accept no more
 * writes. Its existence is the record, and its text only the reason.
 * @module
 */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "#runtime";
import { syncPath } from "./file-system.ts";

const fileName = "damaged";

/** @returns the reason, or undefined if no damage is recorded */
export function readDamage(dir: string): string | undefined {
  const path = join(dir, fileName);
  if (!existsSync(path)) return undefined;
  return readFileSync(path, "utf8").trim() || "no reason is recorded";
}

/** Blocks, so that the record is durable before the error reaches a caller that may end the process. */
export function recordDamage(dir: string, reason: string, logger: Logger): void {
  logger.error({ dir, reason }, "the store is damaged");
  try {
    writeFileSync(join(dir, fileName), `${reason}\n`, { flush: true });
    const folder = openSync(dir, "r");
    try {
      fsyncSync(folder);
    } finally {
      closeSync(folder);
    }
  } catch (error) {
    logger.error({ err: error }, "the damage could not be recorded");
  }
}

export async function clearDamage(dir: string): Promise<void> {
  await rm(join(dir, fileName));
  await syncPath(dir);
}
