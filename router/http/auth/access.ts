import { createHash, timingSafeEqual } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { type AccessLevel, accessLevels, compareBytes, parseTokenLines, prefixEnd } from "#proto";
import { Problem } from "../api/problem.ts";

export type { AccessLevel };

export interface TokenRule {
  /** SHA-256 of the token: the token itself is not kept. */
  readonly digest: Buffer;
  readonly level: AccessLevel;
  /** Keys must be of it; absent: of any, and the resources that are not keys. */
  readonly keyspace?: string;
  /** Keys must begin with it. */
  readonly prefix?: Buffer;
}

/** @returns the rules of a token file, or a message that names the bad line and never the token */
export function parseTokenFile(text: string): TokenRule[] | string {
  const lines = parseTokenLines(text);
  if (typeof lines === "string") return lines;
  return lines.map(({ token, prefix, ...scope }) => ({
    digest: digestOf(token),
    ...scope,
    ...(prefix === undefined ? {} : { prefix: Buffer.from(prefix) }),
  }));
}

/** What a request's token lets it do. */
export type Grant = Omit<TokenRule, "digest">;

/** Without a token file anybody may do all. */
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

/** Whether a token is known to both, for the same. */
export function hasSameRights(
  before: readonly TokenRule[],
  now: readonly TokenRule[],
  authorization: string | undefined,
): boolean {
  const token = tokenIn(authorization);
  return isDeepStrictEqual(ruleOfToken(before, token), ruleOfToken(now, token));
}

function tokenIn(authorization = ""): string | undefined {
  return /^bearer +(\S+) *$/i.exec(authorization)?.[1];
}

/** Compares with every rule, in a time that does not depend on which one it is. */
export function ruleOfToken(rules: readonly TokenRule[], token: string | undefined): TokenRule | undefined {
  if (token === undefined) return undefined;
  const digest = digestOf(token);
  let found: TokenRule | undefined;
  for (const rule of rules) if (timingSafeEqual(rule.digest, digest)) found = rule;
  return found;
}

/**
 * What is left of a grant for requests that touch nothing but keys of `keyspace`. Until this was asked, a grant for one
 * keyspace allows nothing.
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
 * @param key - the key that is touched; absent for what is no key, which a token for some keys alone may not see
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
 * Likewise, for all keys from `start` up to, but without, `end`; an empty `end` is open.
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
