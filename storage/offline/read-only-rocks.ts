import { byFamily, type Family, type Range, type Rows, type ScanOptions } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { loadBinding, type NativeColumn } from "../rocks/rocks-binding.ts";
import { RocksColumn } from "../rocks/rocks-column.ts";
import { guardFamily } from "../rocks/rocks-database.ts";
import { WriteChain } from "../rocks/write-chain.ts";

/** Makes RocksDB open every table together with the database, so that no bad one fails a later read. */
const allFiles = -1;

/** A database that is open for reading. RocksDB replays its WAL into memory. */
export class ReadOnlyRocks {
  readonly #handles: NativeColumn[] = [];
  readonly #columns: Readonly<Record<Family, RocksColumn>>;
  readonly #path: string;

  /** @throws StorageError `open_failed` */
  constructor(path: string) {
    this.#path = path;
    try {
      this.#columns = byFamily((name) => this.#open(name));
    } catch (error) {
      this.close();
      throw new StorageError("open_failed", `RocksDB cannot be opened: ${(error as Error).message}`, error);
    }
  }

  static canOpen(path: string): boolean {
    try {
      new ReadOnlyRocks(path).close();
      return true;
    } catch (error) {
      if (StorageError.is(error)) return false;
      throw error;
    }
  }

  /** @throws StorageError `read_failed` */
  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.#columns[family].get(key);
  }

  /** @throws StorageError `read_failed` */
  scan(range: Range, options: ScanOptions): Rows {
    return this.#columns[range.family].scan(range, options);
  }

  /** @throws StorageError `read_failed` */
  chain(): WriteChain {
    return new WriteChain(this.#open(guardFamily));
  }

  #open(name: string): RocksColumn {
    const binding = loadBinding();
    const handle = new binding.Database();
    handle.open(this.#path, { name, readOnly: true, maxOpenFiles: allFiles });
    this.#handles.push(handle);
    return new RocksColumn(binding, handle, () => {});
  }

  close(): void {
    for (const handle of this.#handles.splice(0)) handle.close();
  }
}
