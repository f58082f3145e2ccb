import { type Charter, decode, FieldReader } from "#proto";

/**
 * On-disk format. The release of cluster version 5 wraps the row, up to twice, in rows that name one of these
 * as their cluster (ADR 18). No valid name contains a space.
 */
const wrapperNames: readonly unknown[] = [
  "version 4 or later (start a newer build)",
  "version 5 or later (start a newer build)",
];

/** Removes the wrappers of a row. A wrapper holds null if the directory had no identity yet. */
export function unwrapIdentity(row: Uint8Array | undefined): Uint8Array | undefined {
  const fields = row === undefined ? undefined : decode(row);
  if (!Array.isArray(fields) || !wrapperNames.includes(fields[1])) return row;
  return unwrapIdentity(fields[4] instanceof Uint8Array ? fields[4] : undefined);
}

/**
 * Reads the terms that `--bootstrap` stored in an identity up to release 0.10.0, as a charter of one founder.
 * A charter matters only if the node stopped before it created its replica of placement. The row lacks the
 * time, which placement's first entry sets, and the node's address, labels and build, which its first report
 * sets.
 * @throws ProtocolError
 */
export function charterOfBootstrap(
  stored: unknown,
  { name, nonce, clusterVersion }: { name: string; nonce: string; clusterVersion: number },
): Charter {
  const f = new FieldReader(stored, "default keyspace");
  const terms = {
    expect: 1,
    version: "",
    supports: clusterVersion,
    shards: f.integer(1),
    replicas: f.integer(1),
    partition: f.choice(["hash", "range"] as const),
    ...f.optional((r) => ({ historyMs: r.integer(1) })),
    ...(f.any() === true ? ({ isClosed: true } as const) : {}),
    ...(f.any() === true ? ({ prefersRange: true } as const) : {}),
    ...(f.any() === true ? ({ prefersHistory: true } as const) : {}),
  };
  return { secret: nonce, wallMicros: 0, terms, founders: [{ id: 1, name, nonce, http: "", labels: {} }] };
}
