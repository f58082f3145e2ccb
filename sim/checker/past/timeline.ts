/**
 * The states that a whole cluster has had: its ledger, and the lifetimes of its keyspaces. The checks of R80
 * to R82 compare restored states with it.
 * @module
 */
import { type KeyspaceDescriptor, slotBytes, systemKeyspace } from "#proto";
import type { Change, Ledger, Row } from "./ledger.ts";

/** A row as an archive, a restore or a standby has it. */
export type CopiedRow = Pick<Row, "value" | "expiresMs">;
/** The rows of each keyspace, by key. */
export type State = ReadonlyMap<string, ReadonlyMap<string, CopiedRow>>;

/** When the simulator saw a keyspace appear or disappear. */
export interface Moment {
  /** The true wall time. */
  readonly micros: number;
  /** The number of changes that the ledger had. */
  readonly serial: number;
}

/** One keyspace, from its creation to its deletion. A name can have several. */
export interface Life {
  readonly keyspace: KeyspaceDescriptor;
  readonly created: Moment;
  deleted?: Moment;
}

export interface Tolerance {
  /** A key whose TTL ends by this time may be absent, because a copy drops it by its own clock. */
  readonly expiredMs: number;
  /** How far an expiry may differ. */
  readonly expiryErrorMs?: number;
  /** The state may also have any of the whole transactions of the next microsecond. */
  readonly mayBeBeyond?: boolean;
  /** The state need not have the keyspaces that are not named here. */
  readonly only?: readonly string[];
}

export class Timeline {
  readonly ledger: Ledger;
  readonly #lives = new Map<number, Life>();
  /** How far a commit time may be from the true wall time. */
  readonly #errorMicros: number;

  constructor(ledger: Ledger, clockErrorMs: number) {
    this.ledger = ledger;
    this.#errorMicros = 1_000 * clockErrorMs;
  }

  /** Those of the user's keyspaces, in the order of their creation. */
  get lives(): readonly Life[] {
    return [...this.#lives.values()].filter(({ keyspace }) => keyspace.name !== systemKeyspace);
  }

  get liveNames(): readonly string[] {
    return this.lives.filter(({ deleted }) => deleted === undefined).map(({ keyspace }) => keyspace.name);
  }

  /** @param keyspaces - all that exist now, which must not be older than the previous ones */
  observe(keyspaces: readonly KeyspaceDescriptor[], micros: number): void {
    const moment = { micros, serial: this.ledger.changeCount };
    for (const keyspace of keyspaces)
      if (!this.#lives.has(keyspace.id)) this.#lives.set(keyspace.id, { keyspace, created: moment });
    for (const [id, life] of this.#lives)
      if (!keyspaces.some((one) => one.id === id)) life.deleted ??= moment;
  }

  /** The changes of a key of the internal keyspace, oldest first. */
  internalChangesOf(key: string): readonly Change[] {
    const life = [...this.#lives.values()].find(({ keyspace }) => keyspace.name === systemKeyspace);
    return (life && this.changesOf(life).get(key)) ?? [];
  }

  /** By key, oldest first. */
  changesOf({ keyspace: { id, partition } }: Life): ReadonlyMap<string, readonly Change[]> {
    const prefix = `${id}:`;
    const keyStart = prefix.length + (partition === "hash" ? slotBytes : 0);
    const names = this.ledger.namesWith(prefix);
    return new Map(names.map((name) => [name.slice(keyStart), this.ledger.changesOf(name)]));
  }

  /** The rows at a commit time, of the keyspaces that existed when the ledger had `serial` changes. */
  stateAt(micros: number, serial: number): State {
    const existed = ({ created, deleted }: Life): boolean =>
      created.serial <= serial && (deleted === undefined || deleted.serial > serial);
    const isIncluded = ({ transaction }: Change): boolean => transaction.micros <= micros;
    return new Map(
      this.lives.filter(existed).map((life) => [life.keyspace.name, this.#rowsOf(life, isIncluded)]),
    );
  }

  /** @returns why `state` is not the cluster's state at a commit time; undefined if it is */
  difference(state: State, micros: number, tolerance: Tolerance): string | undefined {
    for (const life of this.lives) {
      const { name } = life.keyspace;
      const isWanted = tolerance.only?.includes(name) ?? true;
      if (isWanted && !state.has(name) && this.#mustExist(life, micros)) return `keyspace ${name} is missing`;
    }
    const isIncluded = (change: Change): boolean => {
      const { transaction } = change;
      if (transaction.micros !== micros + 1 || tolerance.mayBeBeyond !== true)
        return transaction.micros <= micros;
      return transaction.changes.every((one) => this.#isVisible(one, state, tolerance));
    };
    for (const [name, rows] of state) {
      const candidates = this.lives.filter(
        (life) => life.keyspace.name === name && this.#mayExist(life, micros),
      );
      const found = candidates.map((life) => rowDifference(rows, this.#rowsOf(life, isIncluded), tolerance));
      if (!found.includes(undefined)) return `keyspace ${name}: ${found.join("; or ") || "it did not exist"}`;
    }
    return undefined;
  }

  /** Backups omit the keys that end with a lease. */
  #rowsOf(life: Life, isIncluded: (change: Change) => boolean): ReadonlyMap<string, CopiedRow> {
    const rows = new Map<string, CopiedRow>();
    for (const [key, changes] of this.changesOf(life)) {
      const row = changes.findLast(isIncluded)?.after;
      if (row !== undefined && row.lease === undefined) rows.set(key, row);
    }
    return rows;
  }

  #isVisible({ name, after }: Change, state: State, tolerance: Tolerance): boolean {
    const separator = name.indexOf(":");
    const keyspace = this.#lives.get(Number(name.slice(0, separator)))?.keyspace;
    const rows = keyspace && state.get(keyspace.name);
    if (rows === undefined) return true;
    const key = name.slice(separator + 1 + (keyspace?.partition === "hash" ? slotBytes : 0));
    return isCopyOf(rows.get(key), after?.lease === undefined ? after : undefined, tolerance);
  }

  #mayExist({ created, deleted }: Life, micros: number): boolean {
    const endMicros = deleted?.micros ?? Number.POSITIVE_INFINITY;
    return created.micros - this.#errorMicros <= micros && micros <= endMicros + this.#errorMicros;
  }

  /**
   * A creation and a deletion have no commit time. Beyond the error of the clocks their wall times decide,
   * and within it their order with transactions.
   */
  #mustExist(life: Life, micros: number): boolean {
    const { keyspace, created, deleted } = life;
    const changes = [...this.changesOf(life).values()].flat();
    const spansKeyspaces = ({ transaction }: Change): boolean =>
      transaction.changes.some(({ name }) => !name.startsWith(`${keyspace.id}:`));
    const isCreated =
      micros > created.micros + this.#errorMicros ||
      changes.some((change) => change.transaction.micros <= micros && spansKeyspaces(change));
    if (!isCreated || deleted === undefined) return isCreated;
    const isWrittenLater = ({ transaction, serial }: Change): boolean =>
      transaction.micros > micros && serial < deleted.serial;
    return micros < deleted.micros - this.#errorMicros || changes.some(isWrittenLater);
  }
}

function rowDifference(
  found: ReadonlyMap<string, CopiedRow>,
  expected: ReadonlyMap<string, CopiedRow>,
  tolerance: Tolerance,
): string | undefined {
  const keys = new Set([...found.keys(), ...expected.keys()]);
  const key = [...keys].find((one) => !isCopyOf(found.get(one), expected.get(one), tolerance));
  return key && `${key} is ${textOf(found.get(key))}, but was ${textOf(expected.get(key))}`;
}

function isCopyOf(copy: CopiedRow | undefined, row: CopiedRow | undefined, tolerance: Tolerance): boolean {
  const { expiredMs, expiryErrorMs = 0 } = tolerance;
  if (row === undefined) return copy === undefined;
  if (copy === undefined) return row.expiresMs !== undefined && row.expiresMs <= expiredMs;
  return copy.value === row.value && Math.abs((copy.expiresMs ?? 0) - (row.expiresMs ?? 0)) <= expiryErrorMs;
}

function textOf(row: CopiedRow | undefined): string {
  if (row === undefined) return "absent";
  return row.expiresMs === undefined ? row.value : `${row.value} until ${row.expiresMs}`;
}
