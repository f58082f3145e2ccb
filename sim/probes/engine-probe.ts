import { readWitnessRow } from "#node";
import {
  ByteReader,
  FieldReader,
  type GroupId,
  groupOfRow,
  keyAfter,
  metaTags,
  type ReplicaId,
} from "#proto";
import { type Batch, type Engine, EngineWrapper, type Family, OpBatch } from "#storage";
import { Violation } from "../checker/violation.ts";
import type { Monitor } from "./monitor.ts";

/** A batch that keeps its writes and also adds them to the batch of the engine beneath. */
export class RecordedBatch extends OpBatch {
  readonly inner: Batch;

  constructor(inner: Batch) {
    super();
    this.inner = inner;
  }

  override put(family: Family, key: Uint8Array, value: Uint8Array): void {
    super.put(family, key, value);
    this.inner.put(family, key, value);
  }

  override delete(family: Family, key: Uint8Array): void {
    super.delete(family, key);
    this.inner.delete(family, key);
  }
}

const entryTag = 2;

function groupOfRaftRow(key: Uint8Array): GroupId {
  const row = Buffer.from(key.buffer, key.byteOffset, key.byteLength);
  return row.readUInt32BE(0) * 2 ** 32 + row.readUInt32BE(4);
}

interface Written {
  readonly batch: RecordedBatch;
  /** The owners at the time of the write. */
  readonly owners: ReadonlyMap<GroupId, ReplicaId>;
}

/**
 * Reports what has become durable, and when. It sits next to the disk, beneath production wrappers and
 * mutants. It depends on the key layout of the host's log rows: `[group, 8 bytes][tag][index, 8 bytes]`.
 */
export class EngineProbe extends EngineWrapper {
  readonly #disk: string;
  readonly #monitor: Monitor;
  /** Batches with Raft rows that are not yet known to be durable, oldest first. */
  #unsynced: Written[] = [];
  /** The replica that owns each group's Raft rows. A destroyed replica may be succeeded by another. */
  #owners: ReadonlyMap<GroupId, ReplicaId> = new Map();

  constructor(inner: Engine, disk: string, monitor: Monitor) {
    super(inner);
    this.#disk = disk;
    this.#monitor = monitor;
    const replicas = {
      family: "meta",
      start: Uint8Array.of(metaTags.hostReplica),
      end: Uint8Array.of(metaTags.hostReplica + 1),
    } as const;
    const known = inner.scan(replicas, { limit: Number.MAX_SAFE_INTEGER }).rows;
    for (let i = 0; i + 1 < known.length; i += 2) this.#own(known[i], known[i + 1]);
    const all = { family: "raft", start: new Uint8Array(0) } as const;
    const { rows } = inner.scan(all, { limit: Number.MAX_SAFE_INTEGER });
    monitor.check(() => {
      for (let i = 0; i + 1 < rows.length; i += 2) this.#durable(rows[i], rows[i + 1], this.#owners);
    });
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    if (!(batch instanceof RecordedBatch)) {
      this.inner.write(batch, options, done);
      return;
    }
    this.#noteOwners(batch);
    if (!options.sync && batch.families.includes("raft")) this.#noteSplitChildren(batch);
    if (batch.families.includes("raft")) this.#unsynced.push({ batch, owners: this.#owners });
    // A sync covers the batches written so far, but not those written while it runs.
    const covered = options.sync ? [...this.#unsynced] : [];
    let failed = false;
    this.inner.write(batch.inner, options, (error) => {
      if (error !== undefined) failed = true;
      else if (options.sync) this.#monitor.check(() => this.#synced(covered));
      if (error === undefined && options.sync) this.#noteWitnessed(batch);
      done(error);
    });
    if (!failed && batch.families.includes("raft")) this.#monitor.check(() => this.#checkSuffixes(batch));
  }

  /** An append must remove the old log suffix, from its first entry on, in the same batch (R3). */
  #checkSuffixes(batch: RecordedBatch): void {
    const last = new Map<string, Uint8Array>();
    for (let i = 0; i < batch.keys.length; i++) {
      const key = batch.keys[i];
      if (
        key === undefined ||
        batch.families[i] !== "raft" ||
        key[8] !== entryTag ||
        batch.values[i] === undefined
      )
        continue;
      last.set(Buffer.from(key.subarray(0, 8)).toString("latin1"), key);
    }
    for (const key of last.values()) {
      const start = keyAfter(key);
      const end = Buffer.concat([key.subarray(0, 8), Buffer.of(entryTag + 1)]);
      if (this.inner.scan({ family: "raft", start, end }, { limit: 1 }).rows.length === 0) continue;
      throw new Violation(
        "removed suffix",
        `${this.#disk}: entries after the last appended entry were not removed (R3)`,
      );
    }
  }

  #noteWitnessed({ families, keys, values }: RecordedBatch): void {
    for (const [i, key] of keys.entries()) {
      const value = values[i];
      const row = families[i] === "meta" && value !== undefined ? readWitnessRow(key, value) : undefined;
      if (row !== undefined) this.#monitor.witnessed.set(this.#disk, Number(row[0]), row[1].sequence);
    }
  }

  #noteOwners(batch: RecordedBatch): void {
    for (let i = 0; i < batch.keys.length; i++) {
      if (batch.families[i] === "meta") this.#own(batch.keys[i], batch.values[i]);
    }
  }

  /**
   * Counts the initial state of a split's child as durable, although it is written unsynced. The parent's
   * split entry is durable, and a restart that lost the child recreates it from that entry (R5).
   */
  #noteSplitChildren(batch: RecordedBatch): void {
    for (let i = 0; i < batch.keys.length; i++) {
      const key = batch.keys[i];
      if (key === undefined || batch.families[i] !== "meta" || key[0] !== metaTags.hostReplica) continue;
      const group = groupOfRow(key);
      for (let j = 0; j < batch.keys.length; j++) {
        const other = batch.keys[j];
        if (other === undefined || batch.families[j] !== "raft" || other[8] !== 0) continue;
        if (groupOfRaftRow(other) === group)
          this.#monitor.check(() => this.#durable(other, batch.values[j], this.#owners));
      }
    }
  }

  #own(key: Uint8Array | undefined, value: Uint8Array | undefined): void {
    if (key === undefined || value === undefined || key[0] !== metaTags.hostReplica) return;
    const replica = FieldReader.of(value, "replica record").integer(1);
    // Copy on write: in-flight batches keep the map from the time of their write.
    this.#owners = new Map(this.#owners).set(groupOfRow(key), replica);
  }

  #synced(covered: readonly Written[]): void {
    if (covered.length === 0) return;
    const done = new Set(covered);
    for (const written of covered) {
      if (!this.#unsynced.includes(written)) continue;
      const { batch, owners } = written;
      for (let i = 0; i < batch.keys.length; i++) {
        if (batch.families[i] === "raft") this.#durable(batch.keys[i], batch.values[i], owners);
      }
    }
    this.#unsynced = this.#unsynced.filter((written) => !done.has(written));
  }

  #durable(
    key: Uint8Array | undefined,
    value: Uint8Array | undefined,
    owners: ReadonlyMap<GroupId, ReplicaId>,
  ): void {
    if (key === undefined || value === undefined) return;
    const row = Buffer.from(key.buffer, key.byteOffset, key.byteLength);
    const group = groupOfRaftRow(key);
    const replica = owners.get(group);
    if (replica === undefined) return;
    const { durability } = this.#monitor;
    switch (row[8]) {
      case 0: {
        durability.truncatedSynced(group, replica, FieldReader.of(value, "truncated").integer());
        break;
      }
      case 1: {
        const r = new ByteReader(value, "hard state");
        r.u8();
        const state = { term: r.u64(), vote: r.u64(), commit: r.u64() };
        durability.hardStateSynced(group, replica, state);
        break;
      }
      default: {
        const term = Buffer.from(value.buffer, value.byteOffset, value.byteLength).readUIntBE(1, 6);
        const index = row.readUInt32BE(9) * 2 ** 32 + row.readUInt32BE(13);
        durability.entrySynced(group, replica, index, term);
      }
    }
  }

  override batch(): Batch {
    return new RecordedBatch(this.inner.batch());
  }
}
