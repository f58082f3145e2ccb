import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "#runtime";
import { affordableMarginBytes, type MarginLimits } from "../limits/free-space.ts";
import { replaceFile, spaceOf } from "./file-system.ts";

/**
 * Returns the limits of a data directory's margin: the most that its disk could afford at any start (ADR 86).
 * A disk that an earlier release has filled therefore does not become low on space by an upgrade. A limit
 * is stored and never falls, because each restart would otherwise give up a part of the margin (R36).
 */
export async function raiseMarginLimits(dir: string, logger: Logger): Promise<MarginLimits> {
  return {
    bytesMax: await raiseLimit(dir, "margin", logger),
    // Release 0.9.0 stored the first limit, and filled disks beyond the margin of their blobs.
    blobBytesMax: await raiseLimit(dir, "blob-margin", logger),
  };
}

async function raiseLimit(dir: string, fileName: string, logger: Logger): Promise<number> {
  const path = join(dir, fileName);
  const text = await readFile(path, "latin1").catch(() => "");
  const storedBytes = /^\d{1,15}\n$/.test(text) ? Number(text) : 0;
  const bytes = affordableMarginBytes(spaceOf(dir));
  if (bytes <= storedBytes) return storedBytes;
  // A node must start on a full disk.
  await replaceFile(path, `${bytes}\n`).catch((error: unknown) =>
    logger.warn({ path, error }, "the limit of the free-space margin could not be stored"),
  );
  return bytes;
}
