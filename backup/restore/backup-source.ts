/**
 * Reads a backup twice: to check it and learn what it needs of a cluster, then to restore it.
 * @module
 */
import { join } from "node:path";
import { asDocument, documentsOf, plainText } from "#proto/responses";
import { decodeLines, decodeText, type TextLine } from "#runtime/text";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import { Spool } from "../base/spool.ts";
import { decrypted } from "../encryption/encrypted-files.ts";
import type { Keyring } from "../encryption/keyring.ts";
import { omissionText, type PartLine, PartOrder, PartReader } from "../format/parts.ts";
import { completeName, partsIn } from "../single/part-files.ts";
import { type Selection, selectsKey, selectsKeyspace } from "./options.ts";
import { SavedKeyspace } from "./saved-keyspace.ts";
import { type SavedRow, type SavedRows, type Section, type Sections, savedRowOf } from "./section.ts";

/** Progress is reported in steps of this many keys, because each report reads the clock. */
const reportedKeysMax = 1_000;

/** The lines of consecutive parts, in chunks. */
type Content = AsyncIterable<readonly PartLine[]>;

/** A file or standard input. */
export interface Input {
  /** The name for error messages. */
  readonly name: string;
  /**
   * Can be iterated once.
   * @throws BackupError if the input cannot be read
   */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** A single backup. */
export interface SavedBackup {
  /** A directory, a file that holds a backup stream, or `-`. */
  readonly location: string;
  readonly files: Files;
  /** @param path - undefined for standard input */
  readonly open: (path: string | undefined) => Input;
  /** Each part of a stream is a section, so that the stream is never buffered whole. */
  readonly isPartwise: boolean;
  readonly keyring?: Keyring | undefined;
}

/** The sections throw a BackupError or a TextError if the backup is damaged or incomplete. */
export function backupSections(context: Environment, backup: SavedBackup, selection: Selection): Sections {
  const { location, files, open, keyring } = backup;
  const warnOfPlain = (name: string): void => {
    if (keyring !== undefined) context.log(`warning: ${name} is not encrypted`);
  };
  const openStream = (path: string | undefined): Input => {
    const { name, chunks } = open(path);
    return { name, chunks: decrypted(name, chunks, keyring, () => warnOfPlain(name)) };
  };
  return async function* (onKeys) {
    const survey = new Survey(context, selection, onKeys);
    if (location === "-") return yield* streamSections(context, backup, openStream(undefined), survey);
    const kind = await files.kindOf(location);
    if (kind === undefined) throw new BackupError("failed", `${location}: no such directory or file`);
    if (kind === "folder") yield await directorySection(backup, survey, warnOfPlain);
    else yield* streamSections(context, backup, openStream(location), survey);
  };
}

async function directorySection(
  { location: folder, files, open, keyring }: SavedBackup,
  survey: Survey,
  warnOfPlain: (name: string) => void,
): Promise<Section> {
  const complete = join(folder, completeName);
  if ((await files.kindOf(complete)) === undefined) {
    const what = `no backup, or an incomplete one (${completeName} is missing): kvorum backup resumes it`;
    throw new BackupError("failed", `${folder}: ${what}`);
  }
  const paths: string[] = [];
  let last: PartLine;
  let isEncrypted = true;
  const notePlain = (): void => {
    isEncrypted = false;
    warnOfPlain(folder);
  };
  try {
    const chunks: Uint8Array[] = [];
    for await (const chunk of decrypted(complete, files.read(complete), keyring, notePlain))
      chunks.push(chunk);
    const text = decodeText(complete, Buffer.concat(chunks));
    last = new PartReader(complete).take({ number: 1, text });
    for (const name of await foldersOf(files, folder, JSON.parse(text)))
      paths.push(...(await partsIn(files, join(folder, name))));
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new BackupError("failed", `${folder} cannot be read: ${error.message}`);
  }
  const checkPlain = (path: string): void => {
    if (isEncrypted) throw new BackupError("failed", `${path} is not encrypted, but the backup is`);
  };
  const read = (path: string): Content => {
    const chunks = decrypted(path, open(path).chunks, keyring, () => checkPlain(path));
    return parse(path, decodeLines(path, chunks));
  };
  /** The files that hold a selected key. */
  const needed: string[] = [];
  for (const path of paths) {
    const before = survey.selectedKeys;
    let isEmpty = true;
    for await (const lines of read(path)) {
      isEmpty &&= lines.length === 0;
      for (const line of lines) survey.add(line, path);
    }
    if (isEmpty) throw new BackupError("failed", `${path}: the backup is damaged: the file is empty`);
    if (survey.selectedKeys > before) needed.push(path);
  }
  survey.add(last);
  survey.end();
  return survey.takeSection(needed.map((path) => () => read(path)));
}

/**
 * The directories of the keyspaces that the last line lists. Any other may hold the parts that an unfinished
 * run has left of a keyspace which the resumed one did not select. If one is missing, it may have been
 * renamed, so all directories count.
 */
async function foldersOf(files: Files, folder: string, lastLine: unknown): Promise<readonly string[]> {
  const listed = documentsOf(asDocument(lastLine)["keyspaces"]).map(({ keyspace }) => keyspace);
  const entries = await files.list(folder);
  const found = entries.filter(({ name }) => listed.includes(name));
  const isWhole = found.length > 0 && found.length === listed.length;
  return (isWhole ? found : entries.filter((entry) => entry.isFolder)).map(({ name }) => name);
}

async function* streamSections(
  { temporary }: Environment,
  { isPartwise }: SavedBackup,
  { name, chunks }: Input,
  survey: Survey,
): AsyncIterable<Section> {
  const reader = new PartReader(name);
  const spool = new Spool(temporary);
  const section = (): Section => survey.takeSection([() => parse(name, spool.lines())]);
  try {
    for await (const lines of decodeLines(name, chunks)) {
      let spooled = 0;
      for (const [i, line] of lines.entries()) {
        const parsed = reader.take(line);
        survey.add(parsed);
        if (!isPartwise || parsed.kind !== "end") continue;
        await spool.add(lines.slice(spooled, i + 1));
        spooled = i + 1;
        yield section();
        await spool.clear();
      }
      await spool.add(lines.slice(spooled));
    }
    reader.end();
    survey.end();
    if (!isPartwise) yield section();
    else if (survey.withdrawn.length > 0) {
      const what = `only a part of ${survey.withdrawn.join(", ")} was restored, because of --stream`;
      throw new BackupError("failed", `${what}; all other keyspaces are complete`);
    }
  } finally {
    await spool.clear();
  }
}

async function* parse(name: string, input: AsyncIterable<readonly TextLine[]>): Content {
  const reader = new PartReader(name);
  for await (const lines of input) yield lines.map((line) => reader.take(line));
  reader.end();
}

/**
 * The selected rows. A batch ends with its part, so that it concerns one shard of a keyspace of this shape.
 */
async function* rowsOf(
  content: Content,
  selection: Selection,
  withdrawn: readonly string[],
): AsyncIterable<SavedRows | undefined> {
  let keyspace = "";
  for await (const lines of content) {
    let rows: SavedRow[] = [];
    for (const line of lines) {
      if (line.kind === "head") ({ keyspace } = line.head);
      else if (line.kind === "item") {
        const isWanted = selectsKeyspace(selection, keyspace) && !withdrawn.includes(keyspace);
        if (isWanted && selectsKey(selection, line.row.key)) rows.push(savedRowOf(line.row, line.revision));
      } else {
        yield* [{ keyspace, rows }, undefined];
        rows = [];
      }
    }
    yield { keyspace, rows };
  }
}

/** Checks that no part is missing, and collects the facts about each keyspace. */
class Survey {
  selectedKeys = 0;
  /** The selected keyspaces whose parts the backup has withdrawn. */
  readonly withdrawn: string[] = [];
  readonly #context: Environment;
  readonly #selection: Selection;
  readonly #onKeys: (keys: number) => void;
  readonly #order = new PartOrder();
  readonly #keyspaces: SavedKeyspace[] = [];
  /** When the first and the last part were read. */
  #times: readonly string[] = [];
  #lastRevision = 0;
  #unreportedKeys = 0;
  /** The keys of the last keyspace. */
  #lastKeys = 0;
  /** The backup's closing line, if it is the last line that was added. */
  #complete: Extract<PartLine, { kind: "complete" }> | undefined;

  constructor(context: Environment, selection: Selection, onKeys: (keys: number) => void) {
    this.#context = context;
    this.#selection = selection;
    this.#onKeys = onKeys;
  }

  add(line: PartLine, file?: string): void {
    this.#complete = line.kind === "complete" ? line : undefined;
    const last = this.#keyspaces.at(-1);
    if (line.kind === "complete") this.#order.end(line.parts);
    else if (line.kind === "withdrawn") this.#withdraw(line.keyspace);
    else if (line.kind === "item" && last !== undefined) {
      const isSelected =
        selectsKeyspace(this.#selection, last.name) && selectsKey(this.#selection, line.row.key);
      last.addRow(line.row, isSelected);
      if (isSelected) this.selectedKeys += 1;
      this.#unreportedKeys += 1;
      this.#lastKeys += 1;
      if (this.#unreportedKeys === reportedKeysMax) this.#report();
    } else if (line.kind === "end") this.#report();
    else if (line.kind === "head") {
      const { head } = line;
      this.#order.add(head, file);
      if (head.start === "") this.#lastKeys = 0;
      // The revision of a part is its shard's clock.
      if (head.revision > this.#lastRevision) this.#lastRevision = head.revision;
      if (head.start === "" || last === undefined)
        this.#keyspaces.push(new SavedKeyspace(this.#context.clock, head));
      else last.addPart(head);
      if (!selectsKeyspace(this.#selection, head.keyspace)) return;
      const times = [...new Set([...this.#times, plainText(head.at)])].sort();
      this.#times = times.filter((_, i) => i === 0 || i === times.length - 1);
    }
  }

  #withdraw(keyspace: string): void {
    this.#order.withdraw(keyspace);
    this.#keyspaces.pop();
    this.#onKeys(-this.#lastKeys);
    if (selectsKeyspace(this.#selection, keyspace)) this.withdrawn.push(keyspace);
  }

  /**
   * The section of the parts that were added since the last call.
   * @param contents - each reads some of those parts
   */
  takeSection(contents: readonly (() => Content)[]): Section {
    const selection = this.#selection;
    const shards = contents.map((content) => () => rowsOf(content(), selection, this.withdrawn));
    return {
      asOf: this.#times.join(" to "),
      lastRevision: this.#lastRevision,
      isConsistent: this.#complete?.isConsistent === true,
      configuration: this.#complete?.configuration,
      omitted: this.#complete?.omitted ?? [],
      keyspaces: this.#keyspaces.splice(0).filter(({ name }) => selectsKeyspace(selection, name)),
      isSorted: false,
      shards,
      async *rows() {
        for (const rows of shards) yield* rows();
      },
    };
  }

  #report(): void {
    this.#onKeys(this.#unreportedKeys);
    this.#unreportedKeys = 0;
  }

  end(): void {
    if (this.#complete === undefined) throw new BackupError("failed", "the backup is cut short");
    for (const name of this.#complete.omitted)
      if (selectsKeyspace(this.#selection, name)) this.#context.log(`warning: ${omissionText(name)}`);
  }
}
