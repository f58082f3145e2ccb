import { isIdempotencyKey, kindOfId } from "#proto";
import type { KeyOwner } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Permissions } from "../auth/access.ts";
import type { Exchange } from "../server/exchange.ts";

/**
 * Names a transaction's idempotency key together with its owner: the keys that the token may write, and the
 * header `Kvorum-Idempotency-Scope`. One tenant's idempotency key thus neither shows nor blocks another's.
 * Records are stored under the name, so it never changes (R70).
 * @returns undefined without a key, and for one that a client has generated for the retries of one request
 * @throws Problem bad_parameter
 */
export function readKeyOwner(
  exchange: Exchange,
  keyspace: string,
  id: string | undefined,
): KeyOwner | undefined {
  const { headers, permissions } = exchange;
  const commitOf = headers["kvorum-commit-of"]?.toString();
  const scope = headers["kvorum-idempotency-scope"];
  if (id === undefined) {
    if (commitOf === undefined && scope === undefined) return undefined;
    throw new Problem(
      "bad_parameter",
      "Kvorum-Commit-Of and Kvorum-Idempotency-Scope need an Idempotency-Key",
    );
  }
  if (scope === "") throw new Problem("bad_parameter", "header Kvorum-Idempotency-Scope: must not be empty");
  if (commitOf !== undefined && !isIdempotencyKey(commitOf))
    throw new Problem("bad_parameter", "header Kvorum-Commit-Of: must be 1 to 128 visible ASCII characters");
  if (commitOf === undefined && kindOfId(Buffer.from(id)) === "generated") return undefined;
  return { name: JSON.stringify([tenantOf(permissions, keyspace), scope ?? "", commitOf ?? id]), commitOf };
}

/** Equal for tokens that may write the same keys, so a replaced token finds its predecessor's records. */
function tenantOf({ scopes }: Permissions, own: string): readonly string[] {
  const writable = scopes.filter(({ level }) => level === "write" || level === "admin");
  if (writable.some(({ keyspace = own, prefix }) => keyspace === own && prefix === undefined)) return [];
  const names = writable.map(({ keyspace = own, prefix }) => `${keyspace}/${prefix?.toString("hex") ?? ""}`);
  return [...new Set(names)].sort();
}
