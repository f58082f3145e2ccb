/** Go's units, and `d`, which the rest of the API accepts. The two micro signs are different code points. */
const unitsMs: ReadonlyMap<string, number> = new Map([
  ["ns", 1e-6],
  ["us", 1e-3],
  ["\u00b5s", 1e-3],
  ["\u03bcs", 1e-3],
  ["ms", 1],
  ["s", 1_000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", 86_400_000],
]);

const lengthMax = 128;

/**
 * Parses a duration in the syntax of Go's `time.ParseDuration`, such as `1m30s` or `-1.5s`. An integer
 * without a unit counts nanoseconds, as some Consul clients send it.
 * @returns milliseconds, possibly fractional or negative; undefined if the text is not a duration
 */
export function parseGoDurationMs(text: string): number | undefined {
  if (text.length > lengthMax) return undefined;
  if (/^[+-]?\d+$/.test(text)) return Number(text) / 1e6;
  const term = /(\d+\.?\d*|\.\d+)([^\d.]+)/y;
  term.lastIndex = /^[+-]/.test(text) ? 1 : 0;
  let ms = 0;
  do {
    const [, number, unit = ""] = term.exec(text) ?? [];
    const unitMs = unitsMs.get(unit);
    if (unitMs === undefined) return undefined;
    ms += Number(number) * unitMs;
  } while (term.lastIndex < text.length);
  return text.startsWith("-") ? -ms : ms;
}
