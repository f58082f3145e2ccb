export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => unknown;
  readonly right?: boolean;
}

/** Formats rows in aligned columns. A missing value is shown as a dash. */
export function table<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const cells = [
    columns.map(({ title }) => title),
    ...rows.map((row) => columns.map(({ cell }) => show(cell(row)))),
  ];
  const widths = columns.map((_, at) => Math.max(...cells.map((line) => line[at]?.length ?? 0)));
  return cells
    .map((line) => {
      const padded = line.map((text, at) => {
        const width = widths[at] ?? 0;
        return columns[at]?.right === true ? text.padStart(width) : text.padEnd(width);
      });
      return `${padded.join("  ").trimEnd()}\n`;
    })
    .join("");
}

/** Formats name and value pairs, one per line. */
export function facts(pairs: readonly (readonly [string, unknown])[]): string {
  const width = Math.max(...pairs.map(([title]) => title.length));
  return pairs.map(([title, value]) => `${title.padEnd(width)}  ${show(value)}\n`).join("");
}

export function show(value: unknown): string {
  if (value === undefined || value === null || value === "") return "-";
  if (Array.isArray(value)) return value.length === 0 ? "-" : value.map(show).join(",");
  if (typeof value === "object") return JSON.stringify(value);
  return String(value);
}

const units = ["B", "KiB", "MiB", "GiB", "TiB"] as const;

/** `1.5 GiB` */
export function bytesText(bytes: unknown): string {
  if (typeof bytes !== "number") return show(bytes);
  let size = bytes;
  let unit = 0;
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? size : size.toFixed(1)} ${units[unit]}`;
}

/** Formats a share of one core, with its limit if that is lower than one core: `21%` or `21/22%`. */
export function coresText(cores: unknown, capacityCores: unknown = 1): string {
  if (typeof cores !== "number") return show(cores);
  const limit =
    typeof capacityCores === "number" && capacityCores < 1 ? `/${Math.round(100 * capacityCores)}` : "";
  return `${Math.round(100 * cores)}${limit}%`;
}
