/** Markdown helpers for the generated pages. @module */

/** Joins a title and blocks into a page that is marked as generated. */
export function page(title: string, blocks: readonly string[]): string {
  const notice = "<!-- Generated from the code by `npm run docs`. Do not edit. -->";
  return `${[`# ${title}`, notice, ...blocks].join("\n\n")}\n`;
}

export function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|").replaceAll("\n", " ")).join(" | ")} |`;
  return [columns, columns.map(() => "---"), ...rows].map(line).join("\n");
}

export function code(text: string): string {
  return `\`${text}\``;
}

export function codeList(texts: readonly string[]): string {
  return texts.map(code).join(", ");
}

/** Escapes plain text, such as a help line, that Markdown would read as HTML or emphasis. */
export function plain(text: string): string {
  return text.replaceAll(/[<*]/g, "\\$&");
}

/** The anchor of a heading, as GitHub derives it. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");
}
