import type { Random } from "#runtime";
import { type Family, families } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import { type Keep, MemoryFolder } from "./memory-folder.ts";

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Slow flushes and compactions. The engine stalls when they lag by `debtBytesMax`. */
export interface SlowTables {
  readonly bytesPerS: number;
  readonly debtBytesMax: number;
}

/** The current faults of the disk. The simulator changes the fields during a run. */
export interface DiskFaults {
  /** Called for each sync; returns its duration on the engine's clock. Infinity makes the sync hang. */
  syncDelayMs: () => number;
  /** Writes fail with an I/O error. */
  failWrites: boolean;
  /** Syncs fail when they would complete. */
  failSyncs: boolean;
  /** Bytes that other files occupy on the disk. */
  occupiedBytes: number;
  slowTables: SlowTables | undefined;
}

export interface CrashOptions {
  /** Defaults to `random`, which keeps a random prefix of the unsynced batches. */
  readonly keep?: Keep;
}

export interface CrashOutcome {
  /** Unsynced batches that survived. */
  readonly kept: number;
  /** Unsynced batches that were lost. A torn batch is dropped entirely and counts here. */
  readonly lost: number;
}

/** The undo log of one batch: the previous row for each change. */
export type Undo = { readonly family: Family; readonly text: string; readonly old: Row | undefined }[];

/** The engine that has the disk open. */
export interface DiskUser {
  crashed(): void;
}

/** A simulated disk. An engine that is opened after `crash` or `close` finds the durable data. */
export class MemoryDisk {
  readonly faults: DiskFaults = {
    syncDelayMs: () => 0,
    failWrites: false,
    failSyncs: false,
    occupiedBytes: 0,
    slowTables: undefined,
  };
  readonly totalBytes: number;
  /** The rows as reads see them, unsynced changes included. */
  readonly rows: Readonly<Record<Family, SortedMap<Row>>> = {
    raft: newRows(),
    data: newRows(),
    history: newRows(),
    meta: newRows(),
  };
  /** The journal's files. */
  readonly folder: MemoryFolder = new MemoryFolder();
  /** The number of crashes so far. */
  crashes = 0;
  /** One per unsynced batch, oldest first. */
  readonly #unsynced: Undo[] = [];
  #user: DiskUser | undefined;

  /** @param totalBytes - the capacity; 1 TiB by default */
  constructor(totalBytes: number = 2 ** 40) {
    this.totalBytes = totalBytes;
  }

  get freeBytes(): number {
    let used = this.faults.occupiedBytes + this.folder.bytes;
    for (const family of families) used += this.rows[family].weight;
    return Math.max(0, this.totalBytes - used);
  }

  /** The number of batches that a power loss may lose. */
  get unsyncedBatches(): number {
    return this.#unsynced.length;
  }

  /**
   * Simulates a crash of the machine or the process. The engine dies at once: its pending callbacks never
   * run, and its methods throw `closed`. The disk keeps every synced batch and a prefix of the others, each
   * batch atomically. Any part of the unsynced file writes may survive.
   */
  crash(random: Random, options: CrashOptions = {}): CrashOutcome {
    this.#user?.crashed();
    this.#user = undefined;
    this.crashes += 1;
    const count = this.#unsynced.length;
    const keep = options.keep ?? "random";
    const kept = keep === "all" ? count : keep === "none" ? 0 : random.below(count + 1);
    while (this.#unsynced.length > kept) this.#undo(this.#unsynced.pop() ?? []);
    // After a power loss, the survivors are durable. After a process crash they stay unsynced until the next
    // recovery.
    if (keep !== "all") this.#unsynced.length = 0;
    this.folder.crash(random, keep);
    return { kept, lost: count - kept };
  }

  /** @internal Locks the disk for an engine. @throws StorageError `locked` if another engine has it */
  attach(user: DiskUser): void {
    if (this.#user !== undefined)
      throw new StorageError("locked", "another engine has this simulated disk open");
    this.#user = user;
    // Recovery flushes the replayed batches into synced tables.
    this.#unsynced.length = 0;
  }

  /** @internal */
  detach(): void {
    this.#user = undefined;
  }

  /** @internal Records a batch that was applied to `rows` and is not durable yet. */
  noteUnsynced(undo: Undo): void {
    this.#unsynced.push(undo);
  }

  /** @internal Makes the oldest `count` unsynced batches durable. */
  sync(count: number): void {
    if (count > 0) this.#unsynced.splice(0, count);
  }

  #undo(changes: Undo): void {
    for (const { family, text, old } of changes.reverse()) {
      if (old === undefined) this.rows[family].delete(text);
      else this.rows[family].set(text, old);
    }
  }
}

function newRows(): SortedMap<Row> {
  return new SortedMap((_text, row) => row.key.length + row.value.length);
}
