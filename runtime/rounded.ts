/** Rounds to three decimals, for the numbers of a response. */
export function rounded(value: number): number {
  return Math.round(value * 1_000) / 1_000;
}
