/**
 * What a backup or an archive records of its cluster, apart from the keys (R95).
 * @module
 */
import { type ApiType, isName, type KeyspaceTier, keyspaceTiers } from "#proto";
import { asDocument } from "#proto/responses";
import { plural } from "#runtime";

/** The options of a keyspace that can be changed, with the fields of the API. 0 means none. */
export interface KeyspaceOptions {
  readonly name: string;
  readonly tier: KeyspaceTier;
  readonly history_ms: number;
  readonly max_bytes: number;
}

export interface Configuration {
  readonly keyspaces: readonly KeyspaceOptions[];
  /** The only keyspace of a partial source, which has neither settings nor tokens. */
  readonly only?: string;
  readonly settings?: Readonly<Record<string, unknown>>;
  /** The hashes of the stored tokens, if the writer could read them. The importing cluster validates them. */
  readonly tokens?: readonly ApiType<"TokenHash">[];
}

/**
 * Limits a configuration to one keyspace. A copy of that keyspace may be given to its owner, who must not
 * learn the other tenants' tokens.
 */
export function limitedTo(only: string | undefined, configuration: Configuration): Configuration {
  if (only === undefined) return configuration;
  return { keyspaces: configuration.keyspaces.filter(({ name }) => name === only), only };
}

/** Whether a copy of a whole cluster has its settings, but not its stored tokens (R95). */
export function lacksTokens(configuration: Configuration | undefined): boolean {
  return configuration?.settings !== undefined && configuration.tokens === undefined;
}

export const lackingTokensText =
  "the stored tokens cannot be saved, so a rebuilt cluster would reject them: use a token with the role backup or admin, or pass --without-tokens";

/** What a rebuild would restore apart from the keys, as a line. Empty for a source of an earlier release. */
export function configurationLine(configuration: Configuration | undefined): string {
  if (configuration?.settings === undefined) return "";
  const { tokens } = configuration;
  return tokens === undefined
    ? "has the settings, but not the stored tokens, which need the role backup or admin\n"
    : `has the settings, and ${plural(tokens.length, "stored token")}\n`;
}

export function isConfiguration(value: unknown): value is Configuration {
  const { keyspaces, only, settings, tokens } = asDocument(value);
  return (
    Array.isArray(keyspaces) &&
    keyspaces.every(isKeyspaceOptions) &&
    (only === undefined || typeof only === "string") &&
    (settings === undefined || (typeof settings === "object" && settings !== null)) &&
    (tokens === undefined || Array.isArray(tokens))
  );
}

function isKeyspaceOptions(value: unknown): boolean {
  const { name, tier, history_ms: historyMs, max_bytes: maxBytes } = asDocument(value);
  return (
    typeof name === "string" &&
    isName(name) &&
    keyspaceTiers.some((one) => one === tier) &&
    [historyMs, maxBytes].every(Number.isSafeInteger)
  );
}
