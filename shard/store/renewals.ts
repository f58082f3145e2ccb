/**
 * A renewal changes a key's lifetime, and keeps its body: its content type and value. Its version has the
 * digest of that body in place of a copy (ADR 46). The body is in the version of the key's next other
 * change, or else in its live row. Both outlast the renewal's version, because a sweep deletes by age (R77).
 * @module
 */
import { hash } from "node:crypto";
import {
  bodyOfRow,
  concatBytes,
  dataKey,
  encodeValueRow,
  equalBytes,
  type StoredValue,
  valueBytesOfRow,
} from "#proto";
import { invariant } from "#runtime";
import { VersionReader, type VersionSource } from "./version-reader.ts";
import { bodyDigestBytes, type Version } from "./versions.ts";

/** A version whose previous row and attribution are at most this large keeps the row, and needs no digest. */
const wholeBytesMax = 128;

function digestOf(body: Uint8Array): Uint8Array {
  return hash("sha256", body, "buffer").subarray(0, bodyDigestBytes);
}

/** Whether a value row has the content type and the value of `stored`. */
export function hasBodyOf(row: Uint8Array, stored: StoredValue): boolean {
  return (
    valueBytesOfRow(row) === stored.value.length &&
    equalBytes(bodyOfRow(row), bodyOfRow(encodeValueRow(stored)))
  );
}

/** Omits the body of the previous row, if `next` has the same. */
export function withoutKeptBody(version: Version, next: StoredValue): Version {
  const { previous, by, action } = version;
  if (previous === undefined || previous.length + by.length + action.length <= wholeBytesMax) return version;
  if (!hasBodyOf(previous, next)) return version;
  const body = bodyOfRow(previous);
  const head = previous.subarray(0, -body.length);
  // A version with an empty previous row says that the key was absent.
  invariant(head.length > 0, "a renewal keeps the head of the row that it replaces (R77)");
  return { ...version, previous: head, bodyDigest: digestOf(body) };
}

/** Reads the rows that versions have replaced, for one request. */
export class ReplacedRows {
  readonly #source: VersionSource;
  /** The body that was found last. Consecutive renewals of a key share it. */
  #last: { readonly digest: Uint8Array; readonly body: Uint8Array } | undefined;

  constructor(source: VersionSource) {
    this.#source = source;
  }

  /**
   * @param micros - the version's commit time, or that of the key's change before it
   * @returns undefined if the key was absent, or a purge has erased the body (R77)
   * @throws ProtocolError
   */
  of(key: Uint8Array, micros: number, { previous, bodyDigest: digest }: Version): Uint8Array | undefined {
    if (previous === undefined || digest === undefined) return previous;
    if (this.#last === undefined || !equalBytes(this.#last.digest, digest)) {
      const live = this.#source.rows.get("data", dataKey(this.#source.keyspace, key));
      const body = bodyWith(digest, live) ?? this.#search(key, micros, digest);
      if (body === undefined) return undefined;
      this.#last = { digest, body };
    }
    return concatBytes(previous, this.#last.body);
  }

  /**
   * Finds the last of consecutive renewals by bisecting the time of the keyed versions, so that the cost
   * grows only with the logarithm of their number (R13). Throughout, the key has the body after `lowMicros`,
   * and its first keyed version from `highMicros` on has another.
   */
  #search(key: Uint8Array, afterMicros: number, digest: Uint8Array): Uint8Array | undefined {
    const reader = new VersionReader(this.#source);
    let lowMicros = afterMicros;
    let highMicros = Number.POSITIVE_INFINITY;
    // The newest version comes first: it has the body of a session that has expired.
    for (let probe = 0; lowMicros + 1 < highMicros; probe++) {
      // Every other probe takes the next version, which ends a short sequence however long ago it was.
      const isHalving = probe > 0 && probe % 2 === 0;
      const fromMicros = lowMicros + (isHalving ? Math.floor((highMicros - lowMicros) / 2) : 1);
      const isNewestFirst = probe === 0;
      const saved = reader.keyed.first({
        key,
        oldestMicros: fromMicros,
        newestMicros: highMicros - 1,
        isNewestFirst,
      });
      if (saved === undefined) {
        highMicros = fromMicros;
        continue;
      }
      const { previous, bodyDigest } = saved.decode();
      const body = bodyDigest === undefined ? bodyWith(digest, previous) : undefined;
      if (body !== undefined) return body;
      if (bodyDigest !== undefined && equalBytes(bodyDigest, digest)) lowMicros = saved.micros;
      else highMicros = isNewestFirst ? saved.micros : fromMicros;
    }
    // No keyed version has the body, so a logged put has replaced it before the next of them.
    const logged = reader.runAfter(key, lowMicros).map((saved) => saved.decode());
    return bodyWith(digest, logged.find(({ bodyDigest }) => bodyDigest === undefined)?.previous);
  }
}

/** The body of a value row, if it has this digest. */
function bodyWith(digest: Uint8Array, row: Uint8Array | undefined): Uint8Array | undefined {
  const body = row && bodyOfRow(row);
  return body !== undefined && equalBytes(digestOf(body), digest) ? body : undefined;
}
