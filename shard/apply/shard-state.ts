import {
  type Attempt,
  type Frozen,
  type GroupId,
  inRange,
  type KeepHistory,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { Requests } from "../dedup/idempotency/records.ts";
import type { Effect } from "../dedup/sessions/effect.ts";
import { Attempts } from "../dedup/sessions/sessions.ts";
import { History } from "../history/history.ts";
import {
  loadClock,
  loadDescriptor,
  loadFrozen,
  loadTakenOver,
  loadWatermark,
  putClock,
  putDescriptor,
  putFrozen,
  putTakenOver,
  putWatermark,
  type RowWriter,
  stateParts,
  stateRow,
} from "../store/state-rows.ts";

/** Of those that have ended here so many are named, so that a replica left of one gives way to a snapshot. */
const takenOverMax = 1_024;
/** How often what nobody will ask for is looked for, by the shard's own clock: about a minute, µs. */
const forgetEveryMicros = 2 ** 26;

/** Finds the shard of this node that holds a key, if any: to be named in refusals. */
export type Locate = (keyspace: number, key: Uint8Array) => ShardDescriptor | undefined;

/** Told, as entries are applied, of what is to expire (R26). */
export interface TtlObserver {
  /** A key has a TTL that ends then, wall clock in ms since 1970. */
  ttlSet(group: GroupId, key: Uint8Array, expiresMs: number): void;
  /** Keys of another shard have come, some perhaps with a TTL. */
  keysCame(group: GroupId): void;
  /** The watermark may hide rows that are still to be deleted. */
  watermarkRaised(group: GroupId): void;
}

/**
 * What a shard knows of itself, apart from the users' rows. Entries alone change it, alike on every replica (R38).
 * The clock and the attempts, which nearly every entry changes, are written by `checkpoint`; the rest at once.
 */
export class ShardState {
  readonly group: GroupId;
  readonly attempts: Attempts;
  readonly requests: Requests;
  readonly ttls: TtlObserver | undefined;
  readonly history: History;
  readonly #engine: Engine;
  readonly #locate: Locate;
  readonly #clockRow: Uint8Array;
  #descriptor: ShardDescriptor | undefined;
  #frozen: Frozen | undefined;
  #takenOver: readonly GroupId[] = [];
  /** What the last split made: named in refusals, and not yet open while the turn that applied it lasts. */
  #children: readonly ShardDescriptor[] = [];
  #watermarkMs = 0;
  #clockMicros = 0;
  /**
   * A put leaves the clock's new reading as a revision among the attempts; only where it moved without one it has
   * to be written: the clock is the highest of all these.
   */
  #isClockOnRecord = true;
  #unrecordedMicros = 0;
  #writtenMicros = 0;

  constructor(
    group: GroupId,
    engine: Engine,
    locate: Locate = () => undefined,
    ttls: TtlObserver | undefined = undefined,
  ) {
    this.group = group;
    this.ttls = ttls;
    this.attempts = new Attempts(group);
    this.history = new History(group, engine);
    this.requests = new Requests(group);
    this.#engine = engine;
    this.#locate = locate;
    this.#clockRow = stateRow(group, stateParts.clock);
  }

  /** Undefined until the first rows or a snapshot have come. */
  get descriptor(): ShardDescriptor | undefined {
    return this.#descriptor;
  }

  /** The descriptor of a shard that applies something. */
  get present(): ShardDescriptor {
    invariant(this.#descriptor !== undefined, "a shard is initialised before it applies an entry");
    return this.#descriptor;
  }

  /** The last stamp, µs: what deadlines and revisions are measured by. */
  get clockMicros(): number {
    return this.#clockMicros;
  }

  /** Set while the shard stands still, to be taken over by a neighbour. */
  get frozen(): Frozen | undefined {
    return this.#frozen;
  }

  /** Keys whose TTL ends at or before this are absent (R26). Wall clock in ms since 1970; 0 while no row is hidden. */
  get watermarkMs(): number {
    return this.#watermarkMs;
  }

  raiseWatermark(ms: number, tx: RowWriter): void {
    if (ms <= this.#watermarkMs) return;
    this.#watermarkMs = ms;
    putWatermark(tx, this.group, ms);
    this.ttls?.watermarkRaised(this.group);
  }

  /** Only after every hidden row is deleted: a remaining one would reappear. */
  clearWatermark(tx: RowWriter): void {
    this.#watermarkMs = 0;
    putWatermark(tx, this.group, 0);
  }

  /** Shards that have ended in this one. */
  takenOver(): readonly GroupId[] {
    return this.#takenOver;
  }

  holds(keyspace: number, key: Uint8Array): boolean {
    const shard = this.present;
    return keyspace === shard.keyspace && inRange(key, shard.start, shard.end);
  }

  /** What a command would meet now: undefined when this shard holds the key in that version. */
  mismatch(version: number, keyspace: number, key: Uint8Array): readonly ShardDescriptor[] | undefined {
    const shard = this.present;
    if (!this.holds(keyspace, key)) return [shard, ...this.#holderOf(keyspace, key)];
    // Whether its keys are another's by now, this shard cannot know: whoever asks is to ask again.
    if (this.#frozen !== undefined) return [shard];
    return version === shard.epoch.version ? undefined : [shard];
  }

  /** So that a router heals in one step: what is open here knows best, else what the last split said. */
  #holderOf(keyspace: number, key: Uint8Array): readonly ShardDescriptor[] {
    const holder =
      this.#locate(keyspace, key) ??
      this.#children.find((c) => c.keyspace === keyspace && inRange(key, c.start, c.end));
    return holder === undefined || holder.id === this.group ? [] : [holder];
  }

  /**
   * Every command draws a stamp of its own, above the last (R25), whatever becomes of it: so an idle shard's clock
   * moves on too. A frozen one's stands: it is what the target's is lifted above.
   */
  drawStamp(entryMicros: number): void {
    if (this.#frozen === undefined) this.#moveClock(Math.max(entryMicros, this.#clockMicros + 1));
  }

  /** An attempt is let through, and this has come of it (R22). */
  record(attempt: Attempt, keyHash: number, effect: Effect): void {
    this.attempts.record(attempt, keyHash, effect);
    this.#isClockOnRecord = effect.revision === this.#clockMicros;
  }

  /** Range, epoch and members from here on. */
  become(descriptor: ShardDescriptor, tx: RowWriter): void {
    putDescriptor(tx, descriptor);
    this.#descriptor = descriptor;
  }

  /**
   * `children` have the keys that `parent` lacks: their rows stay where they are (R23).
   * @returns writes what a child knows of its keys' history
   */
  part(
    parent: ShardDescriptor,
    children: readonly ShardDescriptor[],
    tx: RowWriter,
  ): (child: ShardDescriptor, tx: RowWriter) => void {
    this.become(parent, tx);
    this.#children = children;
    return this.history.part(parent, this.#clockMicros, tx);
  }

  /** Somebody follows its keys. One that stands still changes nothing. */
  keepHistory(how: KeepHistory, tx: RowWriter): void {
    if (this.#frozen === undefined) this.history.keep(how, this.present, this.#clockMicros, tx);
  }

  /** Stands still from here on, or no more. */
  setFrozen(frozen: Frozen | undefined, tx: RowWriter): void {
    putFrozen(tx, this.group, frozen);
    this.#frozen = frozen;
    this.history.callAttention();
  }

  /** Is `merged` from here on, with all that `source` knows, whose rows are here already (R23, R25). */
  takeOver(source: ShardState, merged: ShardDescriptor, tx: RowWriter): void {
    this.become(merged, tx);
    this.attempts.takeOver(source.attempts);
    this.requests.takeOver(source.requests);
    this.#moveClock(Math.max(this.#clockMicros, source.#clockMicros));
    this.#takenOver = [...this.#takenOver, ...source.#takenOver, source.group].slice(-takenOverMax);
    putTakenOver(tx, this.group, this.#takenOver);
    this.raiseWatermark(source.#watermarkMs, tx);
    this.ttls?.keysCame(this.group);
    this.history.join(source.history, source.#clockMicros, merged, this.#clockMicros, tx);
  }

  checkpoint(tx: OverlayBatch): void {
    this.#noteUnrecorded();
    if (this.#unrecordedMicros !== this.#writtenMicros) {
      putClock(tx, this.#clockRow, this.#unrecordedMicros);
      this.#writtenMicros = this.#unrecordedMicros;
    }
    if (this.#descriptor !== undefined) this.attempts.checkpoint(tx, this.#descriptor);
    this.history.checkpoint(this.#clockMicros, tx);
    this.requests.checkpoint(tx);
  }

  /** Reads the rows anew. @throws ProtocolError */
  load(): void {
    const { group } = this;
    const engine = this.#engine;
    this.#descriptor = loadDescriptor(engine, group);
    this.#frozen = loadFrozen(engine, group);
    this.#takenOver = loadTakenOver(engine, group);
    this.#watermarkMs = loadWatermark(engine, group);
    this.#children = [];
    this.#writtenMicros = loadClock(engine, group);
    this.#unrecordedMicros = this.#writtenMicros;
    this.#clockMicros = Math.max(this.#writtenMicros, this.attempts.load(engine, this.#descriptor));
    this.#isClockOnRecord = true;
    this.history.load(this.#clockMicros);
    this.requests.load(engine);
  }

  #moveClock(micros: number): void {
    this.#noteUnrecorded();
    if (Math.floor(micros / forgetEveryMicros) > Math.floor(this.#clockMicros / forgetEveryMicros)) {
      this.attempts.forget(micros);
      this.requests.age(micros);
    }
    this.#clockMicros = micros;
    this.#isClockOnRecord = false;
  }

  #noteUnrecorded(): void {
    if (!this.#isClockOnRecord) this.#unrecordedMicros = this.#clockMicros;
  }
}
