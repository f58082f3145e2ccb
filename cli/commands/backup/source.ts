/** Reads a backup twice: to check it and learn what it needs of a cluster, then to restore it. @module */
import { existsSync } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { decodeLines, decodeText, type TextLine } from "#runtime";
import { asDocument, documentsOf } from "../../api/documents.ts";
import { stream } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { type Input, openInput } from "../data/input.ts";
import { Spool } from "../data/spool.ts";
import { completeName } from "./backup.ts";
import { type PartLine, PartOrder, PartReader, partsIn } from "./parts.ts";
import { type Selection, selectsKey, selectsKeyspace } from "./restore-options.ts";
import { SavedKeyspace } from "./saved-keyspace.ts";
import { type SavedRow, type SavedRows, type Section, savedRowOf } from "./section.ts";

/** The lines of consecutive parts, in chunks. */
type Content = AsyncIterable<readonly PartLine[]>;

/**
 * @param source - a directory, a file that holds a backup stream, or `-`
 * @param onKeys - receives the number of keys that have been checked since its last call
 * @throws CommandError or TextError if the backup is damaged or incomplete
 */
export async function* sectionsOf(
  context: Context,
  source: string,
  selection: Selection,
  onKeys: (keys: number) => void,
): AsyncIterable<Section> {
  const survey = new Survey(selection, onKeys);
  if (source === "-") return yield* streamSections(context, openInput(context, undefined), survey);
  const found = await stat(source).catch(() => undefined);
  if (found === undefined) throw new CommandError(exitCodes.failed, `${source}: no such directory or file`);
  if (found.isDirectory()) yield await directorySection(context, source, survey);
  else yield* streamSections(context, openInput(context, source), survey);
}

async function directorySection(context: Context, folder: string, survey: Survey): Promise<Section> {
  const complete = join(folder, completeName);
  if (!existsSync(complete)) {
    const what = `no backup, or an incomplete one (${completeName} is missing): kvorum backup resumes it`;
    throw new CommandError(exitCodes.failed, `${folder}: ${what}`);
  }
  const paths: string[] = [];
  let last: PartLine;
  try {
    const text = decodeText(complete, await readFile(complete));
    last = new PartReader(complete).take({ number: 1, text });
    for (const name of await foldersOf(folder, JSON.parse(text)))
      paths.push(...(await partsIn(join(folder, name))));
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new CommandError(exitCodes.failed, `${folder} cannot be read: ${error.message}`);
  }
  const read = (path: string): Content => parse(path, decodeLines(path, openInput(context, path).chunks));
  /** The files that hold a selected key. */
  const needed: string[] = [];
  for (const path of paths) {
    const before = survey.selectedKeys;
    let isEmpty = true;
    for await (const lines of read(path)) {
      isEmpty &&= lines.length === 0;
      for (const line of lines) survey.add(line, path);
    }
    if (isEmpty)
      throw new CommandError(exitCodes.failed, `${path}: the backup is damaged: the file is empty`);
    if (survey.selectedKeys > before) needed.push(path);
  }
  survey.add(last);
  survey.end();
  return survey.takeSection(async function* () {
    for (const path of needed) yield* read(path);
  });
}

/**
 * The directories of the keyspaces that the last line lists. Any other may hold the parts that an unfinished
 * run has left of a keyspace which the resumed one did not select. If one is missing, it may have been
 * renamed, so all directories count.
 */
async function foldersOf(folder: string, lastLine: unknown): Promise<readonly string[]> {
  const listed = documentsOf(asDocument(lastLine)["keyspaces"]).map(({ keyspace }) => keyspace);
  const entries = await readdir(folder, { withFileTypes: true });
  const found = entries.filter(({ name }) => listed.includes(name));
  const isWhole = found.length > 0 && found.length === listed.length;
  return (isWhole ? found : entries.filter((entry) => entry.isDirectory())).map(({ name }) => name);
}

async function* streamSections(
  context: Context,
  { name, chunks }: Input,
  survey: Survey,
): AsyncIterable<Section> {
  const isPartwise = context.values.get(stream, false);
  const reader = new PartReader(name);
  const spool = new Spool();
  const section = (): Section => survey.takeSection(() => parse(name, spool.lines()));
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
async function* rowsOf(content: Content, selection: Selection): AsyncIterable<SavedRows | undefined> {
  let keyspace = "";
  for await (const lines of content) {
    let rows: SavedRow[] = [];
    for (const line of lines) {
      if (line.kind === "head") ({ keyspace } = line.head);
      else if (line.kind === "item") {
        if (selectsKeyspace(selection, keyspace) && selectsKey(selection, line.row.key))
          rows.push(savedRowOf(line.row, line.revision));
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
  readonly #selection: Selection;
  readonly #onKeys: (keys: number) => void;
  readonly #order = new PartOrder();
  readonly #keyspaces: SavedKeyspace[] = [];
  /** When the first and the last part were read. */
  #times: readonly string[] = [];
  #isComplete = false;

  constructor(selection: Selection, onKeys: (keys: number) => void) {
    this.#selection = selection;
    this.#onKeys = onKeys;
  }

  add(line: PartLine, file?: string): void {
    this.#isComplete = line.kind === "complete";
    const last = this.#keyspaces.at(-1);
    if (line.kind === "complete") this.#order.end(line.parts);
    else if (line.kind === "item" && last !== undefined) {
      const isSelected =
        selectsKeyspace(this.#selection, last.name) && selectsKey(this.#selection, line.row.key);
      last.addRow(line.row, isSelected);
      if (isSelected) this.selectedKeys += 1;
      this.#onKeys(1);
    } else if (line.kind === "head") {
      const { head } = line;
      this.#order.add(head, file);
      if (head.start === "" || last === undefined) this.#keyspaces.push(new SavedKeyspace(head));
      else last.addPart(head);
      if (!selectsKeyspace(this.#selection, head.keyspace)) return;
      const times = [...new Set([...this.#times, plainText(head.at)])].sort();
      this.#times = times.filter((_, i) => i === 0 || i === times.length - 1);
    }
  }

  /** The section of the parts that were added since the last call. */
  takeSection(content: () => Content): Section {
    const selection = this.#selection;
    return {
      asOf: this.#times.join(" to "),
      keyspaces: this.#keyspaces.splice(0).filter(({ name }) => selectsKeyspace(selection, name)),
      isSorted: false,
      rows: () => rowsOf(content(), selection),
    };
  }

  end(): void {
    if (!this.#isComplete) throw new CommandError(exitCodes.failed, "the backup is cut short");
  }
}
