import {
  align,
  type FileId,
  headBytes,
  type JournalFile,
  type JournalFiles,
  type Page,
  pageOf,
  readFileName,
  readHead,
  writeHead,
} from "#storage";

/** What a bug makes of a file's records, and when it calls them synced. */
interface FileMutation {
  /** Changes a record, a copy, on its way to the disk. */
  readonly writes?: (record: Page, id: FileId) => void;
  /** Changes what a recovery finds, from the file's beginning on. */
  readonly finds?: (page: Page, id: FileId) => void;
  readonly syncs?: JournalFile["sync"];
}

/** A file knows who it is only by its name, which changes when it is used again. */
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

/** Says of each record at once that it is synced, and never syncs. */
export function withoutSyncs(files: JournalFiles): JournalFiles {
  return mutated(files, { syncs: (done) => done() });
}

/** Records on the disk are nobody's, and pass for those of whatever file they are found in. */
export function acceptsOldRecords(files: JournalFiles): JournalFiles {
  return mutated(files, {
    writes: (record, id) => sign(record, 0, id, noFile),
    finds: (page, id) => {
      for (let at = 0; at + headBytes <= page.bytes.length; ) at = sign(page, at, noFile, id) ?? at + 8;
    },
  });
}

/** Makes a record of `from` one of `to`. @returns where the next may begin; undefined where there is none */
function sign(page: Page, at: number, from: FileId, to: FileId): number | undefined {
  const head = readHead(page, at, from);
  if (head === undefined) return undefined;
  writeHead(page, at, to, head);
  return align(at + headBytes + head.contentBytes);
}

/** No record but the first, which tells of another file, says how far its own was synced. */
export function truncatesAnywhere(files: JournalFiles): JournalFiles {
  return mutated(files, {
    finds: (page, id) => {
      for (let at = 8; at + headBytes <= page.bytes.length; at += 8) {
        const head = readHead(page, at, id);
        if (head !== undefined) writeHead(page, at, id, { ...head, mark: 0 });
      }
    },
  });
}
