/** Consul's flags are an unsigned 64-bit integer. */
export const consulFlagsMax: bigint = 2n ** 64n - 1n;

/** The content type in which the Consul API and `kvorum import` store the flags of a value. */
export function consulContentType(flags: bigint): string {
  return `application/octet-stream${flags === 0n ? "" : `; flags=${flags}`}`;
}
