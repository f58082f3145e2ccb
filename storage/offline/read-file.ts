import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { isReadError } from "../contract/errors.ts";

export const sectorBytes = 512;

export interface FileContents {
  /** Unreadable sectors are zeros. */
  readonly bytes: Buffer;
  /** The offsets of those sectors. */
  readonly unreadable: readonly number[];
}

/** Reads a whole file, and continues after each sector that the disk fails. */
export function readAroundErrors(path: string): FileContents {
  const file = openSync(path, "r");
  try {
    const bytes = Buffer.alloc(fstatSync(file).size);
    const unreadable: number[] = [];
    if (!tryRead(file, bytes, 0)) {
      for (let at = 0; at < bytes.length; at += sectorBytes)
        if (!tryRead(file, bytes.subarray(at, at + sectorBytes), at)) unreadable.push(at);
    }
    return { bytes, unreadable };
  } finally {
    closeSync(file);
  }
}

function tryRead(file: number, into: Buffer, position: number): boolean {
  try {
    for (let at = 0; at < into.length;) {
      const count = readSync(file, into, at, into.length - at, position + at);
      if (count === 0) break;
      at += count;
    }
    return true;
  } catch (error) {
    if (isReadError(error)) return false;
    throw error;
  }
}
