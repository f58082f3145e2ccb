import { keyAfter } from "#proto";
import { invariant } from "#runtime";
import type { Done, Erased, PackedPage, Range } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { lastKeyOf, PackedRows } from "../rows/packed-rows.ts";
import { commitAttemptsMax, type RocksDatabase } from "./rocks-database.ts";
import type { IngestRequest, IngestResponse, IngestResult } from "./rocks-ingest-program.ts";
import { RocksThread } from "./rocks-thread.ts";

/** Ingests and erases rows in a thread, which starts on demand. It is no reader, as a write can block. */
export class RocksIngester {
  readonly #db: RocksDatabase;
  #thread: RocksThread<IngestRequest, IngestResponse> | undefined;

  constructor(db: RocksDatabase) {
    this.#db = db;
  }

  write({ family, block, bounds }: PackedPage, done: Done): void {
    this.#send({ kind: "put", family, block, bounds }, (result) =>
      result instanceof Error ? done(result) : done(),
    );
  }

  erase(range: Range, limit: number, done: (erased: Pick<Erased, "keys" | "rest"> | Error) => void): void {
    this.#send({ kind: "erase", ...range, limit }, (result) => {
      if (result instanceof Error) return done(result);
      invariant(result.erased !== undefined, "the thread responds to an erase with its keys");
      const keys = PackedRows.ofBlock(result.erased.block);
      done({
        keys,
        rest: result.erased.finished ? undefined : { ...range, start: keyAfter(lastKeyOf(keys)) },
      });
    });
  }

  async close(): Promise<void> {
    await this.#thread?.stop({ kind: "stop" });
  }

  #send(request: IngestRequest, done: (result: IngestResult | Error) => void): void {
    this.#thread ??= new RocksThread(
      { role: "ingester", ...this.#db.sharing, commitAttemptsMax, link: this.#db.chain.ingestLink },
      (cause) => new StorageError("write_failed", `the ingesting thread failed: ${cause.message}`, cause),
    );
    this.#thread.send(request, (response) => {
      if (typeof response === "string") return done(new Error(response));
      this.#db.chain.noteIngests(response.links);
      done(response);
    });
  }
}
