/** Parses CSV and TSV. `table.ts` gives the cells their meaning. @module */
import { pipeline } from "node:stream";
import { CsvError, type Options, parse } from "csv-parse";
import { parse as parseAll } from "csv-parse/sync";
import { plural, TextError } from "#runtime";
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
import { consistsOfRows, isMisquoted, lineBreak } from "./quotes.ts";
import { type Notes, type NumberedRow, Position, type Source, type TextInput } from "./source.ts";
import { findColumn, type Layout, Table } from "./table.ts";

const delimiters = [",", ";", "\t", "|"];
/** The first line with which Excel is told a file's delimiter. */
const declaration = /^sep=([^\r\n"])[\r\n]/;
const filled = /[^\s,;|]/;
const quoteRemedy =
  "put the whole cell in quotes, and double each quote inside it; if all quotes are text, pass --quoting none";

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
  const titleLines =
    values.get(skipLines) ?? (hasHeader ? titleLinesOf(name, headLines, syntax, layout.key) : 0);
  const position = new Position(name, "row", titleLines + 1);
  const tableLines = headLines.slice(titleLines);
  for (const line of headLines.slice(0, titleLines)) if (filled.test(line)) notes.leaveOut("title");
  const delimiter = detectDelimiter(tableLines.join("\n"), syntax, layout, position);
  const isPadded = hasHeader && hasPadding(tableLines.find((line) => filled.test(line)) ?? "", delimiter);
  const parser = parse({ ...dialect(delimiter, syntax), trim: isPadded, raw: true });
  const text = position.limit(withoutLines(chunks, declarationLines + titleLines));
  // The iteration throws the error that the callback receives.
  const records: AsyncIterable<{ record: string[]; raw: string }> = pipeline(text, parser, () => {});
  const table = new Table(layout, position, notes);
  let multilineCells = 0;
  let firstMultilineRow: number | undefined;
  try {
    for await (const { record: cells, raw } of records) {
      for (const [at, cell] of cells.entries()) {
        if (syntax.hasQuotes && isMisquoted(cell, raw))
          throw position.error(`a quote is misplaced: ${quoteRemedy}`);
        if (!lineBreak.test(cell)) continue;
        if (values.get(quoting) === undefined && consistsOfRows(cells, at, delimiter, isPadded))
          throw position.error(
            `quotes join lines that are complete rows into cell ${at + 1}: pass --quoting none if quotes are text, or --quoting rfc4180 if they enclose cells`,
          );
        multilineCells += 1;
        firstMultilineRow ??= position.number;
      }
      const row = table.add(cells);
      if (row !== undefined) yield row;
      position.advance();
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // The parser's own message quotes the cell, which may be a secret.
    const cause = error.code === "CSV_QUOTE_NOT_CLOSED" ? "a quote is never closed" : "a quote is misplaced";
    throw position.error(`${cause}: ${quoteRemedy}`, titleLines + parser.info.records + 1);
  }
  const last = table.end();
  if (last !== undefined) yield last;
  if (multilineCells > 0)
    notes.log(
      `${plural(multilineCells, "cell spans", "cells span")} lines, first in row ${firstMultilineRow}`,
    );
}

function dialect(delimiter: string, { hasQuotes }: Syntax): Options {
  return {
    delimiter,
    quote: hasQuotes,
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    // A quote that does not start its cell is text, as in `27" monitor`.
    relax_quotes: true,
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

/**
 * Counts the lines above the header, which is the first row that has the key column.
 * @throws TextError if one fills more than half of the columns, because it may be data
 */
function titleLinesOf(name: string, lines: readonly string[], syntax: Syntax, key: string): number {
  const countFilled = (cells: readonly string[]): number => cells.filter((cell) => cell.trim() !== "").length;
  for (const [at, line] of lines.slice(0, skippedMax + 1).entries()) {
    if (!filled.test(line)) continue;
    for (const delimiter of syntax.delimiters) {
      const header = firstRow(lines.slice(at).join("\n"), delimiter, syntax);
      if (findColumn(header, key) < 0) continue;
      const title = lines.slice(0, at);
      if (title.every((text) => 2 * countFilled(text.split(delimiter)) <= countFilled(header))) return at;
      const remedy = `if that is the header, pass --skip-lines ${at}`;
      throw new TextError(name, 1, `no column "${key}", but row ${at + 1} has one: ${remedy}`);
    }
  }
  return 0;
}

/** The delimiter with which the first row has the key column, or as many cells as `--columns` has names. */
function detectDelimiter(head: string, syntax: Syntax, { key, names }: Layout, position: Position): string {
  const splits = syntax.delimiters
    .map((delimiter) => ({ delimiter, cells: firstRow(head, delimiter, syntax) }))
    .filter(({ cells }) => cells.length > 1);
  const fitting = splits.filter(({ cells }) =>
    names === undefined ? findColumn(cells, key) >= 0 : cells.length === names.length,
  );
  // A delimiter that cuts a quoted cell in two leaves an odd number of quotes in each half.
  const whole = fitting.filter(({ cells }) => cells.every((cell) => cell.split('"').length % 2 === 1));
  if (fitting.length > 1 && whole.length !== 1) {
    const choices = fitting.map(({ delimiter }) => JSON.stringify(delimiter)).join(" or ");
    throw position.error(
      `the delimiter could be ${choices}: pass --format tsv, or add a first line such as sep=;`,
    );
  }
  return (whole[0] ?? fitting[0] ?? splits[0])?.delimiter ?? syntax.delimiters[0] ?? ",";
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
