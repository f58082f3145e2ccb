import { createHash } from "node:crypto";
import {
  type AccessLevel,
  type Attribution,
  accessLevels,
  compareBytes,
  parseTokenLines,
  prefixEnd,
} from "#proto";
import type { KeyRange, Principal } from "#router/routing";
import { Problem } from "../api/problem.ts";

export type { AccessLevel, Principal };

/** One permission of a token. */
export interface Scope {
  readonly level: AccessLevel;
  /** If absent, the scope covers all keyspaces and all other resources. */
  readonly keyspace?: string;
  /** If absent, the scope covers all keys. */
  readonly prefix?: Buffer;
}

/** The permissions of a request. */
export interface Permissions {
  /** Not empty. A key or range is allowed if a single scope covers it. */
  readonly scopes: readonly Scope[];
  readonly principal: Principal;
  /** Names the token as the author of its writes. Absent if it has no name. */
  readonly attribution?: Attribution | undefined;
  /** SHA-256 of the token. The token itself is not kept. */
  readonly digest?: Buffer | undefined;
  /** Set for a stored token, except after `permissionsWithin`. */
  readonly isStored?: true;
  /** The table that a stored token's permissions are from. */
  readonly table?: { readonly mayBeStale: boolean } | undefined;
  /** The only keyspace that the request touches; see `permissionsWithin`. */
  readonly within?: string;
}

export interface TokenRule extends Permissions {
  readonly digest: Buffer;
}

/** @returns the rules of a token file, or a message that names the bad line and never the token */
export function parseTokenFile(text: string): TokenRule[] | string {
  const lines = parseTokenLines(text);
  if (typeof lines === "string") return lines;
  return lines.map(({ token, name, prefix, ...scope }, i) => ({
    digest: digestOf(token),
    scopes: [prefix === undefined ? scope : { ...scope, prefix: Buffer.from(prefix) }],
    principal: { name: name ?? `(file token ${i + 1})` },
    ...(name === undefined ? {} : { attribution: { by: name, action: "" } }),
  }));
}

/** The permissions of every request if the server has no token file. */
export const fullPermissions: Permissions = {
  scopes: [{ level: "admin" }],
  principal: { name: "(anonymous)" },
};

/** Whether `now` allows everything that `before` does. A new name or rate thus disconnects no client. */
export function includesScopes(now: Permissions, before: Permissions): boolean {
  return before.scopes.every(({ level, keyspace, prefix }) =>
    now.scopes.some(
      (scope) => includes(scope, level) && (scope.keyspace ?? keyspace) === keyspace && covers(scope, prefix),
    ),
  );
}

/**
 * Narrows permissions for a request that touches only keys of `keyspace`. A scope that is restricted to a
 * keyspace allows nothing until the permissions have passed this function, so a handler that forgets to
 * call it fails closed.
 * @throws Problem forbidden
 */
export function permissionsWithin(permissions: Permissions, keyspace: string): Permissions {
  const { scopes, principal, attribution, digest, table } = permissions;
  let isCovered = false;
  let hasOthers = false;
  for (const scope of scopes) {
    if (scope.keyspace === keyspace)
      return { scopes, principal, attribution, digest, table, within: keyspace };
    if (scope.keyspace === undefined) isCovered = true;
    else hasOthers = true;
  }
  if (!isCovered) throw denial(permissions, `the token is restricted to ${keyspacesText(scopes)}`);
  // Without `within`, `authoriseLevel` would count the scopes of the other keyspaces.
  return hasOthers ? { scopes, principal, attribution, digest, table, within: keyspace } : permissions;
}

/** The scopes that apply to the request and have at least the wanted level. */
export function scopesFor(permissions: Permissions, wanted: AccessLevel): readonly Scope[] {
  return permissions.scopes.filter((scope) => applies(scope, permissions) && includes(scope, wanted));
}

/** Whether `authorise` would pass. */
export function allows(permissions: Permissions, wanted: AccessLevel, key?: Uint8Array): boolean {
  for (const scope of permissions.scopes)
    if (includes(scope, wanted) && applies(scope, permissions) && covers(scope, key)) return true;
  return false;
}

/**
 * Checks that the permissions allow the wanted access.
 * @param key - absent for a resource that is not a key, which a restricted token may not access
 * @throws Problem forbidden
 */
export function authorise(permissions: Permissions, wanted: AccessLevel, key?: Uint8Array): void {
  if (allows(permissions, wanted, key)) return;
  authoriseLevel(permissions, wanted);
  if (scopesFor(permissions, wanted).length === 0)
    throw denial(permissions, `the token is restricted to keys of ${keyspacesText(permissions.scopes)}`);
  const covering = permissions.scopes.filter((scope) => applies(scope, permissions) && covers(scope, key));
  throw covering.length > 0
    ? lacksLevel(permissions, covering, wanted)
    : denial(permissions, "the token is restricted to a key prefix");
}

/**
 * Checks access to something that belongs to no key, such as a lease, and that a token for any keys may use.
 * After `permissionsWithin`, only the scopes of that keyspace count.
 * @throws Problem forbidden
 */
export function authoriseLevel(permissions: Permissions, wanted: AccessLevel): void {
  const scopes = permissions.scopes.filter(
    (scope) => permissions.within === undefined || applies(scope, permissions),
  );
  if (!scopes.some((scope) => includes(scope, wanted))) throw lacksLevel(permissions, scopes, wanted);
}

/**
 * Like `authorise`, for all keys in [`start`, `end`). An empty `end` is unbounded.
 * @throws Problem forbidden
 */
export function authoriseRange(permissions: Permissions, wanted: AccessLevel, range: KeyRange): void {
  authorise(permissions, wanted, range.start);
  if (allowsRange(permissions, wanted, range)) return;
  throw denial(permissions, "the token is restricted to a key prefix, and the range extends beyond it");
}

/** Whether `authoriseRange` would pass. */
export function allowsRange(
  permissions: Permissions,
  wanted: AccessLevel,
  { start, end }: KeyRange,
): boolean {
  return scopesFor(permissions, wanted).some((scope) => {
    const last = scope.prefix && prefixEnd(scope.prefix);
    return covers(scope, start) && (last === undefined || (end.length > 0 && compareBytes(end, last) <= 0));
  });
}

/** The error for a missing permission. It is retryable if the permission may have been added since (R100). */
export function denial({ table }: Permissions, detail: string): Problem {
  return table?.mayBeStale === true ? staleTokensProblem() : new Problem("forbidden", detail);
}

export function staleTokensProblem(): Problem {
  const detail =
    "this server's stored tokens do not allow the request, but may be out of date: it has no contact with placement's leader";
  return new Problem("unavailable", detail, { retryAfterMs: 1_000, outcome: "not_applied" });
}

function includes({ level }: Scope, wanted: AccessLevel): boolean {
  if (wanted === "backup" && level === "write") return false;
  return accessLevels.indexOf(level) >= accessLevels.indexOf(wanted);
}

function applies({ keyspace }: Scope, { within }: Permissions): boolean {
  return keyspace === undefined || keyspace === within;
}

function covers({ prefix }: Scope, key: Uint8Array | undefined): boolean {
  return prefix === undefined || (key !== undefined && prefix.equals(key.subarray(0, prefix.length)));
}

function lacksLevel(permissions: Permissions, scopes: readonly Scope[], wanted: AccessLevel): Problem {
  const level = accessLevels.findLast((one) => scopes.some((scope) => scope.level === one));
  return denial(permissions, `the token has ${level} access, but this request needs ${wanted} access`);
}

function keyspacesText(scopes: readonly Scope[]): string {
  const names = [...new Set(scopes.flatMap(({ keyspace }) => keyspace ?? []))];
  return `the keyspace${names.length > 1 ? "s" : ""} ${names.join(", ")}`;
}

export function digestOf(token: string): Buffer {
  return createHash("sha256").update(token).digest();
}
