/**
 * The export and import of stored tokens with the hashes of their secrets, for backups (R95).
 * @module
 */
import { type ApiType, hexOf, isTokenName, type StoredToken, tokenLimits, tokenNameRule } from "#proto";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, Parameters } from "../request/parameters.ts";
import { takeGrants } from "./token-parameters.ts";

type TokenHash = ApiType<"TokenHash">;

/** Omits the last use, so that the result changes only with the table's version. */
export function exportTokens({ model }: AdminContext, parameters: Parameters): ApiType<"TokenHashes"> {
  parameters.end();
  const tokens = [...model.state.tokens.values()].map(({ token }) => token);
  return { tokens: tokens.sort((a, b) => (a.name < b.name ? -1 : 1)).map(hashOf) };
}

/**
 * `{tokens}`: makes them the cluster's imported tokens. A token that was created in this cluster is never
 * replaced or removed, because the caller may be using it.
 */
export function importTokens(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { tokens: rows, tokensVersion } = context.model.state;
  const given = readTokens(parameters.take("tokens"));
  parameters.end();
  const own = [...rows.values()].filter(({ isImported }) => isImported !== true).map(({ token }) => token);
  const taken = new Set(own.flatMap(identitiesOf));
  const tokens: StoredToken[] = [];
  const skipped: string[] = [];
  let lastId = tokensVersion;
  for (const token of given) {
    const known = rows.get(token.name)?.token;
    if (identitiesOf(token).some((identity) => taken.has(identity))) skipped.push(token.name);
    else tokens.push({ ...token, id: known?.createdMicros === token.createdMicros ? known.id : ++lastId });
  }
  const command = { name: "tokens.import", version: tokensVersion + 1, tokens } as const;
  const body = { imported: tokens.length, skipped };
  submit(context, { command, status: 200, body, isOperation: false }, respond);
}

/** What no two tokens may share. */
function identitiesOf({ name, digest, replaced }: Omit<StoredToken, "id">): readonly string[] {
  return [`name ${name}`, hexOf(digest), ...replaced.map((secret) => hexOf(secret.digest))];
}

function hashOf(token: StoredToken): TokenHash {
  const { rotatedMicros, expiresMicros, requestsPerS, bytesPerS } = token;
  const replaced = token.replaced.map(({ digest, untilMicros }) => ({
    sha256: hexOf(digest),
    until: untilMicros,
  }));
  return {
    name: token.name,
    sha256: hexOf(token.digest),
    grants: token.grants,
    created: token.createdMicros,
    ...(rotatedMicros === undefined ? {} : { rotated: rotatedMicros }),
    ...(expiresMicros === undefined ? {} : { expires: expiresMicros }),
    ...(requestsPerS === undefined ? {} : { requests_per_s: requestsPerS }),
    ...(bytesPerS === undefined ? {} : { bytes_per_s: bytesPerS }),
    ...(replaced.length === 0 ? {} : { replaced }),
  };
}

/** @throws AdminError */
function readTokens(given: unknown): readonly Omit<StoredToken, "id">[] {
  const tokens = listOf(given, "tokens", tokenLimits.tokensMax).map(readToken);
  const identities = tokens.flatMap(identitiesOf);
  if (new Set(identities).size === identities.length) return tokens;
  throw new AdminError("bad_parameter", "tokens: two have the same name or secret");
}

function readToken(fields: Parameters): Omit<StoredToken, "id"> {
  const name = fields.requiredText("name");
  if (!isTokenName(name)) throw new AdminError("bad_parameter", tokenNameRule);
  const rotatedMicros = fields.integer("rotated", 0);
  const expiresMicros = fields.integer("expires", 0);
  const requestsPerS = fields.integer("requests_per_s", 1);
  const bytesPerS = fields.integer("bytes_per_s", 1);
  const replaced = listOf(fields.take("replaced") ?? [], "replaced", tokenLimits.replacedMax);
  return {
    name,
    digest: takeHash(fields),
    replaced: replaced.map((one) => ({ digest: takeHash(one), untilMicros: one.integer("until", 0) ?? 0 })),
    grants: takeGrants(fields),
    createdMicros: fields.integer("created", 0) ?? 0,
    ...(rotatedMicros === undefined ? {} : { rotatedMicros }),
    ...(expiresMicros === undefined ? {} : { expiresMicros }),
    ...(requestsPerS === undefined ? {} : { requestsPerS }),
    ...(bytesPerS === undefined ? {} : { bytesPerS }),
  };
}

function listOf(given: unknown, name: string, max: number): readonly Parameters[] {
  if (Array.isArray(given) && given.length <= max) return given.map((item) => new Parameters({ ...item }));
  throw new AdminError("bad_parameter", `${name}: must be a list of at most ${max} items`);
}

function takeHash(fields: Parameters): Uint8Array {
  const hex = fields.requiredText("sha256");
  if (/^[0-9a-f]{64}$/.test(hex)) return Uint8Array.from(Buffer.from(hex, "hex"));
  throw new AdminError("bad_parameter", "sha256: must be a SHA-256 in lower-case hex");
}
