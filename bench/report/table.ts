/** Markdown tables and number formatting. @module */

export interface Column {
  readonly title: string;
  /** Defaults to right, for numbers. */
  readonly align?: "left" | "right";
}

/** Pads the cells, so that the table is also readable as plain text. */
export function markdownTable(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const widths = columns.map(({ title }, at) =>
    Math.max(3, title.length, ...rows.map((row) => (row[at] ?? "").length)),
  );
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  const pad = (text: string, at: number): string => {
    const width = widths[at] ?? 0;
    return columns[at]?.align === "left" ? text.padEnd(width) : text.padStart(width);
  };
  const rule = columns.map(({ align }, at) => {
    const dashes = "-".repeat((widths[at] ?? 0) - 1);
    return align === "left" ? `${dashes}-` : `${dashes}:`;
  });
  const body = rows.map((row) => line(columns.map((_, at) => pad(row[at] ?? "", at))));
  return [line(columns.map(({ title }, at) => pad(title, at))), line(rule), ...body].join("\n");
}

/** Adds thousands separators. An unknown value becomes a dash. */
export function formatNumber(value: number, decimals = 0): string {
  if (!Number.isFinite(value)) return "-";
  return value.toLocaleString("en-US", { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
}
