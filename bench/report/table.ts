/** Markdown tables, number formatting, and the generated sections of a document. @module */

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

/**
 * Replaces the text between `<!-- bench:NAME -->` and `<!-- /bench:NAME -->`.
 * @throws Error unless the document contains each marker once, in this order
 */
export function replaceSection(document: string, section: string, text: string): string {
  const [begin, end] = [`<!-- bench:${section} -->`, `<!-- /bench:${section} -->`];
  const parts = document.split(begin);
  const [before = "", after = ""] = parts;
  const rest = after.split(end);
  if (parts.length !== 2 || rest.length !== 2 || before.includes(end)) {
    throw new Error(`the document needs ${begin} and ${end}, once each`);
  }
  return `${before}${begin}\n\n${text.trim()}\n\n${end}${rest[1] ?? ""}`;
}
