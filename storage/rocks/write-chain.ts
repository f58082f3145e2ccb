import { truncatedRecovery } from "../contract/errors.ts";
import type { RocksColumn } from "./rocks-column.ts";

/** The first byte of a key. In the key of a link, a u64 follows. */
const tags = { origin: 1, write: 2, ingest: 3 } as const;
/** The most rows that are read from the chain. A sound one has three. */
const rowsMax = 16;

/** The state of the chain that the ingesting thread continues. */
export interface IngestLink {
  readonly tag: number;
  readonly number: number;
}

/**
 * Detects a hole in a recovery: writes that are missing although later ones are present (R116). RocksDB
 * reports none if it has lost a WAL, or the MANIFEST's record of a table.
 *
 * Every write puts a row, its *link*, and deletes the link of the write before it. A hole therefore leaves
 * two links. The main thread and the ingesting thread each have a chain. A link of the former has the number
 * of ingests that preceded it, which reveals the loss of the last ones. The first write also puts the
 * *origin*, which reveals a hole at the start (ADR 104).
 */
export class WriteChain {
  readonly #column: RocksColumn;
  readonly #isWhole: boolean;
  #sequence: number;
  #ingests: number;

  /** @throws StorageError `read_failed` */
  constructor(column: RocksColumn) {
    this.#column = column;
    const { rows } = column.scan({ start: Uint8Array.of() }, { limit: rowsMax });
    const keys = rows.filter((_, at) => at % 2 === 0);
    const [origin, write, ingest] = keys;
    const hasLinks = write?.[0] === tags.write && ingest?.[0] === tags.ingest;
    this.#sequence = hasLinks ? numberIn(write) : 0;
    this.#ingests = hasLinks ? numberIn(ingest) : 0;
    const hasOneOfEach = hasLinks && origin?.[0] === tags.origin && keys.length === 3;
    this.#isWhole = keys.length === 0 || (hasOneOfEach && this.#ingests >= numberIn(rows[3] as Uint8Array));
  }

  /** The number in the main thread's last link, or 0. */
  get sequence(): number {
    return this.#sequence;
  }

  get ingestLink(): IngestLink {
    return { tag: tags.ingest, number: this.#ingests };
  }

  /** @throws StorageError `truncated_recovery` if the recovery had a hole */
  check(): void {
    if (!this.#isWhole) throw truncatedRecovery("RocksDB has lost writes that precede the ones it recovered");
  }

  /** Adds the link of a write to its transaction. Call `noteWrite` after the commit. */
  stage(transaction: number): void {
    const { native } = this.#column;
    if (this.#sequence === 0) {
      native.putSync(Uint8Array.of(tags.origin), Uint8Array.of(), transaction);
      native.putSync(linkOf(tags.ingest, 0), Uint8Array.of(), transaction);
    } else native.removeSync(linkOf(tags.write, this.#sequence), transaction);
    native.putSync(linkOf(tags.write, this.#sequence + 1), linkOf(tags.ingest, this.#ingests), transaction);
  }

  noteWrite(): void {
    this.#sequence += 1;
  }

  /** The ingesting thread has committed its writes up to the link with this number. */
  noteIngests(number: number): void {
    this.#ingests = number;
  }
}

export function linkOf(tag: number, number: number): Uint8Array {
  const key = Buffer.allocUnsafe(9);
  key.writeUInt8(tag);
  key.writeBigUInt64BE(BigInt(number), 1);
  return key;
}

function numberIn(link: Uint8Array): number {
  return Number(Buffer.from(link).readBigUInt64BE(1));
}
