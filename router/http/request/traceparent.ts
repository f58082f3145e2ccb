const fields = /^(?!ff)[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}/;

/**
 * Validates a `traceparent` header (W3C Trace Context, 3.2). An invalid one must be ignored, not rejected.
 * @returns its four known fields; undefined if it is absent, repeated or invalid
 */
export function readTraceparent(header: string | string[] | undefined): string | undefined {
  if (typeof header !== "string" || header.includes(",")) return undefined;
  const known = fields.exec(header)?.[0];
  if (known === undefined || known === header) return known;
  // A later version may append fields.
  return !known.startsWith("00") && header[known.length] === "-" ? known : undefined;
}
