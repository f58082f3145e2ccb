/**
 * `GET /v1/top`: the part of the cluster's traffic that the request's token may see.
 * @module
 */
import { isUtf8 } from "node:buffer";
import type { ApiType, KeyHead, TokenRate } from "#proto";
import { rounded } from "#runtime";
import { plainAddress } from "../../audit/request-audit.ts";
import { allows, type Permissions } from "../../auth/access.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";

/** Rates are per second. */
export interface HotKey extends KeyHead {
  readonly reads: number;
  readonly writes: number;
  /** The sampling error of `reads + writes`. */
  readonly error: number;
}

export interface BusyToken extends TokenRate {
  readonly isStored: boolean;
}

/** The traffic of all processes, not filtered. Each list is sorted, the greatest first. */
export interface ClusterTop {
  readonly windowMs: number;
  readonly reads: number;
  readonly writes: number;
  readonly keys: readonly HotKey[];
  readonly values: readonly (KeyHead & { readonly bytes: number; readonly isWritten: boolean })[];
  readonly tokens: readonly BusyToken[];
  readonly sources: readonly string[];
  readonly missing: readonly string[];
}

/** A prefix that is longer than a key's head does not cover it, so a truncated key is never shown wrongly. */
export function topFor(permissions: Permissions, top: ClusterTop, rows: number): ApiType<"Top"> {
  const readable = <Row extends KeyHead>(all: readonly Row[]): Row[] =>
    all
      .filter(({ keyspace, head }) => allows({ ...permissions, within: keyspace }, "read", head))
      .slice(0, rows);
  const seesAll = allows(permissions, "read");
  const isOwn = ({ name }: TokenRate): boolean => name === permissions.principal.name;
  const tokens = seesAll ? top.tokens : top.tokens.filter(isOwn);
  const byBytes = new Set(tokens.toSorted((a, b) => b.bytes - a.bytes).slice(0, rows));
  return {
    window_ms: top.windowMs,
    ...(seesAll ? { reads_per_s: rounded(top.reads), writes_per_s: rounded(top.writes) } : {}),
    keys: readable(top.keys).map((key) => ({
      ...keyJson(key),
      reads_per_s: rounded(key.reads),
      writes_per_s: rounded(key.writes),
      error_per_s: rounded(key.error),
    })),
    values: readable(top.values).map((value) => ({
      ...keyJson(value),
      bytes: value.bytes,
      operation: value.isWritten ? "write" : "read",
    })),
    tokens: tokens
      .filter((token, i) => i < rows || byBytes.has(token))
      .map((token) => tokenJson(token, isOwn(token) || allows(permissions, "admin"))),
    sources: top.sources,
    missing: top.missing,
  };
}

function keyJson({
  keyspace,
  head,
  keyBytes,
}: KeyHead): Pick<ApiType<"TopKey">, "keyspace" | "key" | "truncated"> {
  const truncated = head.length < keyBytes;
  // Text that was cut within a character stays text.
  const whole = truncated
    ? [0, 1, 2, 3].map((cut) => head.subarray(0, head.length - cut)).find(isUtf8)
    : head;
  return { keyspace, key: jsonOfBytes(whole ?? head), truncated };
}

function tokenJson(token: BusyToken, showsAddress: boolean): ApiType<"TopToken"> {
  const [busiest] = token.addresses;
  return {
    name: token.name,
    stored: token.isStored,
    requests_per_s: rounded(token.requests),
    bytes_per_s: rounded(token.bytes),
    held_per_s: rounded(token.held),
    rejected_per_s: rounded(token.rejected),
    ...(showsAddress && busiest !== undefined
      ? {
          address: plainAddress(busiest.address),
          address_share: rounded(busiest.requests / token.ofAllAddresses),
        }
      : {}),
  };
}
