/** The program of the thread that ingests and erases rows, and its messages. @module */
import type { MessagePort } from "node:worker_threads";
import type { Range } from "../contract/engine.ts";
import { type Block, BlockWriter, parseBlock } from "../rows/block.ts";
import type { SharedDatabase, Sharing } from "./shared-database.ts";
import { type IngestLink, linkOf } from "./write-chain.ts";

export interface IngestSetup extends Sharing {
  readonly role: "ingester";
  readonly commitAttemptsMax: number;
  readonly link: IngestLink;
}

/** Deletes the first rows of a range. */
interface EraseRequest extends Range {
  readonly kind: "erase";
  readonly limit: number;
}

export type IngestRequest = (Block & { readonly kind: "put" }) | EraseRequest | { readonly kind: "stop" };

export interface IngestResult {
  /** The number in the thread's last link. */
  readonly links: number;
  /** After an erase, the block of the deleted keys, and whether the range has no further rows. */
  readonly erased?: { readonly block: Uint8Array; readonly finished: boolean };
}

/** The message of an error, or the result. */
export type IngestResponse = string | IngestResult;

/** RocksDB commits one transaction at a time, so a write of the main thread may wait for this many rows. */
const transactionRowsMax = 250;
/** An erase stops reading keys after this time, because RocksDB also loads the blob of each large value. */
const eraseReadMsMax = 10;
/** The library allocates the keys that do not fit. */
const keyBufferBytes = 64 * 1024;
const noBytes = Buffer.of();

/** Responds to each request, in order. */
export function serveIngests(port: MessagePort, database: SharedDatabase, setup: IngestSetup): void {
  const server = new IngestServer(database, setup);
  port.on("message", (request: IngestRequest) => {
    if (request.kind === "stop") {
      for (const column of Object.values(database.columns)) column.close();
      return port.close();
    }
    port.postMessage(server.respond(request));
    if (request.kind === "put") free(request.block);
  });
}

/**
 * Frees the thread's copy of a block at once. Large rows create too few objects to start a collection, so
 * V8 would keep tens of MiB of stored blocks, and the allocator would keep that peak (ADR 34).
 */
function free({ buffer }: Uint8Array): void {
  (buffer as ArrayBuffer).transfer(0);
}

/**
 * The iterator takes its bounds from a buffer that also receives its keys, and a key beyond them would be
 * another replica's (R34). The keys ascend, so the first and the last decide.
 * @throws Error, because the threads do not import `#runtime`
 */
function assertWithin({ block, bounds }: Block, { start, end }: Range): void {
  if (bounds.length === 0) return;
  const first = block.subarray(bounds[0], bounds[1]);
  const last = block.subarray(bounds.at(-4), bounds.at(-3));
  const isWithin = Buffer.compare(first, start) >= 0 && (end === undefined || Buffer.compare(last, end) < 0);
  if (!isWithin) throw new Error("an erase has read a key outside its range");
}

/** Writes to the shared database. Each of its transactions has a link of the write chain (R116). */
class IngestServer {
  readonly #database: SharedDatabase;
  readonly #setup: IngestSetup;
  readonly #writer = new BlockWriter();
  readonly #lengths = new Uint32Array(new ArrayBuffer(8));
  #keys = Buffer.allocUnsafeSlow(keyBufferBytes);
  #links: number;

  constructor(database: SharedDatabase, setup: IngestSetup) {
    this.#database = database;
    this.#setup = setup;
    this.#links = setup.link.number;
  }

  respond(request: Exclude<IngestRequest, { kind: "stop" }>): IngestResponse {
    try {
      if (request.kind === "put") {
        this.#write(request, "put");
        return { links: this.#links };
      }
      const finished = this.#readKeys(request);
      // A message has a copy of the whole buffer behind a view.
      const block = new Uint8Array(this.#writer.finish(request.family));
      const keys = parseBlock(block) as Block;
      assertWithin(keys, request);
      this.#write(keys, "delete");
      return { links: this.#links, erased: { block, finished } };
    } catch (error) {
      return (error as Error).message;
    }
  }

  /** Adds the first keys of the range to the block writer. @returns whether they are all */
  #readKeys({ family, start, end, limit }: EraseRequest): boolean {
    const { binding, columns } = this.#database;
    const column = columns[family];
    this.#writer.reset();
    // The library would take an empty end for an absent one.
    if (end !== undefined && Buffer.compare(start, end) >= 0) return true;
    const endTo = start.length + (end?.length ?? 0);
    if (endTo > this.#keys.length) this.#keys = Buffer.allocUnsafeSlow(endTo);
    this.#keys.set(start);
    this.#keys.set(end ?? noBytes, start.length);
    column.setDefaultKeyBuffer(this.#keys);
    column.setIteratorState(Buffer.from(this.#lengths.buffer));
    const options = { fillCache: false, asyncIO: false };
    const iterator = new binding.Iterator(column, 0, start.length, start.length, endTo, options);
    const endMs = performance.now() + eraseReadMsMax;
    try {
      for (let rows = 0; rows === 0 || (rows < limit && performance.now() < endMs); rows++) {
        const row = iterator.next();
        if (typeof row !== "number") this.#writer.add(row.key, row.key.length);
        else if (row !== binding.constants.ITERATOR_RESULT_FAST) return true;
        else this.#writer.add(this.#keys, this.#lengths[0] as number);
        this.#writer.add(noBytes, 0);
      }
      return false;
    } finally {
      iterator.return();
    }
  }

  #write({ family, block, bounds }: Block, operation: "put" | "delete"): void {
    const column = this.#database.columns[family];
    const field = (at: number): Uint8Array => block.subarray(bounds[at], bounds[at + 1]);
    for (let from = 0; from < bounds.length; from += 4 * transactionRowsMax) {
      const to = Math.min(bounds.length, from + 4 * transactionRowsMax);
      this.#commit((transaction) => {
        for (let at = from; at < to; at += 4) {
          if (operation === "put") column.putSync(field(at), field(at + 2), transaction);
          else column.removeSync(field(at), transaction);
        }
      });
    }
  }

  /** `RocksDatabase.write` explains the attempts. */
  #commit(fill: (transaction: number) => void, attempt = 1): void {
    const { binding, columns } = this.#database;
    const { link, commitAttemptsMax } = this.#setup;
    const transaction = new binding.Transaction(columns.chain, { disableSnapshot: true });
    try {
      fill(transaction.id);
      columns.chain.removeSync(linkOf(link.tag, this.#links), transaction.id);
      columns.chain.putSync(linkOf(link.tag, this.#links + 1), noBytes, transaction.id);
      transaction.commitSync();
      this.#links += 1;
    } catch (error) {
      transaction.abort();
      if ((error as NodeJS.ErrnoException).code !== "ERR_TRY_AGAIN" || attempt === commitAttemptsMax)
        throw error;
      this.#commit(fill, attempt + 1);
    }
  }
}
