import { invariant } from "#runtime";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { type ArchiveIndex, emptyIndex } from "./archive-index.ts";
import { findLostMarker } from "./lost-marker.ts";
import {
  encodeMarker,
  formatVersion,
  type Marker,
  markerName,
  readMarker,
  seal,
  segmentName,
} from "./objects.ts";
import { type SegmentHead, segmentNumbers, type Tail } from "./segments.ts";

/** An unchanged index is repeated this often, which bounds what the loss of one copy hides. */
const segmentsPerIndexMax = 1_000;

/**
 * Creates the archive unless it exists, and checks that the store rejects a second creation of a name.
 * @param wanted - the marker for a new archive
 * @throws BackupError if the store holds something else, or is unsafe
 */
export async function ensureArchive(store: Store, wanted: Omit<Marker, "archive">): Promise<Marker> {
  const reject = (why: string): BackupError => new BackupError("failed", `${store.location} ${why}`);
  const names = await store.list("");
  if (names.length === 0) await store.create(markerName, encodeMarker({ archive: formatVersion, ...wanted }));
  const marker = await readMarker(store);
  if (marker === undefined) {
    const lost = await findLostMarker(store);
    if (lost !== undefined) throw reject(`is a damaged archive: ${lost.text}`);
    throw reject(`is not empty and holds no archive (${markerName} is missing): use another destination`);
  }
  if (marker.keyspace !== wanted.keyspace) {
    const fix = marker.keyspace === undefined ? "omit --keyspace" : `pass --keyspace ${marker.keyspace}`;
    const content = marker.keyspace === undefined ? "all keyspaces" : `only keyspace ${marker.keyspace}`;
    throw reject(`is an archive of ${content}: ${fix}, or use another destination`);
  }
  if (await store.create(markerName, encodeMarker(marker)))
    throw reject("ignores If-None-Match, so two followers could corrupt the archive: use another store");
  return marker;
}

export interface SegmentContent
  extends Pick<SegmentHead, "untilMicros" | "pauseMs" | "retentionMicros" | "backlogs"> {
  /** The lines of all transactions since the previous segment, in order. */
  readonly lines: readonly string[];
  /** The index after this segment. Every base that it names must be durable. */
  readonly index: ArchiveIndex;
}

/** Appends segments. Of several writers that try the same number, one succeeds (R80). */
export class SegmentWriter {
  readonly #store: Store;
  readonly #archive: string;
  readonly #writer: string;
  #tail: Tail | undefined;

  /** @param writer - a random id */
  constructor(store: Store, archive: string, tail: Tail | undefined, writer: string) {
    this.#store = store;
    this.#archive = archive;
    this.#tail = tail;
    this.#writer = writer;
  }

  /** The last segment that this writer has appended, or else the one that it continues. */
  get tail(): Tail | undefined {
    return this.#tail;
  }

  get index(): ArchiveIndex {
    return this.#tail?.index ?? emptyIndex;
  }

  get untilMicros(): number {
    return this.#tail?.head.untilMicros ?? 0;
  }

  /** The number of the last segment that has the index. */
  get indexSegment(): number | undefined {
    return this.#tail?.head.index;
  }

  /** The number of the last segment; 0 if there is none. */
  get segment(): number {
    return this.#tail?.head.segment ?? 0;
  }

  /**
   * Whether no later segment exists. A successful append does not prove it, because pruning frees numbers.
   */
  async isAtEnd(): Promise<boolean> {
    for await (const number of segmentNumbers(this.#store, "descending")) return number <= this.segment;
    return true;
  }

  /**
   * After a StoreError, the caller must repeat the call with the same content, which may have been stored.
   * @returns false if another writer has taken the number
   */
  async append({ untilMicros, lines, index, ...fields }: SegmentContent): Promise<boolean> {
    invariant(untilMicros >= this.untilMicros, "the archived time never decreases (R80)");
    const tail = this.#tail;
    const segment = this.segment + 1;
    invariant(index.firstSegment <= segment, "pruning keeps the last segment (R80)");
    const isKept = tail?.index === index && segment - tail.head.index < segmentsPerIndexMax;
    const head: SegmentHead = {
      archive: this.#archive,
      segment,
      previous: tail?.sha256 ?? "",
      afterMicros: this.untilMicros,
      untilMicros,
      index: isKept ? tail.head.index : segment,
      writer: this.#writer,
      ...fields,
    };
    const { bytes, sha256 } = seal([
      JSON.stringify(head),
      ...(isKept ? [] : [JSON.stringify(index)]),
      ...lines,
    ]);
    const name = segmentName(segment);
    if (!(await this.#store.create(name, bytes))) {
      const found = await this.#store.read(name);
      if (found === undefined || Buffer.compare(found, bytes) !== 0) return false;
    }
    this.#tail = { head, sha256, index };
    return true;
  }
}
