/**
 * The files of a single backup's directory: a folder for each keyspace, with a file for each part.
 * @module
 */
import { join } from "node:path";
import { TextError } from "#runtime";
import { decodeLines } from "#runtime/text";
import { BackupError } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import type { CheckedPart } from "../format/part-copy.ts";
import { type PartHead, PartReader } from "../format/parts.ts";

/** The file that marks a backup as complete. */
export const completeName = "backup.json";

/**
 * Validates the file of one part.
 * @throws BackupError
 */
export async function checkPart(files: Files, path: string): Promise<CheckedPart> {
  const reader = new PartReader(path);
  let head: PartHead | undefined;
  let keys: number | undefined;
  try {
    for await (const lines of decodeLines(path, files.read(path))) {
      for (const line of lines) {
        const read = reader.take(line);
        if (read.kind === "head") head = read.head;
        if (read.kind === "end") ({ keys } = read);
      }
    }
  } catch (error) {
    throw error instanceof TextError ? new BackupError("failed", error.message) : error;
  }
  reader.end();
  if (head !== undefined && keys !== undefined) return { head, keys };
  throw new BackupError("failed", `${path}: not a part of a backup`);
}

/** A part has this name until it is synced and validated, and all earlier ones are complete. */
export function unfinishedPath(path: string): string {
  return `${path}.unfinished`;
}

export async function removeUnfinishedParts(files: Files, folder: string): Promise<void> {
  for (const { name } of await files.list(folder))
    if (/^\d+\.ndjson\.unfinished$/.test(name)) await files.remove(join(folder, name));
}

/** File names sort in the order of the parts. */
export function partPath(folder: string, number: number): string {
  return join(folder, `${String(number).padStart(6, "0")}.ndjson`);
}

/** The files of the complete parts, in order. */
export async function partsIn(files: Files, folder: string): Promise<readonly string[]> {
  const names = (await files.list(folder)).map(({ name }) => name);
  return names
    .filter((name) => /^\d+\.ndjson$/.test(name))
    .sort()
    .map((name) => join(folder, name));
}
