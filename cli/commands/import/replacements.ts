import { BackupError, Batcher, type Environment, type JsonBytes, StoredRows } from "#backup";
import type { BatchRow } from "./source.ts";

export interface Replaced {
  readonly count: number;
  /** The first of the keys. */
  readonly first?: JsonBytes | undefined;
}

/**
 * Finds the keys of an import that the cluster already has. The response to a put does not say so, so the
 * keys are read first, unless the keyspace had no key under the prefix when the import started.
 */
export class Replacements {
  readonly #stored: StoredRows;
  readonly #prefix: string;
  readonly #batcher = new Batcher<BatchRow>();
  #wasEmpty: boolean | undefined;
  #replaced: Replaced = { count: 0 };
  #failure: BackupError | undefined;

  /** @param base - the keyspace's path */
  constructor(environment: Environment, base: string, prefix: string) {
    this.#stored = new StoredRows(environment, environment.cluster.open(), base);
    this.#prefix = prefix;
  }

  /** The keys so far, or the error that has ended the count. */
  get result(): Replaced | BackupError {
    return this.#failure ?? this.#replaced;
  }

  /**
   * Counts a batch that is about to be written. A read that the cluster rejects ends only the count, because
   * the write may still succeed.
   * @throws BackupError if the cluster is unavailable
   */
  async countBeforeWrite(batch: readonly BatchRow[]): Promise<void> {
    if (this.#failure !== undefined) return;
    try {
      await this.#count(batch);
    } catch (error) {
      if (!(error instanceof BackupError) || error.kind === "unavailable") throw error;
      this.#failure = error;
    }
  }

  /**
   * Counts a row of a dry run, which ends with `flush`. The reads also reveal a wrong URL, token or keyspace.
   * @throws BackupError
   */
  async add(row: BatchRow): Promise<void> {
    await this.#count(this.#batcher.add(row) ?? []);
  }

  /** @throws BackupError */
  async flush(): Promise<Replaced> {
    await this.#count(this.#batcher.take() ?? []);
    return this.#replaced;
  }

  async #count(batch: readonly BatchRow[]): Promise<void> {
    const rows = batch.filter(({ isRepeat }) => !isRepeat);
    if (rows.length === 0) return;
    this.#wasEmpty ??= await this.#stored.isEmpty(this.#prefix);
    if (this.#wasEmpty) return;
    const found = await this.#stored.get(rows);
    const existing = rows.filter((_, i) => found[i] !== undefined);
    const { count, first = existing[0]?.key } = this.#replaced;
    this.#replaced = { count: count + existing.length, first };
  }
}
