/**
 * The index of an archive of releases up to 0.6.0 has no configuration, so only the marker says whether the
 * archive is partial. With a single keyspace it may be partial, or be that of a cluster with no other.
 * @returns the keyspace to which an archive with such an index may have been limited
 */
export function possiblyOnlyKeyspace(
  spans: readonly { readonly keyspace: { readonly name: string } }[],
): string | undefined {
  const names = [...new Set(spans.map(({ keyspace }) => keyspace.name))];
  return names.length === 1 ? names[0] : undefined;
}
