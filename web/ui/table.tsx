import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count } from "../logic/format.ts";
import type { Polled } from "../state/use-poll.ts";
import { Empty, Loaded } from "./basics.tsx";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** `number` aligns right, `wide` takes the remaining width and wraps, and `minor` is hidden on a phone. */
  readonly class?: string;
}

interface TableProps<Row> {
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string | number;
  readonly empty: string;
  readonly pageRows?: number;
  /** On a phone, the cells of a row wrap, and numbers are shown with their column's title. */
  readonly stacks?: boolean;
}

/** Renders one page of rows at a time, so its cost does not depend on their number. */
export function Table<Row>({ columns, rows, keyOf, empty, pageRows = 16, stacks }: TableProps<Row>) {
  const [wanted, setPage] = useState(0);
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  const last = Math.ceil(rows.length / pageRows) - 1;
  const page = Math.min(wanted, last);
  const shown = rows.slice(page * pageRows, (page + 1) * pageRows);
  return (
    <>
      <div class="scroll">
        <table class={stacks === true ? "stacks" : undefined}>
          <thead>
            <tr>
              {columns.map((column) => (
                <th key={column.title} scope="col" class={column.class}>
                  {column.title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <tr key={keyOf(row)}>
                {columns.map((column) => (
                  <td key={column.title} class={column.class} data-title={column.title}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {last > 0 && (
        <Pager
          onPrevious={page > 0 && (() => setPage(page - 1))}
          onNext={page < last && (() => setPage(page + 1))}
        >
          {count(page * pageRows + 1)}–{count(page * pageRows + shown.length)} of {count(rows.length)}
        </Pager>
      )}
    </>
  );
}

interface LoadedTableProps<Row, Data> extends Omit<TableProps<Row>, "rows"> {
  readonly from: Polled<Data>;
}

/** The table of a polled list. */
export function LoadedTable<Row>({ from, ...table }: LoadedTableProps<Row, readonly Row[]>) {
  return <Loaded from={from}>{(rows) => <Table {...table} rows={rows} />}</Loaded>;
}

interface PagedTableProps<Row>
  extends LoadedTableProps<Row, { readonly items: readonly Row[]; readonly cursor: string | null }> {
  readonly pager: Cursors["pager"] | undefined;
}

/** The table of one page of a server's listing. */
export function PagedTable<Row>({ from, pager, ...table }: PagedTableProps<Row>) {
  return (
    <Loaded from={from}>
      {({ items, cursor }) => (
        <>
          <Table {...table} rows={items} pageRows={items.length} />
          {pager?.(cursor)}
        </>
      )}
    </Loaded>
  );
}

interface PagerProps {
  /** False at the first page. */
  readonly onPrevious: (() => void) | false;
  readonly onNext: (() => void) | false;
  readonly children: ComponentChildren;
}

export function Pager({ onPrevious, onNext, children }: PagerProps) {
  return (
    <footer>
      <span class="note">{children}</span>
      <div class="controls">
        <button type="button" disabled={!onPrevious} onClick={onPrevious || undefined}>
          Previous
        </button>
        <button type="button" disabled={!onNext} onClick={onNext || undefined}>
          Next
        </button>
      </div>
    </footer>
  );
}

export interface Cursors {
  /** Undefined on the first page. */
  readonly cursor: string | undefined;
  /** @param next - the cursor that the present page returned */
  readonly pager: (next: string | null) => ComponentChildren;
}

/** Pages through a listing that the server cuts into pages. */
export function useCursors(): Cursors {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const pager = (next: string | null): ComponentChildren =>
    (next !== null || cursors.length > 0) && (
      <Pager
        onPrevious={cursors.length > 0 && (() => setCursors(cursors.slice(0, -1)))}
        onNext={next !== null && (() => setCursors([...cursors, next]))}
      >
        Page {cursors.length + 1}
      </Pager>
    );
  return { cursor: cursors.at(-1), pager };
}
