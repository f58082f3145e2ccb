import { invariant } from "#runtime";
import type { Batch, Family, PackedPage } from "../contract/engine.ts";

/** A batch stored as three parallel arrays, in the order in which the changes were added. */
export class OpBatch implements Batch {
  readonly families: Family[] = [];
  readonly keys: Uint8Array[] = [];
  /** The value of each operation; undefined for a delete. */
  readonly values: (Uint8Array | undefined)[] = [];
  #bytes = 0;
  #used = false;

  get size(): number {
    return this.keys.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  put(family: Family, key: Uint8Array, value: Uint8Array): void {
    this.families.push(family);
    this.keys.push(key);
    this.values.push(value);
    this.#bytes += key.length + value.length;
  }

  delete(family: Family, key: Uint8Array): void {
    this.families.push(family);
    this.keys.push(key);
    this.values.push(undefined);
    this.#bytes += key.length;
  }

  /** Marks the batch as written. Writing it again would overwrite newer values with old ones. */
  markWritten(): this {
    invariant(!this.#used, "a batch must be written only once");
    this.#used = true;
    return this;
  }
}

/** The batch that has the effect of an ingested page, or that deletes its keys. */
export function batchOfPage(page: PackedPage, operation: "put" | "delete"): OpBatch {
  const batch = new OpBatch();
  for (let row = 0; row < page.size; row++) {
    if (operation === "put") batch.put(page.family, page.key(row), page.rows[2 * row + 1] as Uint8Array);
    else batch.delete(page.family, page.key(row));
  }
  return batch;
}

/** The changes of a batch that an engine of this module has created. */
export function changesOf(batch: Batch): OpBatch {
  invariant(batch instanceof OpBatch, "the batch was created by a different kind of engine");
  return batch;
}
