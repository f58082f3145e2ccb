import type { GroupId } from "#proto";
import { type ClientPage, type ClientRecord, clientPageRow, emptyPage, type Progress } from "./page.ts";

/** Bounds the records that are rewritten when one is added. */
const pageRecordsMax = 64;

/**
 * The writes of one client to one shard. Only the last page changes: it drops acknowledged records and takes
 * new ones. An earlier page is deleted once all its records are acknowledged.
 */
export class ClientSession implements Progress {
  lowWatermark = 0;
  latestMs = 0;
  rowsBelow = 0;
  readonly pages: ClientPage[] = [];
  /** The number of records in all pages. */
  size = 0;
  /** No record has a higher sequence number, so a new write needs no search. */
  #highest = -1;
  readonly #group: GroupId;
  readonly #name: string;
  readonly #changed: Set<ClientPage>;

  /** @param changed - collects the pages that differ from their rows */
  constructor(group: GroupId, name: string, changed: Set<ClientPage>) {
    this.#group = group;
    this.#name = name;
    this.#changed = changed;
  }

  find(sequence: number): ClientRecord | undefined {
    if (sequence > this.#highest) return undefined;
    for (const { records } of this.pages)
      for (const record of records) if (record.sequence === sequence) return record;
    return undefined;
  }

  /** Raises the progress, and drops the records that are acknowledged by it. */
  advance(lowWatermark: number, latestMs: number, rowsBelow: number): void {
    if (latestMs > this.latestMs) this.latestMs = latestMs;
    if (rowsBelow > this.rowsBelow) this.rowsBelow = rowsBelow;
    const last = this.#lastPage();
    if (lowWatermark > this.lowWatermark) {
      this.lowWatermark = lowWatermark;
      this.#dropAcknowledged(last);
    }
    this.#update(last);
  }

  add(record: ClientRecord): void {
    let last = this.#lastPage();
    if (last.records.length >= pageRecordsMax) last = this.#addPage(last.number + 1);
    last.records.push(record);
    this.#count(record);
    this.#update(last);
  }

  /** Takes a stored page. Pages are loaded in order, so the last one has the session's progress. */
  load(page: ClientPage): void {
    this.pages.push(page);
    this.lowWatermark = page.lowWatermark;
    this.latestMs = page.latestMs;
    this.rowsBelow = page.rowsBelow;
    for (const record of page.records) this.#count(record);
  }

  deletePages(): void {
    for (const page of this.pages.splice(0)) this.#delete(page);
  }

  #count({ sequence }: ClientRecord): void {
    this.size += 1;
    if (sequence > this.#highest) this.#highest = sequence;
  }

  #dropAcknowledged({ records }: ClientPage): void {
    const { pages, lowWatermark } = this;
    let kept = 0;
    for (const record of records) if (record.sequence >= lowWatermark) records[kept++] = record;
    this.size -= records.length - kept;
    records.length = kept;
    for (let at = pages.length - 2; at >= 0; at--) {
      const page = pages[at] as ClientPage;
      if (page.records.some(({ sequence }) => sequence >= lowWatermark)) continue;
      pages.splice(at, 1);
      this.#delete(page);
    }
  }

  #lastPage(): ClientPage {
    return this.pages.at(-1) ?? this.#addPage(0);
  }

  #addPage(number: number): ClientPage {
    const page = emptyPage(clientPageRow(this.#group, this.#name, number), number);
    this.pages.push(page);
    return page;
  }

  #update(page: ClientPage): void {
    page.lowWatermark = this.lowWatermark;
    page.latestMs = this.latestMs;
    page.rowsBelow = this.rowsBelow;
    this.#changed.add(page);
  }

  #delete(page: ClientPage): void {
    this.size -= page.records.length;
    page.isDeleted = true;
    this.#changed.add(page);
  }
}
