import { createHash } from "node:crypto";
import { seededRandom } from "#runtime";
import type { ArchiveIndex, KeyspaceFacts, Span } from "../archive/archive-index.ts";
import { BaseWriter } from "../archive/bases.ts";
import { addBase, changeSpan, liveSpans, prune, startSpan } from "../archive/index-changes.ts";
import { baseName } from "../archive/objects.ts";
import { openArchive } from "../archive/reader.ts";
import { transactionLine } from "../archive/segments.ts";
import { ensureArchive, SegmentWriter } from "../archive/writer.ts";
import type { Store } from "../base/store.ts";
import type { Configuration } from "../format/configuration.ts";
import { copyParts } from "../format/part-copy.ts";
import type { PartHead } from "../format/parts.ts";

/** Common to all fixtures, so that their archives have different ids. */
const random = seededRandom("archives");

export class MemoryStore implements Store {
  readonly location = "memory";
  readonly objects: Map<string, Uint8Array> = new Map();

  read(name: string): Promise<Uint8Array | undefined> {
    return Promise.resolve(this.objects.get(name));
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    const isNew = !this.objects.has(name);
    if (isNew) this.objects.set(name, bytes);
    return Promise.resolve(isNew);
  }

  list(folder: string): Promise<readonly string[]> {
    const prefix = folder === "" ? "" : `${folder}/`;
    const within = [...this.objects.keys()].filter((name) => name.startsWith(prefix));
    const children = within.map((name) => name.slice(prefix.length).split("/")[0] ?? "");
    return Promise.resolve([...new Set(children)].sort());
  }

  remove(name: string): Promise<void> {
    this.objects.delete(name);
    return Promise.resolve();
  }
}

/** A row as JSON has it. Without a value, a change is a delete. */
export interface GivenRow {
  readonly key: string | { readonly base64: string };
  readonly value?: string | { readonly base64: string };
  readonly revision?: number;
  readonly content_type?: string;
  readonly expires?: string;
}

export interface GivenTransaction {
  readonly time: number;
  readonly id?: string;
  /** The keyspace is `default` unless given. */
  readonly changes: readonly (GivenRow & { readonly keyspace?: string })[];
}

/** The lines of one part, as `/v1/backup` returns them. */
export function partLines(head: Partial<PartHead>, rows: readonly GivenRow[]): readonly string[] {
  const whole = { keyspace: "default", partition: "range", start: "", end: "", revision: 1, at: "", ...head };
  const items = [{ backup: 1, ...whole }, ...rows.map((row) => ({ revision: whole.revision, ...row }))];
  const lines = items.map((item) => JSON.stringify(item));
  const hash = createHash("sha256").update(`${lines.join("\n")}\n`);
  return [...lines, JSON.stringify({ keys: rows.length, sha256: hash.digest("hex") })];
}

/**
 * Builds an archive with the archiver's writers. A reader sees the changes of the index after the next
 * `segment`. For example: `keyspace("default")`, `base("default", rows, 100)`, `segment(200, transactions)`.
 */
export class ArchiveFixture {
  readonly store: Store;
  readonly #writer: SegmentWriter;
  #index: ArchiveIndex;

  private constructor(store: Store, writer: SegmentWriter) {
    this.store = store;
    this.#writer = writer;
    this.#index = { ...writer.index, cluster: "fixture" };
  }

  static async create(store: Store = new MemoryStore(), keyspace?: string): Promise<ArchiveFixture> {
    const { id } = await ensureArchive(store, { id: random.hex(16), keyspace });
    return new ArchiveFixture(store, new SegmentWriter(store, id, undefined, "fixture"));
  }

  /**
   * A second writer that goes on from the present end, as an archiver does after the loss of later segments.
   */
  async fork(): Promise<ArchiveFixture> {
    const { id, index, tail } = await openArchive(this.store);
    const fork = new ArchiveFixture(this.store, new SegmentWriter(this.store, id, tail, "fork"));
    fork.#index = index;
    return fork;
  }

  configure(configuration: Configuration): void {
    this.#index = { ...this.#index, configuration };
  }

  /** Creates a keyspace at the end of the archive. If it exists, a gap starts, which its next base ends. */
  keyspace(name: string, facts: Partial<KeyspaceFacts> = {}): void {
    const { untilMicros } = this.#writer;
    const old = liveSpans(this.#index).find(({ keyspace }) => keyspace.name === name);
    if (old !== undefined) this.deleteKeyspace(name);
    const id = this.#index.lastSpan + 1;
    const keyspace = { name, id, partition: "range", historyMs: 0, ...old?.keyspace, ...facts } as const;
    this.#index = startSpan(this.#index, keyspace, old === undefined ? "created" : "compacted", untilMicros);
  }

  /** The times between the end of the archive and `goneMicros` become a gap. */
  deleteKeyspace(name: string, goneMicros: number = this.#writer.untilMicros): void {
    const end = { untilMicros: this.#writer.untilMicros, goneMicros };
    this.#index = changeSpan(this.#index, this.#span(name).id, { end });
  }

  /**
   * Adds a base that starts at the end of the archive, and restores the times from `timeMicros` on.
   * @param head - overrides fields of its only part's header
   */
  base(
    name: string,
    rows: readonly GivenRow[],
    timeMicros: number,
    head: Partial<PartHead> = {},
  ): Promise<void> {
    return this.baseOfParts(name, [{ head: { revision: timeMicros, ...head }, rows }]);
  }

  async baseOfParts(
    name: string,
    parts: readonly { readonly head: Partial<PartHead>; readonly rows: readonly GivenRow[] }[],
  ): Promise<void> {
    const { id, keyspace } = this.#span(name);
    const segment = this.#writer.segment + 1;
    const start = { name: baseName(segment, random.hex(8)), segment };
    const writer = new BaseWriter(
      { ...start, afterMicros: this.#writer.untilMicros },
      async (object, bytes) => {
        await this.store.create(object, bytes);
      },
    );
    for (const { head, rows } of parts) {
      const lines = partLines({ keyspace: name, partition: keyspace.partition, ...head }, rows);
      await copyParts({
        start: head.start ?? "",
        partsAtOnce: 1,
        isFirstOnly: true,
        open: async () => lines.map((line) => [line]),
        store: (pieces) => writer.storePart(pieces),
      });
    }
    this.#index = addBase(this.#index, id, await writer.finish());
  }

  /** Drops from the index what only times before `keptMicros` need. The objects stay. */
  prune(keptMicros: number): void {
    const { untilMicros, segment } = this.#writer;
    this.#index = prune(this.#index, { untilMicros, keptMicros, neededSegment: segment + 1 });
  }

  async segment(untilMicros: number, transactions: readonly GivenTransaction[] = []): Promise<void> {
    const lines = transactions.map(({ time, id, changes }, i) => {
      const texts = changes.map(({ keyspace = "default", ...row }) => {
        const type = row.value === undefined ? "delete" : "put";
        return JSON.stringify({ span: this.#span(keyspace).id, type, revision: time, ...row });
      });
      return transactionLine(time, id ?? String(i).padStart(6, "0"), texts.join());
    });
    await this.#writer.append({ untilMicros, lines, index: this.#index, pauseMs: 0 });
  }

  #span(name: string): Span {
    const span = liveSpans(this.#index).find(({ keyspace }) => keyspace.name === name);
    if (span === undefined) throw new Error(`the fixture has no keyspace ${name}`);
    return span;
  }
}
