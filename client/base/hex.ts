/** Formats a non-negative integer with at least this many hexadecimal digits. */
export function toHex(value: number | bigint, digits: number): string {
  return value.toString(16).padStart(digits, "0");
}
