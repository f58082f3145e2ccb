import {
  decode,
  encode,
  FieldReader,
  type GroupId,
  groupRow,
  metaTags,
  type NodeId,
  type ReplicaId,
} from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import { fnv1a, fnv1aText } from "#runtime";
import type { Engine, OverlayBatch, Range } from "#storage";
import type { GroupView, StateMachine } from "../types.ts";

/** The replica ids of node n are n, n + 10, n + 20, …, so they never move and are never reused. */
export function nodeOfReplica(replica: ReplicaId): NodeId {
  return replica % 10;
}

/**
 * A test state machine that stores each command under [tag, group, index, part], which exposes reordering,
 * loss and duplication. It also keeps a hash chain over all entries, which an entry applied twice would
 * change permanently. The chain is kept in memory and written at checkpoints.
 */
export class ListMachine implements StateMachine {
  readonly #engine: Engine;
  readonly #group: GroupId;
  #hash = 1;
  leaderships = 0;
  isClosed = false;
  /** Called after each entry with the current chain. */
  onApplied: (index: number, chain: string) => void = () => {};

  constructor(engine: Engine, group: GroupId) {
    this.#engine = engine;
    this.#group = group;
  }

  #row(index: number, part: number): Uint8Array {
    const row = Buffer.alloc(13);
    row[0] = metaTags.shardState;
    row.writeUInt32BE(this.#group, 1);
    row.writeUInt32BE(index, 5);
    row.writeUInt32BE(part, 9);
    return row;
  }

  encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    return encode(commands);
  }

  apply(entry: Entry, tx: OverlayBatch): readonly unknown[] {
    const commands = new FieldReader([decode(entry.data)], "entry").list((c) => c as Uint8Array);
    for (const [i, command] of commands.entries()) {
      if (Buffer.from(command).toString() === "poison") throw new Error("unknown operation");
      tx.put("data", this.#row(entry.index, i), command);
    }
    this.#link(entry);
    return commands.map((_, i) => `${entry.index}.${i}`);
  }

  applyConfChange(entry: Entry, _change: ConfChange, _conf: ConfState, _tx: OverlayBatch): boolean {
    this.#link(entry);
    return true;
  }

  #link(entry: Entry): void {
    const hash = fnv1a(entry.data, 0, entry.data.length, this.#hash);
    this.#hash = fnv1aText(String(entry.index), hash);
    this.onApplied(entry.index, this.#hash.toString(16));
  }

  checkpoint(tx: OverlayBatch): void {
    const chain = Buffer.alloc(4);
    chain.writeUInt32BE(this.#hash, 0);
    tx.put("meta", groupRow(metaTags.shardState, this.#group), chain);
  }

  snapshotRanges(): readonly Range[] {
    const meta = metaTags.shardState;
    return [
      { family: "data", start: this.#row(0, 0), end: this.#row(0xffffffff, 0xffffffff) },
      { family: "meta", start: groupRow(meta, this.#group), end: groupRow(meta, this.#group + 1) },
    ];
  }

  load(): void {
    const chain = this.#engine.get("meta", groupRow(metaTags.shardState, this.#group));
    this.#hash = chain === undefined ? 1 : Buffer.from(chain).readUInt32BE(0);
  }

  nodeOf(replica: ReplicaId): NodeId | undefined {
    return nodeOfReplica(replica);
  }

  leadershipChanged(_view: GroupView): void {
    this.leaderships += 1;
  }

  closed(): void {
    this.isClosed = true;
  }

  get chain(): string {
    const value = this.#engine.get("meta", groupRow(metaTags.shardState, this.#group));
    return value === undefined ? "" : Buffer.from(value).toString("hex");
  }

  /** All commands applied, in order, as text. */
  commands(): string[] {
    const [range] = this.snapshotRanges();
    if (range === undefined) return [];
    const { rows } = this.#engine.scan(range, { limit: 1_000_000 });
    return rows.filter((_, i) => i % 2 === 1).map((row) => Buffer.from(row).toString());
  }
}
