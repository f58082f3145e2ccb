/**
 * The admin operations on stored tokens. The router that receives a creation or a rotation generates the
 * secret, and sends only its SHA-256 as `digest`. Only an export has digests; no event or idempotency
 * record does.
 * @module
 */
import {
  type ApiType,
  equalBytes,
  formatTimeToMs,
  isTokenName,
  parseDurationMs,
  type StoredToken,
  tokenLimits,
  tokenNameRule,
} from "#proto";
import { isExpired } from "../../state/apply/tokens.ts";
import type { CommandOf } from "../../state/commands.ts";
import type { TokenRow } from "../../state/records.ts";
import { findKeyspace } from "../../state/state.ts";
import {
  type AdminContext,
  type Handler,
  list,
  type PendingCheck,
  type RawParameters,
  type Respond,
  readOnly,
  submit,
} from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { exportTokens, importTokens } from "./token-hashes.ts";
import { takeDigest, takeGrants, withLimits } from "./token-parameters.ts";

export const tokenHandlers: Readonly<Record<string, Handler>> = {
  "tokens.list": readOnly((context, parameters) => {
    parameters.end();
    const rows = [...context.model.state.tokens.values()];
    rows.sort((a, b) => (a.token.name < b.token.name ? -1 : 1));
    return list(rows.map((row) => tokenView(context, row)));
  }),
  "tokens.get": readOnly((context, parameters) => {
    const row = takeToken(context, parameters);
    parameters.end();
    return tokenView(context, row);
  }),
  "tokens.create": create,
  "tokens.patch": patch,
  "tokens.rotate": rotate,
  "tokens.export": readOnly(exportTokens),
  "tokens.import": importTokens,
  "tokens.revoke": (context, parameters, respond) => {
    const { name } = takeToken(context, parameters).token;
    parameters.end();
    const command = { name: "token.revoke", token: name } as const;
    submit(context, { command, status: 200, body: { name }, isOperation: false }, respond);
  },
};

function create(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { state, wallMicros } = context.model;
  const name = takeName(parameters);
  const identity = { id: state.tokensVersion + 1, name, digest: takeDigest(parameters), replaced: [] };
  const token = { ...identity, grants: takeGrants(parameters), createdMicros: wallMicros };
  const limited = withLimits(token, parameters, wallMicros);
  parameters.end();
  if (state.tokens.has(name))
    throw new AdminError(
      "conflict",
      `token ${name} already exists: rotate it for a new secret, or revoke it`,
    );
  put(context, { token: limited }, "created", respond);
}

function patch(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const row = takeToken(context, parameters);
  const grants = parameters.has("grants") ? takeGrants(parameters) : row.token.grants;
  const token = withLimits({ ...row.token, grants }, parameters, context.model.wallMicros);
  parameters.end();
  put(context, { ...row, token }, "changed", respond);
}

/**
 * Secrets that were replaced earlier stay valid until the end of their overlap or of this one. A rotation
 * whose response was lost can thus be repeated without ending the secret that is in use.
 */
function rotate(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { wallMicros } = context.model;
  const row = takeToken(context, parameters);
  const { name, digest, replaced: earlier, expiresMicros = Number.POSITIVE_INFINITY } = row.token;
  const overlapMs = parseDurationMs(parameters.requiredText("overlap"));
  if (overlapMs === undefined || overlapMs > tokenLimits.overlapMsMax)
    throw new AdminError("bad_parameter", "overlap: must be a duration from 0s to 30d, such as 1h");
  // A new TTL must not extend the life of the replaced secrets.
  const endMicros = Math.min(wallMicros + overlapMs * 1000, expiresMicros);
  const replaced = [...earlier, { digest, untilMicros: endMicros }]
    .map((secret) => ({ ...secret, untilMicros: Math.min(secret.untilMicros, endMicros) }))
    .filter(({ untilMicros }) => untilMicros > wallMicros);
  const rotated = { ...row.token, digest: takeDigest(parameters), replaced, rotatedMicros: wallMicros };
  const token = withLimits(rotated, parameters, wallMicros);
  parameters.end();
  if (isExpired(token, wallMicros))
    throw new AdminError("conflict", `token ${name} has expired: rotate it with a new ttl`);
  if (replaced.length > tokenLimits.replacedMax) {
    const detail = `token ${name} has ${tokenLimits.replacedMax} replaced secrets that are still valid, the limit: wait until an overlap ends, or end them all with the overlap 0s`;
    throw new AdminError("conflict", detail);
  }
  put(context, { ...row, token }, "rotated", respond);
}

function put(
  context: AdminContext,
  row: TokenRow,
  change: CommandOf<"token.put">["change"],
  respond: Respond,
): void {
  const { state } = context.model;
  const { token } = row;
  const warnings = [...new Set(token.grants.flatMap(({ keyspace }) => keyspace ?? []))]
    .filter((keyspace) => findKeyspace(state, keyspace) === undefined)
    .map((keyspace) => `the keyspace ${keyspace} does not exist; the grant applies once it is created`);
  const command = { name: "token.put", version: state.tokensVersion + 1, change, token } as const;
  const body = { ...tokenView(context, row), warnings };
  submit(context, { command, status: change === "created" ? 201 : 200, body, isOperation: false }, respond);
}

/**
 * Delays the response to a change until all live nodes and routers have confirmed it, and adds those that
 * have not (R83). By then, none of those trusts its table (R100). `has_digest` tells the router whether its
 * secret is the token's: after a replay under the client's idempotency key, the token has the secret of the
 * first request.
 */
export function awaitTokensConfirmed(
  context: AdminContext,
  requested: RawParameters,
  respond: Respond,
): Respond {
  return (response) => {
    if (response.kind !== "ok") return respond(response);
    const { tokens, tokensVersion } = context.model.state;
    const { name, digest } = requested;
    const stored = tokens.get(String(name))?.token.digest;
    const secret = digest instanceof Uint8Array && {
      has_digest: stored !== undefined && equalBytes(stored, digest),
    };
    let unconfirmed: readonly string[] = [];
    const isOldTableTrusted = (): boolean => context.tokens.mayBeTrustedBefore(tokensVersion);
    const missing: PendingCheck = (model) => {
      const behind = context.tokens.unconfirmed(model, tokensVersion);
      unconfirmed = behind.map((one) => one.name).sort();
      const isAwaited = behind.some(({ isLive }) => isLive) || isOldTableTrusted();
      return isAwaited ? "the change is not confirmed" : undefined;
    };
    context.waitFor(missing, () => {
      if (isOldTableTrusted()) respond({ kind: "pending", detail: "the change is not confirmed yet" });
      else respond({ ...response, body: { ...(response.body as object), unconfirmed, ...secret } });
    });
  };
}

function takeName(parameters: Parameters): string {
  const name = parameters.requiredText("name");
  if (!isTokenName(name)) throw new AdminError("bad_parameter", tokenNameRule);
  return name;
}

function takeToken({ model }: AdminContext, parameters: Parameters): TokenRow {
  const name = takeName(parameters);
  const row = model.state.tokens.get(name);
  if (row !== undefined) return row;
  throw new AdminError(
    "not_found",
    `no stored token is named ${name}; file tokens change only in their file`,
  );
}

function tokenView({ model: { wallMicros }, tokens }: AdminContext, row: TokenRow): ApiType<"Token"> {
  const { token } = row;
  const usedMicros = tokens.lastUseMicros(row);
  const overlapMicros = overlapEndOf(token);
  return {
    name: token.name,
    grants: token.grants,
    created: formatTimeToMs(token.createdMicros),
    expires: token.expiresMicros === undefined ? null : formatTimeToMs(token.expiresMicros),
    expired: isExpired(token, wallMicros),
    last_used: usedMicros === undefined ? null : formatTimeToMs(usedMicros),
    ...(token.requestsPerS === undefined ? {} : { requests_per_s: token.requestsPerS }),
    ...(token.bytesPerS === undefined ? {} : { bytes_per_s: token.bytesPerS }),
    ...(token.rotatedMicros === undefined ? {} : { rotated: formatTimeToMs(token.rotatedMicros) }),
    ...(overlapMicros > wallMicros ? { overlap_until: formatTimeToMs(overlapMicros) } : {}),
  };
}

function overlapEndOf({ replaced, expiresMicros = Number.POSITIVE_INFINITY }: StoredToken): number {
  return Math.min(Math.max(0, ...replaced.map(({ untilMicros }) => untilMicros)), expiresMicros);
}
