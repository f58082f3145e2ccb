/** The checks that keep stray quotes from joining rows. @module */

export const lineBreak: RegExp = /\r\n?|\n/;

/**
 * Whether a cell that starts with a quote is neither quoted as RFC 4180 says, nor plain text such as
 * `"Big" screen`. The parser passes it on, with its opening quote.
 * @param rowText - the row as the file has it
 */
export function isMisquoted(cell: string, rowText: string): boolean {
  if (!cell.startsWith('"') || rowText.includes(`"${cell.replaceAll('"', '""')}"`)) return false;
  return cell.trimEnd().endsWith('"') || lineBreak.test(cell) || !rowText.includes(cell);
}

/**
 * Whether each line of the cell at `at` would be a complete row if its quotes were text, as when one row
 * starts a cell with a stray quote and a later one ends a cell with another.
 * @param isPadded - a space follows each delimiter. Otherwise a comma before a space is text
 */
export function consistsOfRows(
  cells: readonly string[],
  at: number,
  delimiter: string,
  isPadded: boolean,
): boolean {
  const cell = cells[at] ?? "";
  const text = isPadded ? cell : cell.replaceAll(", ", " ");
  const row = delimiter.repeat(at) + text + delimiter.repeat(cells.length - at - 1);
  const lines = row.split(lineBreak).filter((line) => line.trim() !== "");
  return lines.length > 1 && lines.every((line) => line.split(delimiter).length === cells.length);
}
