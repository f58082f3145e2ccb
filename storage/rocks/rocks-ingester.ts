import { invariant } from "#runtime";
import type { Done } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import type { OpBatch } from "../rows/op-batch.ts";
import { commitAttemptsMax, type RocksDatabase } from "./rocks-database.ts";
import type { IngestResponse, PackedRows } from "./rocks-ingest-program.ts";
import { RocksThread } from "./rocks-thread.ts";

/** Writes ingested rows in a thread, which starts on demand. It is no reader, because a write can block. */
export class RocksIngester {
  readonly #db: RocksDatabase;
  #thread: RocksThread<PackedRows | "stop", IngestResponse> | undefined;

  constructor(db: RocksDatabase) {
    this.#db = db;
  }

  write(changes: OpBatch, done: Done): void {
    this.#thread ??= new RocksThread(
      { role: "ingester", ...this.#db.sharing, commitAttemptsMax, link: this.#db.chain.ingestLink },
      (cause) => new StorageError("write_failed", `the ingesting thread failed: ${cause.message}`, cause),
    );
    const rows = pack(changes);
    const moved = [rows.bytes.buffer, rows.offsets.buffer];
    const onResponse = (message: IngestResponse): void => {
      if (message !== null) return done(new Error(message));
      this.#db.chain.noteIngest();
      done();
    };
    this.#thread.send(rows, onResponse, moved);
  }

  async close(): Promise<void> {
    await this.#thread?.stop("stop");
  }
}

function pack(changes: OpBatch): PackedRows {
  const { families, keys, values } = changes;
  const [family = "data"] = families;
  const bytes = new Uint8Array(changes.bytes);
  const offsets = new Uint32Array(2 * keys.length + 1);
  let fields = 0;
  const add = (field: Uint8Array): void => {
    const start = offsets[fields] as number;
    bytes.set(field, start);
    fields += 1;
    offsets[fields] = start + field.length;
  };
  for (let at = 0; at < keys.length; at++) {
    const value = values[at];
    invariant(value !== undefined && families[at] === family, "an ingest has the puts of one family");
    add(keys[at] as Uint8Array);
    add(value);
  }
  return { family, bytes, offsets };
}
