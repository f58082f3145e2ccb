/**
 * The syntax of a token file.
 * @module
 */
import { isName } from "./ids.ts";
import { attributionBytesMax } from "./log/provenance.ts";

/**
 * `metrics` allows only `/metrics`. `backup` is `read`, and also reads the hashes of the stored tokens. Each
 * level includes the ones before it, except that `write` does not include `backup`.
 */
export const accessLevels = ["metrics", "read", "backup", "write", "admin"] as const;
export type AccessLevel = (typeof accessLevels)[number];

/** @returns why a grant of this level cannot be restricted to keys; undefined if it can */
export function whyNotRestrictable(level: AccessLevel): string | undefined {
  return level === "metrics" || level === "backup" ? `${level} takes no keyspace and no prefix` : undefined;
}

/** Matches where a comment may start in a line. */
export const tokenComment: RegExp = /(?:^|[ \t])#/;

export const tokenNameRule: string = `a name has 1 to ${attributionBytesMax} ASCII letters, digits and . _ @ + -, and starts with a letter or digit`;

export function isTokenName(name: string): boolean {
  return /^[a-z\d][\w.@+-]*$/i.test(name) && name.length <= attributionBytesMax;
}

export interface TokenLine {
  readonly token: string;
  /** The author of the token's writes. It is no secret, and several tokens may share it. */
  readonly name?: string;
  readonly level: AccessLevel;
  /** Absent: all keyspaces, and the resources that are not keys. */
  readonly keyspace?: string;
  readonly prefix?: string;
}

/**
 * Parses lines of `TOKEN [NAME:]LEVEL[@KEYSPACE] [PREFIX] [# comment]`. A prefix without a keyspace belongs
 * to the keyspace `default`.
 * @returns the tokens, or a message that names the bad line and never the token
 */
export function parseTokenLines(text: string): TokenLine[] | string {
  const tokens = new Map<string, TokenLine>();
  for (const [i, untrimmed] of text.split(/\r?\n/).entries()) {
    const line = untrimmed.trim();
    if (line === "" || line.startsWith("#")) continue;
    const parsed = parseLine(line);
    if (typeof parsed === "string") return `line ${i + 1}: ${parsed}`;
    if (tokens.has(parsed.token)) return `line ${i + 1}: the token is listed twice`;
    tokens.set(parsed.token, parsed);
  }
  return tokens.size === 0 ? "the file contains no tokens" : [...tokens.values()];
}

function parseLine(line: string): TokenLine | string {
  const [token = "", access = "", ...words] = line.split(/[ \t]+/);
  if (/[\p{Cc}\p{Cf}\s]/u.test(token + access))
    return "an invisible character or a no-break space is in the token or the level: type the line again";
  const colon = access.indexOf(":");
  const name = colon < 0 ? undefined : access.slice(0, colon);
  const [levelText, named, ...more] = access.slice(colon + 1).split("@");
  const level = accessLevels.find((candidate) => candidate === levelText);
  if (level === undefined)
    return "the second word must be read, write or admin, or metrics or backup, or NAME:LEVEL with no space";
  if (name !== undefined && !isTokenName(name)) return tokenNameRule;
  if (name === token) return "the name must not be the token, because every reader of the history sees it";
  if (more.length > 0 || (named !== undefined && !isName(named)))
    return "the name of a keyspace must follow the @";
  const [word, next] = words[0] === "#" && words.length > 1 ? [] : words;
  // Earlier releases read "#ci" as a prefix. Taken as a comment, it would open all keys to the token.
  if (word?.startsWith("#"))
    return 'the third word could be a comment or a key prefix: write "# text" for a comment, or "\\#text" for a prefix';
  if (next !== undefined && !next.startsWith("#"))
    return 'unexpected text after TOKEN, level and PREFIX: start a comment with "# "';
  if (/[\p{Cc}\u00a0\u200b\ufeff]/u.test(word ?? ""))
    return "an invisible character or a no-break space is in the prefix: type the line again";
  const prefix = word?.replace(/^\\#/, "#");
  const keyspace = named ?? (prefix === undefined ? undefined : "default");
  const problem = keyspace === undefined ? undefined : whyNotRestrictable(level);
  if (problem !== undefined) return problem;
  return {
    token,
    ...(name === undefined ? {} : { name }),
    level,
    ...(keyspace === undefined ? {} : { keyspace }),
    ...(prefix === undefined ? {} : { prefix }),
  };
}
