import { createHash, timingSafeEqual } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  type AccessLevel,
  type Attribution,
  accessLevels,
  compareBytes,
  parseTokenLines,
  prefixEnd,
} from "#proto";
import { Problem } from "../api/problem.ts";

export type { AccessLevel };

export interface TokenRule {
  /** SHA-256 of the token. The token itself is not kept. */
  readonly digest: Buffer;
  readonly level: AccessLevel;
  /** Restricts the token to this keyspace. If absent, it covers all keyspaces and all other resources. */
  readonly keyspace?: string;
  /** Restricts the token to keys with this prefix. */
  readonly prefix?: Buffer;
  /** Names the token as the author of its writes. Absent if it has no name. */
  readonly attribution?: Attribution;
}

/** @returns the rules of a token file, or a message that names the bad line and never the token */
export function parseTokenFile(text: string): TokenRule[] | string {
  const lines = parseTokenLines(text);
  if (typeof lines === "string") return lines;
  return lines.map(({ token, name, prefix, ...scope }) => ({
    digest: digestOf(token),
    ...scope,
    ...(prefix === undefined ? {} : { prefix: Buffer.from(prefix) }),
    ...(name === undefined ? {} : { attribution: { by: name, action: "" } }),
  }));
}

/** The permissions of a request. */
export type Grant = Omit<TokenRule, "digest"> & Partial<Pick<TokenRule, "digest">>;

/** The grant of every request if the server has no token file. */
export const fullGrant: Grant = { level: "admin" };

/** @throws Problem unauthenticated */
export function authenticate(rules: readonly TokenRule[], authorization: string | undefined): Grant {
  const presented = tokenIn(authorization);
  const found = ruleOfToken(rules, presented);
  if (found === undefined) {
    throw new Problem(
      "unauthenticated",
      presented === undefined ? "send Authorization: Bearer TOKEN" : "unknown token",
      { head: "WWW-Authenticate: Bearer\r\n" },
    );
  }
  return found;
}

/** Whether both sets of rules give the token the same permissions. */
export function hasSameRights(
  before: readonly TokenRule[],
  now: readonly TokenRule[],
  authorization: string | undefined,
): boolean {
  const token = tokenIn(authorization);
  return isSameGrant(ruleOfToken(before, token), ruleOfToken(now, token));
}

/** Whether two rules give one token the same permissions. A new name disconnects no client. */
export function isSameGrant(a: TokenRule | undefined, b: TokenRule | undefined): boolean {
  return isDeepStrictEqual({ ...a, attribution: undefined }, { ...b, attribution: undefined });
}

function tokenIn(authorization = ""): string | undefined {
  return /^bearer +(\S+) *$/i.exec(authorization)?.[1];
}

/** Finds a token's rule in constant time, so that timing does not reveal which rule matched. */
export function ruleOfToken(rules: readonly TokenRule[], token: string | undefined): TokenRule | undefined {
  if (token === undefined) return undefined;
  const digest = digestOf(token);
  let found: TokenRule | undefined;
  for (const rule of rules) if (timingSafeEqual(rule.digest, digest)) found = rule;
  return found;
}

/**
 * Narrows a grant for a request that touches only keys of `keyspace`. A grant that is restricted to a
 * keyspace allows nothing until it has passed through this function, so a handler that forgets to call it
 * fails closed.
 * @throws Problem forbidden
 */
export function grantWithin(grant: Grant, keyspace: string): Grant {
  if (grant.keyspace === undefined) return grant;
  if (grant.keyspace !== keyspace) {
    throw new Problem("forbidden", `the token is restricted to the keyspace ${grant.keyspace}`);
  }
  const { keyspace: _, ...rest } = grant;
  return rest;
}

/**
 * Checks that the grant allows the wanted access.
 * @param key - absent for a resource that is not a key, which a restricted token may not access
 * @throws Problem forbidden
 */
export function authorise(grant: Grant, wanted: AccessLevel, key?: Uint8Array): void {
  if (accessLevels.indexOf(grant.level) < accessLevels.indexOf(wanted)) {
    throw new Problem(
      "forbidden",
      `the token has ${grant.level} access, but this request needs ${wanted} access`,
    );
  }
  const { keyspace, prefix } = grant;
  if (keyspace !== undefined) {
    throw new Problem("forbidden", `the token is restricted to keys of the keyspace ${keyspace}`);
  }
  if (prefix === undefined) return;
  const inside = key !== undefined && prefix.equals(key.subarray(0, prefix.length));
  if (!inside) throw new Problem("forbidden", "the token is restricted to a key prefix");
}

/**
 * Like `authorise`, for all keys in [`start`, `end`). An empty `end` is unbounded.
 * @throws Problem forbidden
 */
export function authoriseRange(
  grant: Grant,
  wanted: AccessLevel,
  { start, end }: { readonly start: Uint8Array; readonly end: Uint8Array },
): void {
  authorise(grant, wanted, start);
  const last = grant.prefix && prefixEnd(grant.prefix);
  if (last === undefined || (end.length > 0 && compareBytes(end, last) <= 0)) return;
  throw new Problem("forbidden", "the token is restricted to a key prefix, and the range extends beyond it");
}

function digestOf(token: string): Buffer {
  return createHash("sha256").update(token).digest();
}
