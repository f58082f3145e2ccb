/** The program of the thread that ingests rows, and its messages. @module */
import type { MessagePort } from "node:worker_threads";
import type { Family } from "../contract/engine.ts";
import type { SharedDatabase, Sharing } from "./shared-database.ts";
import { type IngestLink, linkOf } from "./write-chain.ts";

export interface IngestSetup extends Sharing {
  readonly role: "ingester";
  readonly commitAttemptsMax: number;
  readonly link: IngestLink;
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
  const { binding, columns } = database;
  const { tag } = setup.link;
  let links = setup.link.number;

  /** `RocksDatabase.write` explains the attempts. */
  function write(rows: PackedRows, attempt: number): IngestResponse {
    const { family, bytes, offsets } = rows;
    const field = (at: number): Uint8Array => bytes.subarray(offsets[at], offsets[at + 1]);
    const column = columns[family];
    const transaction = new binding.Transaction(column, { disableSnapshot: true });
    const { id } = transaction;
    try {
      for (let at = 0; at + 2 < offsets.length; at += 2) column.putSync(field(at), field(at + 1), id);
      columns.chain.removeSync(linkOf(tag, links), id);
      columns.chain.putSync(linkOf(tag, links + 1), Buffer.of(), id);
      transaction.commitSync();
      links += 1;
      return null;
    } catch (error) {
      transaction.abort();
      const { code, message } = error as NodeJS.ErrnoException;
      return code === "ERR_TRY_AGAIN" && attempt < setup.commitAttemptsMax
        ? write(rows, attempt + 1)
        : message;
    }
  }

  port.on("message", (request: PackedRows | "stop") => {
    if (request !== "stop") return port.postMessage(write(request, 1));
    for (const column of Object.values(columns)) column.close();
    port.close();
  });
}
