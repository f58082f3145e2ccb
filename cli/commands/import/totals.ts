/** The labels that spreadsheets give to a row of totals, in some widely used languages. */
const label =
  /^(?:(?:grand |sub-?)?totals?|sum|(?:gesamt|zwischen)?summe|gesamt(?:ergebnis)?|totale|totaal|total général|total general|итого|合計|合计|总计) ?:?$/iu;

/**
 * Judges whether a row holds the totals of the rows above it. Its first filled cell must be such a label.
 * @returns "likely" if the label does not start in lower case, as a key would, and no other cell has a word
 */
export function totalsIn(cells: readonly string[]): "likely" | "possible" | undefined {
  const at = cells.findIndex((cell) => cell.trim() !== "");
  const first = cells[at]?.trim() ?? "";
  if (!label.test(first)) return undefined;
  const hasWords = cells.slice(at + 1).some((cell) => /\p{L}{4}/u.test(cell));
  return hasWords || /^\p{Ll}/u.test(first) ? "possible" : "likely";
}
