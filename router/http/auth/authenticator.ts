import { timingSafeEqual } from "node:crypto";
import { closedText, hasSecretForm, type StoredToken } from "#proto";
import type { RouteCache, TokenTable } from "#router/routing";
import type { Cancel } from "#runtime";
import { Problem, type ProblemMore } from "../api/problem.ts";
import {
  digestOf,
  fullPermissions,
  includesScopes,
  type Permissions,
  staleTokensProblem,
  type TokenRule,
} from "./access.ts";

export interface TokenSources {
  /** The file tokens. If absent, requests need no token. */
  readonly tokens?: readonly TokenRule[] | undefined;
  /** If absent, the server knows no stored token. */
  readonly storedTokens?:
    | Pick<TokenTable, "version" | "epoch" | "find" | "recordUse" | "onChange" | "mayBeStale" | "wasRevoked">
    | undefined;
  /** If absent, the cluster counts as open. */
  readonly cache?: Pick<RouteCache, "loaded" | "isClusterClosed">;
}

const notLoadedText =
  "this server has not received the stored tokens yet, which needs a quorum of placement; file tokens work meanwhile";

/** Finds the permissions of a token, for every protocol. File tokens go before stored ones. */
export class Authenticator {
  #rules: readonly TokenRule[] | undefined;
  readonly #stored: TokenSources["storedTokens"];
  readonly #routes: TokenSources["cache"];
  /** Each table has new objects, so an entry is never out of date. */
  readonly #permissions = new WeakMap<StoredToken, Permissions>();
  #reloads = 0;

  constructor({ tokens, storedTokens, cache }: TokenSources) {
    this.#routes = cache;
    this.#rules = tokens;
    this.#stored = storedTokens;
  }

  /** False if the server has no token file. */
  get requiresToken(): boolean {
    return this.#rules !== undefined;
  }

  /** Permissions may be cached until this changes. `refresh` then gives the new ones. */
  get epoch(): number {
    return this.#reloads + (this.#stored?.epoch ?? 0);
  }

  hasFileToken(name: string): boolean {
    return this.#rules?.some(({ principal }) => principal.name === name) === true;
  }

  replaceFileTokens(rules: readonly TokenRule[]): void {
    this.#rules = rules;
    this.#reloads += 1;
  }

  /** Calls `listener` after the stored tokens have changed, or one has expired. */
  onChange(listener: () => void): Cancel {
    return this.#stored?.onChange(listener) ?? (() => {});
  }

  /**
   * Without a token file, any token but a stored token's secret gets `fullPermissions`.
   * @throws Problem unauthenticated; unavailable for a stored token before the first table has arrived (R83),
   *   for one that a rebuild may still restore (R95), and for one that a stale table rejects (R100)
   */
  authenticate(token: string | undefined): Permissions {
    const isStored = token !== undefined && hasSecretForm(token);
    if (this.#rules === undefined && !isStored) return fullPermissions;
    if (token === undefined) throw unauthenticated("send Authorization: Bearer TOKEN");
    const digest = digestOf(token);
    const rule = this.#ruleOf(digest);
    if (rule !== undefined) return rule;
    const stored = isStored ? this.#stored : undefined;
    if (stored !== undefined && stored.version === undefined) throw unavailable(notLoadedText);
    const found = stored?.find(digest);
    if (found === undefined && stored !== undefined) this.#checkOpen();
    if (typeof found !== "object" && stored?.mayBeStale === true && !stored.wasRevoked(digest))
      throw staleTokensProblem();
    if (found === undefined)
      throw unauthenticated("unknown token: it was revoked, or is not one of this cluster");
    if (found === "expired") throw unauthenticated("the token has expired, or was replaced by a rotation");
    stored?.recordUse(found);
    return this.#permissionsOf(found, digest);
  }

  /**
   * Returns the present permissions of the token that had `permissions`, with its present rates.
   * @param isUse - the token is being used, and not only checked
   * @returns undefined if the token is no longer valid, or has lost a permission
   */
  refresh(permissions: Permissions, isUse = false): Permissions | undefined {
    const { digest } = permissions;
    if (digest === undefined) return permissions;
    const now =
      permissions.isStored === true ? this.#storedPermissionsOf(digest, isUse) : this.#ruleOf(digest);
    return now !== undefined && includesScopes(now, permissions) ? now : undefined;
  }

  /** Whether the token that had `permissions` is still valid, whatever it allows now. */
  isValid({ digest, isStored }: Permissions): boolean {
    if (digest === undefined) return true;
    return (
      (isStored === true ? this.#storedPermissionsOf(digest, false) : this.#ruleOf(digest)) !== undefined
    );
  }

  /** A client gives up at a 401, so it gets none while its token may be in the source of a rebuild. */
  #checkOpen(): void {
    if (this.#routes?.loaded === false) throw unavailable("this node has not loaded the route table yet");
    if (this.#routes?.isClusterClosed !== true) return;
    const detail = `${closedText}, and does not know this stored token yet; file tokens work meanwhile`;
    throw unavailable(detail, { token_awaits_rebuild: true });
  }

  /** Takes constant time, so that timing does not reveal which rule matched. */
  #ruleOf(digest: Buffer): TokenRule | undefined {
    let found: TokenRule | undefined;
    for (const rule of this.#rules ?? []) if (timingSafeEqual(rule.digest, digest)) found = rule;
    return found;
  }

  #storedPermissionsOf(digest: Buffer, isUse: boolean): Permissions | undefined {
    const found = this.#stored?.find(digest);
    if (typeof found !== "object") return undefined;
    if (isUse) this.#stored?.recordUse(found);
    return this.#permissionsOf(found, digest);
  }

  #permissionsOf(token: StoredToken, digest: Buffer): Permissions {
    const known = this.#permissions.get(token);
    // During an overlap, a token has several secrets.
    if (known !== undefined) return known.digest?.equals(digest) === true ? known : { ...known, digest };
    const { name, grants, requestsPerS, bytesPerS } = token;
    const permissions: Permissions = {
      scopes: grants.map(({ role: level, prefix, ...keyspace }) =>
        prefix === undefined ? { level, ...keyspace } : { level, ...keyspace, prefix: Buffer.from(prefix) },
      ),
      principal: {
        name,
        ...(requestsPerS === undefined ? {} : { requestsPerS }),
        ...(bytesPerS === undefined ? {} : { bytesPerS }),
      },
      attribution: { by: name, action: "" },
      digest,
      isStored: true,
      table: this.#stored,
    };
    this.#permissions.set(token, permissions);
    return permissions;
  }
}

/** The token of an `Authorization` header. */
export function tokenIn(authorization = ""): string | undefined {
  return /^bearer +(\S+) *$/i.exec(authorization)?.[1];
}

function unauthenticated(detail: string): Problem {
  return new Problem("unauthenticated", detail, { head: "WWW-Authenticate: Bearer\r\n" });
}

function unavailable(detail: string, fields: ProblemMore["fields"] = {}): Problem {
  return new Problem("unavailable", detail, { retryAfterMs: 1_000, outcome: "not_applied", fields });
}
