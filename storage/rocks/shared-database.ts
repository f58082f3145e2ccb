/**
 * How a thread joins the database of the main thread (R110). The library shares a database by its real path,
 * within one loaded copy of the library. Any other `open` starts a second instance, which RocksDB's lock does
 * not prevent within a process, and the two instances delete each other's files.
 * @module
 */
import { realpathSync } from "node:fs";
import type { Family } from "../contract/engine.ts";
import type { Binding, NativeColumn, NativeOptions } from "./rocks-binding.ts";

type SharedColumn = Family | "chain";

export interface Sharing {
  /** The path from which the main thread has loaded the library. The file may no longer exist. */
  readonly library: string;
  /** The real path of the database when it was opened. */
  readonly path: string;
  readonly options: NativeOptions;
  /** RocksDB's name for each column family. */
  readonly names: Readonly<Record<SharedColumn, string>>;
}

export interface SharedDatabase {
  readonly binding: Binding;
  /** The thread's own handles, which it must close. */
  readonly columns: Readonly<Record<SharedColumn, NativeColumn>>;
}

/**
 * Opens the column families in a thread.
 * @throws Error if the thread has not received the main thread's copy of the library, or if the database's
 *   directory has moved
 */
export function joinDatabase(sharing: Sharing): SharedDatabase {
  const { library, path, options, names } = sharing;
  const addon = { exports: {} as Binding };
  // Unlike `require`, the system's loader finds a loaded library by name, after an upgrade has deleted it.
  process.dlopen(addon, library);
  const binding = addon.exports;
  if (!binding.registryStatus().some((open) => open.path === path))
    throw new Error(`${library} is not the library that has opened the database: restart the node`);
  if (realpathSync(path) !== path) throw new Error(`${path} was moved while it was open: restart the node`);
  const columns = {} as Record<SharedColumn, NativeColumn>;
  for (const column of Object.keys(names) as SharedColumn[]) {
    columns[column] = new binding.Database();
    columns[column].open(path, { ...options, name: names[column] });
  }
  return { binding, columns };
}
