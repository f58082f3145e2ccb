import { fnv1aText, fnvBasis } from "#runtime";

/** Returns a short non-cryptographic hash of a value, independent of the order of its properties. */
export function fingerprint(value: unknown): string {
  const text = stable(value);
  return [fnvBasis, 0x050c5d1f].map((basis) => fnv1aText(text, basis).toString(16).padStart(8, "0")).join("");
}

function stable(value: unknown): string {
  if (value instanceof Uint8Array) return `x${Buffer.from(value).toString("hex")}`;
  if (Array.isArray(value)) return `[${value.map(stable).join()}]`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value) ?? "null";
  const fields = Object.entries(value).filter(([, field]) => field != null);
  fields.sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stable(field)}`).join()}}`;
}
