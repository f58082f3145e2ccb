/**
 * Keeps out the released builds that do not read the `format` file (R11, ADR 18). Each of them reads the node's identity
 * row before it acts, and exits if the row names another cluster. A guarded row therefore names a "cluster" whose name
 * explains the rejection, and carries the real row in a trailing field.
 * @module
 */
import { decode, encode, metaTags } from "#proto";
import { invariant } from "#runtime";
import type { Batch, Family } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import { OpBatch } from "../rows/op-batch.ts";

export const identityKey: Uint8Array = Uint8Array.of(metaTags.node);

/** On-disk format. An older build prints it as "the data directory is of cluster …, not NAME". */
const journalReason = "version 4 or later (start a newer build)";

/**
 * Wraps an identity row so that released builds reject it.
 * @param reason - shown by those builds in place of a cluster name; no valid name contains a space
 */
export function guardIdentity(reason: string, row: Uint8Array | undefined): Uint8Array {
  return encode(["joining", reason, "", "", row ?? null]);
}

/** Reverses `guardIdentity`. A row that is not guarded with this `reason` is returned unchanged. */
export function unguardIdentity(reason: string, row: Uint8Array | undefined): Uint8Array | undefined {
  const fields = row === undefined ? undefined : decode(row);
  if (!Array.isArray(fields) || fields[1] !== reason) return row;
  return fields[4] instanceof Uint8Array ? fields[4] : undefined;
}

/**
 * Base engine of a journal that stores the identity row guarded, so that a build that reads RocksDB without the journal
 * rejects the directory. Only `get` unwraps the row.
 */
export class GuardedEngine extends EngineWrapper {
  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const row = this.inner.get(family, key);
    return isIdentity(family, key) ? unguardIdentity(journalReason, row) : row;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    invariant(batch instanceof OpBatch, "the batch was created by a different kind of engine");
    const { families, keys, values } = batch;
    for (let i = 0; i < keys.length; i++) {
      if (isIdentity(families[i] as Family, keys[i] as Uint8Array))
        values[i] = guardIdentity(journalReason, values[i]);
    }
    this.inner.write(batch, options, done);
  }
}

function isIdentity(family: Family, key: Uint8Array): boolean {
  return family === "meta" && key.length === 1 && key[0] === metaTags.node;
}
