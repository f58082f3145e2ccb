/** Parses CSV and TSV. `table.ts` gives the cells their meaning. @module */
import { pipeline } from "node:stream";
import { CsvError, type Options, parse } from "csv-parse";
import { parse as parseAll } from "csv-parse/sync";
import { UsageError, type Values } from "../../args/setting.ts";
import {
  columns,
  format,
  keyColumn,
  quoting,
  skipFooter,
  skipLines,
  skippedMax,
  valueColumn,
} from "./flags.ts";
import { lineBreak, QuoteCheck } from "./quotes.ts";
import { type Notes, type NumberedRow, Position, type Source, type TextInput } from "./source.ts";
import { findColumn, type Layout, Table } from "./table.ts";

const delimiters = [",", ";", "\t", "|"];
/** The first line with which Excel is told a file's delimiter. */
const declaration = /^sep=([^\r\n"])[\r\n]/;
const filled = /[^\s,;|]/;

/** What the user or the file has said about the syntax. */
interface Syntax {
  readonly delimiters: readonly string[];
  readonly hasQuotes: boolean;
}

/** @throws UsageError without a key column */
export function csvSource(input: TextInput, values: Values, notes: Notes): Source {
  const key = values.get(keyColumn);
  if (key === undefined) throw new UsageError("CSV and TSV need --key-column NAME");
  const layout = {
    key,
    value: values.get(valueColumn),
    names: values.get(columns),
    footerRows: values.get(skipFooter),
  };
  return { name: input.name, unit: "row", hasDefaultTypes: true, rows: rowsOf(input, values, layout, notes) };
}

async function* rowsOf(
  { name, head, chunks }: TextInput,
  values: Values,
  layout: Layout,
  notes: Notes,
): AsyncIterable<NumberedRow> {
  const declared = declaration.exec(head)?.[1];
  const given = declared ?? (values.get(format) === "tsv" ? "\t" : undefined);
  const syntax = {
    delimiters: given === undefined ? delimiters : [given],
    hasQuotes: values.get(quoting) !== "none",
  };
  const declarationLines = declared === undefined ? 0 : 1;
  const headLines = head.split(lineBreak).slice(declarationLines);
  const hasHeader = layout.names === undefined;
  const titleLines = values.get(skipLines) ?? (hasHeader ? titleLinesOf(headLines, syntax, layout.key) : 0);
  const skippedLines = declarationLines + titleLines;
  const position = new Position(name, "row", titleLines + 1);
  const tableLines = headLines.slice(titleLines);
  if (hasHeader) rejectTitle(tableLines, syntax, layout.key, position);
  for (const line of headLines.slice(0, titleLines)) if (filled.test(line)) notes.leaveOut("title");
  const delimiter = detectDelimiter(tableLines.join("\n"), syntax, layout, position);
  const isPadded = hasHeader && hasPadding(tableLines.find((line) => filled.test(line)) ?? "", delimiter);
  const parser = parse({ ...dialect(delimiter, syntax), trim: isPadded });
  const text = position.limit(withoutLines(chunks, skippedLines));
  // The iteration throws the error that the callback receives.
  const records: AsyncIterable<string[]> = pipeline(text, parser, () => {});
  const quotes =
    values.get(quoting) === undefined
      ? new QuoteCheck(name, delimiter, isPadded, skippedLines + 1)
      : undefined;
  const table = new Table(layout, position, notes);
  try {
    for await (const cells of records) {
      quotes?.check(cells, table.keyAt);
      const row = table.add(cells);
      if (row !== undefined) yield row;
      position.advance();
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // The parser's own message quotes the cell, which may be a secret.
    const cause = error.code === "CSV_QUOTE_NOT_CLOSED" ? "a quote is never closed" : "a quote is misplaced";
    throw position.error(
      `${cause}: put the whole cell in quotes, and double each quote inside it; if all quotes are text, pass --quoting none`,
      titleLines + parser.info.records + 1,
    );
  }
  const last = table.end();
  if (last !== undefined) yield last;
}

function dialect(delimiter: string, { hasQuotes }: Syntax): Options {
  return {
    delimiter,
    quote: hasQuotes,
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    // Spreadsheets quote the cells of TSV, but most other programs write quotes as they are.
    relax_quotes: delimiter === "\t",
  };
}

/** Whether a space follows each delimiter, as in `id, name`. The spaces around its cells are then layout. */
function hasPadding(header: string, delimiter: string): boolean {
  const cells = header
    .split(delimiter)
    .slice(1)
    .filter((cell) => cell !== "");
  return delimiter !== "\t" && cells.length > 0 && cells.every((cell) => cell.startsWith(" "));
}

/** Drops the first lines before the parser reads them, because a title need not be valid CSV. */
async function* withoutLines(chunks: AsyncIterable<string>, count: number): AsyncIterable<string> {
  let left = count;
  let isAfterReturn = false;
  for await (const chunk of chunks) {
    let at = 0;
    for (; at < chunk.length && (left > 0 || isAfterReturn); at++) {
      const endsCrLf = isAfterReturn && chunk[at] === "\n";
      isAfterReturn = left > 0 && chunk[at] === "\r";
      if (endsCrLf) continue;
      if (left === 0) break;
      if (isAfterReturn || chunk[at] === "\n") left -= 1;
    }
    yield chunk.slice(at);
  }
}

/** @returns the first line that has the key column; undefined if none has, or the first row is the header */
function findHeader(
  lines: readonly string[],
  syntax: Syntax,
  key: string,
): { readonly at: number; readonly delimiter: string } | undefined {
  const delimiterOf = (text: string): string | undefined =>
    syntax.delimiters.find((delimiter) => findColumn(firstRow(text, delimiter, syntax), key) >= 0);
  if (delimiterOf(lines.join("\n")) !== undefined) return undefined;
  for (const [at, line] of lines.slice(0, skippedMax + 1).entries()) {
    const delimiter = delimiterOf(line);
    if (delimiter !== undefined) return { at, delimiter };
  }
  return undefined;
}

/** The number of lines above the header, if each fills at most half of its columns; otherwise 0. */
function titleLinesOf(lines: readonly string[], syntax: Syntax, key: string): number {
  const header = findHeader(lines, syntax, key);
  if (header === undefined) return 0;
  const { at, delimiter } = header;
  const cellsIn = (line = ""): number => line.split(delimiter).filter((cell) => cell.trim() !== "").length;
  return lines.slice(0, at).every((line) => 2 * cellsIn(line) <= cellsIn(lines[at])) ? at : 0;
}

/**
 * Fuller rows above a header are never skipped unasked, because the "header" may be a row of data that
 * contains the name of the key column.
 * @throws TextError if the first row lacks the key column, and a later line has it
 */
function rejectTitle(lines: readonly string[], syntax: Syntax, key: string, position: Position): void {
  const { at = 0 } = findHeader(lines.slice(0, skippedMax + 2 - position.number), syntax, key) ?? {};
  if (at === 0) return;
  const header = position.number + at;
  throw position.error(
    `no column "${key}", but row ${header} has one: if that is the header, pass --skip-lines ${header - 1}`,
  );
}

/** The delimiter with which the first row has the key column, or as many cells as `--columns` has names. */
function detectDelimiter(head: string, syntax: Syntax, { key, names }: Layout, position: Position): string {
  const splits = syntax.delimiters
    .map((delimiter) => ({ delimiter, cells: firstRow(head, delimiter, syntax) }))
    .filter(({ cells }) => cells.length > 1);
  const fitting = splits.filter(({ cells }) =>
    names === undefined ? findColumn(cells, key) >= 0 : cells.length === names.length,
  );
  if (fitting.length > 1) {
    const choices = fitting.map(({ delimiter }) => JSON.stringify(delimiter)).join(" or ");
    throw position.error(
      `the delimiter could be ${choices}: pass --format tsv, or add a first line such as sep=;`,
    );
  }
  return (fitting[0] ?? splits[0])?.delimiter ?? syntax.delimiters[0] ?? ",";
}

/** @returns no cells if the row is invalid with this delimiter */
function firstRow(head: string, delimiter: string, syntax: Syntax): readonly string[] {
  const trim = delimiter !== "\t";
  const options = { ...dialect(delimiter, syntax), trim, skip_records_with_empty_values: true, to: 1 };
  try {
    return parseAll(head, options)[0] ?? [];
  } catch (error) {
    if (error instanceof CsvError) return [];
    throw error;
  }
}
