/**
 * Changes of the stored tokens. Each raises the table's version, except a record of use (R83).
 * @module
 */
import { type StoredToken, tokenLimits } from "#proto";
import type { CommandOf } from "../commands.ts";
import type { TokenRow } from "../records.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

const changedText = "another request has changed the tokens: try again";

export function isExpired({ expiresMicros }: StoredToken, nowMicros: number): boolean {
  return expiresMicros !== undefined && expiresMicros <= nowMicros;
}

export function putToken(tables: Tables, command: CommandOf<"token.put">, atMicros: number): Applied {
  const { token, change, version } = command;
  const { tokens, tokensVersion } = tables.state;
  // The row was computed from the table at the previous version, so it cannot undo a revocation.
  if (version !== tokensVersion + 1) return rejected(changedText);
  const before = tokens.get(token.name);
  if (before === undefined && tokens.size >= tokenLimits.tokensMax) {
    const oldest = longestExpired([...tokens.values()], atMicros);
    if (oldest === undefined)
      return rejected(`${tokens.size} tokens are stored, the limit: revoke one that is not needed`);
    tables.deleteToken(oldest);
  }
  tables.putToken({ ...before, token });
  tables.putTokensVersion(version);
  return done(version, { atMicros, kind: `token_${change}`, reason: `token ${token.name} was ${change}` });
}

/** A cluster that serves writes accepts no import, which could reverse a revocation (R95). */
export function importTokens(tables: Tables, command: CommandOf<"tokens.import">, atMicros: number): Applied {
  const { tokens, tokensVersion, standby } = tables.state;
  if (!standby.on && standby.isClosed !== true)
    return rejected("only a closed cluster or a standby imports tokens");
  if (command.version !== tokensVersion + 1) return rejected(changedText);
  const before = [...tokens.values()].filter(({ isImported }) => isImported === true);
  const count = tokens.size - before.length + command.tokens.length;
  if (count > tokenLimits.tokensMax)
    return rejected(`${count} tokens would be stored, above the limit of ${tokenLimits.tokensMax}`);
  const byId = new Map(before.map((row) => [row.token.id, row]));
  for (const row of before) tables.deleteToken(row);
  for (const token of command.tokens) tables.putToken({ ...byId.get(token.id), token, isImported: true });
  // A later token takes the next version as its id.
  const version = Math.max(command.version, ...command.tokens.map(({ id }) => id));
  tables.putTokensVersion(version);
  const reason = `the imported tokens were replaced by ${command.tokens.length}`;
  return done(version, { atMicros, kind: "tokens_imported", reason });
}

/** The id breaks ties, because the order of the map differs between replicas. */
function longestExpired(rows: readonly TokenRow[], atMicros: number): TokenRow | undefined {
  return rows
    .filter(({ token }) => isExpired(token, atMicros))
    .sort(({ token: a }, { token: b }) => (a.expiresMicros ?? 0) - (b.expiresMicros ?? 0) || a.id - b.id)[0];
}

export function revokeToken(tables: Tables, { token }: CommandOf<"token.revoke">, atMicros: number): Applied {
  const row = tables.state.tokens.get(token);
  if (row === undefined) return rejected(`token ${token} not found`);
  const version = tables.state.tokensVersion + 1;
  tables.deleteToken(row);
  tables.putTokensVersion(version);
  return done(version, { atMicros, kind: "token_revoked", reason: `token ${token} was revoked` });
}

export function recordUses(tables: Tables, { uses }: CommandOf<"tokens.used">): Applied {
  const times = new Map(uses.map(({ id, atMicros }) => [id, atMicros]));
  for (const row of [...tables.state.tokens.values()]) {
    const usedMicros = times.get(row.token.id) ?? 0;
    if (usedMicros > (row.usedMicros ?? 0)) tables.putToken({ ...row, usedMicros });
  }
  return done();
}
