import { isIdempotencyKey, kindOfId, noBytes } from "#proto";
import type { KeyOwner, TxnRequest } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Permissions, Scope } from "../auth/access.ts";
import type { Exchange } from "../server/exchange.ts";
import { decodeBytes } from "./escapes.ts";
import { unquoted } from "./idempotency-key.ts";
import { hasSwitch } from "./switches.ts";

type Writes = Pick<TxnRequest, "then" | "else">;

/**
 * Finds the owner of a transaction's idempotency key. With `Kvorum-Commit-Of`, that header has the key, and
 * `id` is that of the attempt.
 * @returns undefined without a key, and for one that a client has generated for the retries of one request
 * @throws Problem bad_parameter
 */
export function readTransactionKey(
  exchange: Exchange,
  keyspace: string,
  id: string | undefined,
  writes: Writes,
): KeyOwner | undefined {
  const commitOf = readSecondKey(exchange, "Kvorum-Commit-Of", id);
  if (id === undefined) return undefined;
  if (commitOf === undefined && kindOfId(Buffer.from(id)) === "generated") return undefined;
  // Version 11 has kept the quotes of a key only for a function's commits, which request no results.
  const keepsQuotes = hasSwitch(exchange, "Kvorum-Results", "none");
  const key = commitOf ?? id;
  const owner = ownerOf(exchange, keyspace, key, writes, keepsQuotes ? key : unquoted(key));
  return { ...owner, isAttempt: commitOf !== undefined, isKeyRoute: false };
}

/**
 * Finds the owner of a single write's idempotency key. A server that does not know `Kvorum-Attempt` must
 * still find the key in `Idempotency-Key`, so here the second header has the attempt.
 * @returns undefined if the key has the scope of the write's data key
 * @throws Problem bad_parameter
 */
export function readWriteKey(
  exchange: Exchange,
  keyspace: string,
  id: string | undefined,
  op: Writes["then"][number],
): { readonly id: string; readonly owner: KeyOwner } | undefined {
  const attempt = readSecondKey(exchange, "Kvorum-Attempt", id);
  if (id === undefined || attempt === undefined) return undefined;
  const owner = ownerOf(exchange, keyspace, id, { then: [op], else: [] });
  return { id: attempt, owner: { ...owner, isAttempt: true, isKeyRoute: true } };
}

/** @throws Problem bad_parameter */
function readSecondKey({ headers }: Exchange, name: string, id: string | undefined): string | undefined {
  const key = headers[name.toLowerCase()]?.toString();
  const scope = headers["kvorum-idempotency-scope"];
  if (id === undefined && (key ?? scope) !== undefined)
    throw new Problem("bad_parameter", `${name} and Kvorum-Idempotency-Scope need an Idempotency-Key`);
  if (scope === "") throw new Problem("bad_parameter", "header Kvorum-Idempotency-Scope: must not be empty");
  if (key === undefined || (isIdempotencyKey(key) && unquoted(key) !== "")) return key;
  throw new Problem("bad_parameter", `header ${name}: must be 1 to 128 visible ASCII characters`);
}

/**
 * A tenant has two names: the grants that allow the request's writes, and all grants with which its token
 * may write. The first outlasts a change of other grants, and the second a change of the data keys. One
 * tenant's idempotency key thus neither shows nor blocks another's. Records are stored under these names, so
 * they never change (R70).
 */
function ownerOf(
  { headers, permissions }: Exchange,
  own: string,
  key: string,
  writes: Writes,
  formerKey = key,
): Omit<KeyOwner, "isAttempt" | "isKeyRoute"> {
  const scope = headers["kvorum-idempotency-scope"]?.toString() ?? "";
  const view = decodeBytes(scope) ?? Buffer.from(scope, "latin1");
  const grants = writeGrantsOf(permissions);
  const used = [...writes.then, ...writes.else]
    .filter(({ kind }) => kind !== "get")
    .flatMap(({ keyspace = own, key }) => grants.find((grant) => covers(grant, keyspace, key)) ?? []);
  const names = [grants, used].map((some) => tenantOf(some, own, view));
  const tenants = [...new Set(names.map((name) => JSON.stringify(name)))];
  const formerName = JSON.stringify([tenantOf(grants, own, noBytes), scope, formerKey]);
  return { key: unquoted(key), view, tenants, formerKey, formerName };
}

/** The narrowest come first. */
function writeGrantsOf({ scopes }: Permissions): readonly Scope[] {
  const grants = scopes.filter(({ level }) => level === "write" || level === "admin");
  return grants.sort((a, b) => (b.prefix?.length ?? 0) - (a.prefix?.length ?? 0));
}

/** All tokens that may write the whole view are one tenant, with the empty name. */
function tenantOf(grants: readonly Scope[], own: string, view: Uint8Array): readonly string[] {
  if (grants.some((grant) => covers(grant, own, view))) return [];
  const names = grants.map(({ keyspace = own, prefix }) => `${keyspace}/${prefix?.toString("hex") ?? ""}`);
  return [...new Set(names)].sort();
}

function covers({ keyspace, prefix }: Scope, name: string, key: Uint8Array): boolean {
  return (keyspace ?? name) === name && (prefix?.equals(key.subarray(0, prefix.length)) ?? true);
}
