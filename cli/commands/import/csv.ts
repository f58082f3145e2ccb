/** Parses CSV and TSV. `table.ts` gives the cells their meaning. @module */
import { pipeline } from "node:stream";
import { CsvError, type Options, parse } from "csv-parse";
import { parse as parseAll } from "csv-parse/sync";
import { UsageError, type Values } from "../../args/setting.ts";
import { columns, format, keyColumn, valueColumn } from "./flags.ts";
import { type Notes, type NumberedRow, Position, type Source, type TextInput } from "./source.ts";
import { findColumn, type Layout, Table } from "./table.ts";

const delimiters = [",", ";", "\t", "|"];
/** The first line with which Excel is told a file's delimiter. */
const declaration = /^sep=([^\r\n"])[\r\n]/;

/** @throws UsageError without a key column */
export function csvSource(input: TextInput, values: Values, notes: Notes): Source {
  const key = values.get(keyColumn);
  if (key === undefined) throw new UsageError("CSV and TSV need --key-column NAME");
  const layout = { key, value: values.get(valueColumn), names: values.get(columns) };
  return { name: input.name, unit: "row", rows: rowsOf(input, values.get(format) === "tsv", layout, notes) };
}

async function* rowsOf(
  { name, head, chunks }: TextInput,
  isTsv: boolean,
  layout: Layout,
  notes: Notes,
): AsyncIterable<NumberedRow> {
  const position = new Position(name, "row");
  const declared = declaration.exec(head)?.[1];
  const delimiter = declared ?? (isTsv ? "\t" : detectDelimiter(head, layout, position));
  const parser = parse({ ...dialect(delimiter), from_line: declared === undefined ? 1 : 2 });
  // The iteration throws the error that the callback receives.
  const records: AsyncIterable<string[]> = pipeline(position.limit(chunks), parser, () => {});
  const table = new Table(layout, position, notes);
  try {
    for await (const cells of records) {
      const row = table.decode(cells);
      if (row !== undefined) yield row;
      position.advance();
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // The parser's own message quotes the cell, which may be a secret.
    const cause = error.code === "CSV_QUOTE_NOT_CLOSED" ? "a quote is never closed" : "a quote is misplaced";
    throw position.error(
      `${cause}: put the whole cell in quotes, and double each quote inside it`,
      parser.info.records + 1,
    );
  }
  table.end();
}

function dialect(delimiter: string): Options {
  return {
    delimiter,
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    // Spreadsheets quote the cells of TSV, but most other programs write quotes as they are.
    relax_quotes: delimiter === "\t",
  };
}

/** The delimiter with which the first row has the key column, or as many cells as `--columns` has names. */
function detectDelimiter(head: string, { key, names }: Layout, position: Position): string {
  const splits = delimiters
    .map((delimiter) => ({ delimiter, cells: firstRow(head, delimiter) }))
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
  return (fitting[0] ?? splits[0])?.delimiter ?? ",";
}

/** @returns no cells if the row is invalid with this delimiter */
function firstRow(head: string, delimiter: string): readonly string[] {
  try {
    return parseAll(head, { ...dialect(delimiter), skip_records_with_empty_values: true, to: 1 })[0] ?? [];
  } catch (error) {
    if (error instanceof CsvError) return [];
    throw error;
  }
}
