import { compareBytes, equalBytes, isBefore, isInside } from "#proto";
import { invariant, partitionPoint } from "#runtime";
import type { Engine } from "#storage";
import type { Budget } from "./budget.ts";
import { isLoggable, type KeyChange } from "./log-blocks.ts";
import { moveUndivided } from "./log-division.ts";
import { Section, sectionIndexOf } from "./log-section.ts";
import { type KeyRange, sectionsRange } from "./owned-rows.ts";
import { allRows, type RowBatch } from "./ranges.ts";
import type { RowWriter } from "./state-rows.ts";

/**
 * The version log of a shard: the versions of most puts, in blocks by time (ADR 129, R142). A version is
 * found by the revision of the row that its put wrote. The log has one section, and more after merges and
 * before a split, because a section's rows belong to the shard that holds its start.
 */
export class VersionLog {
  /** Ascending by start. The keys before the first have no logged versions. */
  #sections: Section[] = [];

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "scan">, shard: KeyRange | undefined): this {
    const rows = shard === undefined ? [] : [...allRows(engine, sectionsRange(shard))];
    this.#sections = rows.map(([row, value]) => Section.decode(shard?.keyspace ?? 0, row, value));
    return this;
  }

  /** A copy that a dry run may change (R101). */
  copy(): VersionLog {
    const log = new VersionLog();
    log.#sections = this.#sections.map((section) => section.copy());
    return log;
  }

  get isEmpty(): boolean {
    return this.#sections.length === 0;
  }

  get sections(): readonly Section[] {
    return this.#sections;
  }

  /** Pruning has work from this revision on; infinite for an empty log. */
  get oldestRevision(): number {
    return this.#sections.reduce(
      (min, section) => Math.min(min, section.oldestRevision),
      Number.POSITIVE_INFINITY,
    );
  }

  get isDividing(): boolean {
    return this.#sections.some(({ undividedRevision }) => undividedRevision > 0);
  }

  /** The section that has the record of a put, if any has. */
  sectionOf(key: Uint8Array, revision: number): Section | undefined {
    let at = sectionIndexOf(this.#sections, key);
    while (revision <= (this.#sections[at]?.undividedRevision ?? -1)) at -= 1;
    const section = this.#sections[at];
    return section && revision >= section.oldestRevision && revision <= section.lastRevision
      ? section
      : undefined;
  }

  /**
   * @param sinceMicros - the start of the window
   * @returns the bytes stored; 0 if the version must be keyed
   */
  append(tx: RowWriter, shard: KeyRange, change: KeyChange, sinceMicros: number): number {
    if (!isLoggable(change, sinceMicros)) return 0;
    const { key, micros, version } = change;
    let section = this.#sections[sectionIndexOf(this.#sections, key)];
    if (section === undefined) {
      section = new Section(shard.keyspace, shard.start, version.revision, 0);
      this.#sections.unshift(section);
    }
    return section.append(tx, key, micros, version);
  }

  /**
   * Deletes the records up to a revision, and the sections that have no later ones.
   * @returns false if the budget has ended first
   */
  prune(batch: RowBatch, revision: number, budget: Budget): boolean {
    // A division ends when all records that it has yet to move are due for deletion.
    for (const section of this.#sections) if (section.undividedRevision <= revision) section.setUndivided(0);
    for (const section of [...this.#sections]) {
      if (section.oldestRevision > revision) continue;
      if (budget.isSpent || !section.prune(batch, revision, budget)) return false;
      if (section.lastRevision <= revision) this.#remove(batch, section);
    }
    return true;
  }

  /** Whether a split at these keys would leave each record with the shard of its key (R142). */
  isDividedAt(boundaries: readonly Uint8Array[]): boolean {
    return !this.isDividing && boundaries.every((boundary) => this.#sectionAcross(boundary) === undefined);
  }

  /**
   * Starts a section at each boundary, unless a division is in progress, and moves one slice of records to
   * their sections (R13). New records go to those at once, so the division ends under any load.
   */
  divide(batch: RowBatch, shard: KeyRange, boundaries: readonly Uint8Array[]): void {
    if (!this.isDividing)
      for (const boundary of boundaries) if (isInside(boundary, shard)) this.#startSection(batch, boundary);
    moveUndivided(batch, this.#sections);
  }

  /** Leaves the sections from `end` on to the children of a split, which load them from their rows. */
  split(tx: RowWriter, end: Uint8Array): void {
    invariant(this.isDividedAt([end]), "a split happens only between two sections (R142)");
    const kept = partitionPoint(this.#sections, ({ start }) => isBefore(start, end));
    for (const section of this.#sections.splice(kept)) section.write(tx);
  }

  /** Takes over the sections of a merged neighbour. No block changes. */
  absorb(source: VersionLog): void {
    const sections = [...this.#sections, ...source.copy().#sections];
    this.#sections = sections.sort((a, b) => compareBytes(a.start, b.start));
  }

  checkpoint(tx: RowWriter): void {
    for (const section of this.#sections) section.checkpoint(tx);
  }

  /** The section that has keys on both sides of a boundary. */
  #sectionAcross(boundary: Uint8Array): Section | undefined {
    const section = this.#sections[sectionIndexOf(this.#sections, boundary)];
    return section === undefined || equalBytes(section.start, boundary) ? undefined : section;
  }

  #startSection(tx: RowWriter, boundary: Uint8Array): void {
    const source = this.#sectionAcross(boundary);
    if (source === undefined) return;
    source.closeBlock(tx);
    const section = new Section(source.keyspace, boundary, source.lastRevision, source.lastRevision);
    section.setUndivided(source.lastRevision);
    this.#sections.splice(this.#sections.indexOf(source) + 1, 0, section);
  }

  #remove(tx: RowWriter, section: Section): void {
    section.remove(tx);
    this.#sections.splice(this.#sections.indexOf(section), 1);
  }
}
