import {
  align,
  type FileId,
  type JournalFile,
  type JournalFiles,
  type Page,
  pageOf,
  readFileName,
  readRecordHeader,
  recordHeaderBytes,
  writeRecordHeader,
} from "#storage";

/** How a mutant alters a journal file's records and syncs. */
interface FileMutation {
  /** Alters a copy of a record before it is written. */
  readonly writes?: (record: Page, id: FileId) => void;
  /** Alters what recovery reads from the start of the file. */
  readonly finds?: (page: Page, id: FileId) => void;
  readonly syncs?: JournalFile["sync"];
}

/** A journal file with a mutation. Its id comes from its name, which changes when the file is reused. */
class MutatedFile implements JournalFile {
  readonly #file: JournalFile;
  readonly #mutation: FileMutation;
  id: FileId;

  constructor(file: JournalFile, name: string, mutation: FileMutation) {
    this.#file = file;
    this.#mutation = mutation;
    this.id = idOf(name);
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  write(bytes: Uint8Array, position: number, done: (error?: Error) => void): void {
    const record = this.#mutation.writes === undefined ? bytes : Buffer.from(bytes);
    this.#mutation.writes?.(pageOf(record), this.id);
    this.#file.write(record, position, done);
  }

  sync(done: (error?: Error) => void): void {
    if (this.#mutation.syncs === undefined) this.#file.sync(done);
    else this.#mutation.syncs(done);
  }

  read(position: number, length: number): Uint8Array {
    const bytes = this.#file.read(position, length);
    if (position === 0) this.#mutation.finds?.(pageOf(bytes), this.id);
    return bytes;
  }
}

function idOf(name: string): FileId {
  return readFileName(name) ?? noFile;
}

const noFile: FileId = { number: 0, salt: 0 };

function mutated(files: JournalFiles, mutation: FileMutation): JournalFiles {
  const byName = new Map<string, MutatedFile>();
  const add = (name: string, file: JournalFile): MutatedFile => {
    const added = new MutatedFile(file, name, mutation);
    byName.set(name, added);
    return added;
  };
  return {
    list: () => files.list(),
    open: (name) => add(name, files.open(name)),
    create: (name, bytes, done) =>
      files.create(name, bytes, (file, error) => done(file && add(name, file), error)),
    rename: (from, to, done) => {
      const file = byName.get(from);
      byName.delete(from);
      if (file !== undefined) {
        file.id = idOf(to);
        byName.set(to, file);
      }
      files.rename(from, to, done);
    },
    remove: (name, done) => files.remove(name, done),
    close: (done) => files.close(done),
  };
}

/** Reports every sync as complete immediately, without syncing. */
export function withoutSyncs(files: JournalFiles): JournalFiles {
  return mutated(files, { syncs: (done) => done() });
}

/** Writes records without a file id, so that recovery accepts them in any file that contains them. */
export function acceptsOldRecords(files: JournalFiles): JournalFiles {
  return mutated(files, {
    writes: (record, id) => sign(record, 0, id, noFile),
    finds: (page, id) => {
      for (let at = 0; at + recordHeaderBytes <= page.bytes.length;)
        at = sign(page, at, noFile, id) ?? at + 8;
    },
  });
}

/**
 * Rewrites a record header from file id `from` to `to`. Returns the next record's offset, or undefined if
 * there is no record at `at`.
 */
function sign(page: Page, at: number, from: FileId, to: FileId): number | undefined {
  const head = readRecordHeader(page, at, from);
  if (head === undefined) return undefined;
  writeRecordHeader(page, at, to, head);
  return align(at + recordHeaderBytes + head.contentBytes);
}

/** Clears the synced offset of every record except the first, in which it refers to the previous file. */
export function truncatesAnywhere(files: JournalFiles): JournalFiles {
  return mutated(files, {
    finds: (page, id) => {
      for (let at = 8; at + recordHeaderBytes <= page.bytes.length; at += 8) {
        const head = readRecordHeader(page, at, id);
        if (head !== undefined) writeRecordHeader(page, at, id, { ...head, syncedOffset: 0 });
      }
    },
  });
}
