/**
 * The program of the thread that ingests rows, and its messages. Like a reader thread, it starts from the
 * source text of one function, which must therefore use nothing of this module but types.
 * @module
 */
import type { MessagePort } from "node:worker_threads";
import type { Family } from "../engine.ts";
import type { NativeColumn } from "./rocks-binding.ts";
import type { SharedDatabase, Sharing } from "./shared-database.ts";

export interface IngestSetup extends Sharing {
  readonly commitAttemptsMax: number;
}

export interface PackedRows {
  readonly family: Family;
  /** Alternating keys and values. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The start of each field in `bytes`, and then the end of the last. */
  readonly offsets: Uint32Array<ArrayBuffer>;
}

/** The message of an error, or null. */
export type IngestResponse = string | null;

/** Writes the rows of each request atomically, and responds in order. */
export function serveIngests(port: MessagePort, database: SharedDatabase, setup: IngestSetup): void {
  const { binding } = database;
  const columns = new Map<Family, NativeColumn>();

  function columnOf(family: Family): NativeColumn {
    const open = columns.get(family);
    if (open !== undefined) return open;
    const column = database.open(family);
    columns.set(family, column);
    return column;
  }

  /** `RocksDatabase.write` explains the attempts. */
  function write(rows: PackedRows, attempt: number): void {
    const { family, bytes, offsets } = rows;
    const field = (at: number): Uint8Array => bytes.subarray(offsets[at], offsets[at + 1]);
    const column = columnOf(family);
    const transaction = new binding.Transaction(column, { disableSnapshot: true });
    const { id } = transaction;
    try {
      for (let at = 0; at + 2 < offsets.length; at += 2) column.putSync(field(at), field(at + 1), id);
      transaction.commitSync();
    } catch (error) {
      transaction.abort();
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "ERR_TRY_AGAIN" || attempt === setup.commitAttemptsMax) throw error;
      write(rows, attempt + 1);
    }
  }

  port.on("message", (request: PackedRows | "stop") => {
    if (request === "stop") {
      for (const column of columns.values()) column.close();
      return port.close();
    }
    try {
      write(request, 1);
    } catch (error) {
      return port.postMessage((error as Error).message);
    }
    port.postMessage(null);
  });
}
