/** Reads a backup twice: to check it and learn what it needs of a cluster, then to restore it. @module */
import { existsSync } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { decodeLines, decodeText, type TextLine } from "#runtime";
import { stream } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { type Input, openInput } from "../data/input.ts";
import { Spool } from "../data/spool.ts";
import { completeName } from "./backup.ts";
import { type PartLine, PartOrder, PartReader, partsIn } from "./parts.ts";
import { SavedKeyspace } from "./saved-keyspace.ts";

/** Consecutive parts that passed all checks: the whole backup, or with `--stream` one part. */
export interface Section {
  readonly keyspaces: readonly SavedKeyspace[];
  /** Valid until the next section is requested. */
  content(): AsyncIterable<PartLine>;
}

/**
 * @param source - a directory, a file that holds a backup stream, or `-`
 * @throws CommandError or TextError if the backup is damaged or incomplete
 */
export async function* sectionsOf(context: Context, source: string): AsyncIterable<Section> {
  if (source === "-") return yield* streamSections(context, openInput(context, undefined));
  const found = await stat(source).catch(() => undefined);
  if (found === undefined) throw new CommandError(exitCodes.failed, `${source}: no such directory or file`);
  if (found.isDirectory()) yield await directorySection(context, source);
  else yield* streamSections(context, openInput(context, source));
}

async function directorySection(context: Context, folder: string): Promise<Section> {
  const complete = join(folder, completeName);
  if (!existsSync(complete)) {
    const what = `no backup, or an incomplete one (${completeName} is missing): kvorum backup resumes it`;
    throw new CommandError(exitCodes.failed, `${folder}: ${what}`);
  }
  const paths: string[] = [];
  let last: PartLine;
  try {
    for (const entry of await readdir(folder, { withFileTypes: true }))
      if (entry.isDirectory()) paths.push(...(await partsIn(join(folder, entry.name))));
    last = new PartReader(complete).take({ number: 1, text: decodeText(complete, await readFile(complete)) });
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    throw new CommandError(exitCodes.failed, `${folder} cannot be read: ${error.message}`);
  }
  async function* content(): AsyncIterable<PartLine> {
    for (const path of paths) yield* parse(path, decodeLines(path, openInput(context, path).chunks));
  }
  const survey = new Survey();
  for await (const line of content()) survey.add(line);
  survey.add(last);
  survey.end();
  return { keyspaces: survey.takeKeyspaces(), content };
}

async function* streamSections(context: Context, { name, chunks }: Input): AsyncIterable<Section> {
  const isPartwise = context.values.get(stream, false);
  const reader = new PartReader(name);
  const survey = new Survey();
  const spool = new Spool();
  const section = (): Section => ({
    keyspaces: survey.takeKeyspaces(),
    content: () => parse(name, spool.lines()),
  });
  try {
    for await (const lines of decodeLines(name, chunks)) {
      for (const line of lines) {
        const parsed = reader.take(line);
        survey.add(parsed);
        await spool.add([line]);
        if (!isPartwise || parsed.kind !== "end") continue;
        yield section();
        await spool.clear();
      }
    }
    reader.end();
    survey.end();
    if (!isPartwise) yield section();
  } finally {
    await spool.clear();
  }
}

async function* parse(name: string, input: AsyncIterable<readonly TextLine[]>): AsyncIterable<PartLine> {
  const reader = new PartReader(name);
  for await (const lines of input) for (const line of lines) yield reader.take(line);
  reader.end();
}

/** Checks that no part is missing, and collects the facts about each keyspace. */
class Survey {
  readonly #order = new PartOrder();
  readonly #keyspaces: SavedKeyspace[] = [];
  #isComplete = false;

  add(line: PartLine): void {
    this.#isComplete = line.kind === "complete";
    if (line.kind === "complete") this.#order.end(line.parts);
    else if (line.kind === "item") this.#keyspaces.at(-1)?.addRow(line.row);
    else if (line.kind === "head") {
      this.#order.add(line.head);
      const current = line.head.start === "" ? undefined : this.#keyspaces.at(-1);
      if (current === undefined) this.#keyspaces.push(new SavedKeyspace(line.head));
      else current.addPart(line.head);
    }
  }

  /** The keyspaces seen since the last call. */
  takeKeyspaces(): readonly SavedKeyspace[] {
    return this.#keyspaces.splice(0);
  }

  end(): void {
    if (!this.#isComplete) throw new CommandError(exitCodes.failed, "the backup is cut short");
  }
}
