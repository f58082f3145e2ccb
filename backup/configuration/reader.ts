import type { ApiType } from "#proto";
import { type Cluster, fetchOne } from "../base/cluster.ts";
import { hasCode } from "../base/errors.ts";
import type { Configuration, KeyspaceOptions } from "../format/configuration.ts";

export const hashesPath = "/v1/admin/hashes";

/** Empty for a backup of one keyspace, which has no settings and no tokens. */
type Status = Partial<Pick<ApiType<"Cluster">, "cluster_id" | "tokens_version" | "config">>;

export function optionsOf(keyspace: ApiType<"Keyspace">): KeyspaceOptions {
  const { name, tier = "warm", history_ms = 0, max_bytes = 0 } = keyspace;
  return { name, tier, history_ms, max_bytes };
}

/** Reads a cluster's configuration. It fetches the stored tokens again only after they have changed. */
export class ConfigurationReader {
  readonly #cluster: Cluster;
  readonly #omitsTokens: boolean;
  #known: { readonly version: string; readonly tokens: Configuration["tokens"] | "forbidden" } | undefined;

  constructor(cluster: Cluster, omitsTokens: boolean) {
    this.#cluster = cluster;
    this.#omitsTokens = omitsTokens;
  }

  /**
   * The result has no tokens if the caller may not read them; see `lacksTokens`.
   * @throws BackupError
   */
  async read(status: Status, listed: readonly ApiType<"Keyspace">[]): Promise<Configuration> {
    const version = `${status.cluster_id} ${status.tokens_version}`;
    if (this.#known?.version !== version || (this.#known.tokens === "forbidden" && (await this.#hasRole())))
      this.#known = { version, tokens: await this.#tokens(status) };
    const { tokens } = this.#known;
    return {
      keyspaces: listed.map(optionsOf),
      ...(status.config === undefined ? {} : { settings: status.config }),
      ...(tokens === undefined || tokens === "forbidden" ? {} : { tokens }),
    };
  }

  async #tokens({ tokens_version = 0 }: Status): Promise<Configuration["tokens"] | "forbidden"> {
    if (tokens_version === 0) return [];
    if (this.#omitsTokens) return undefined;
    try {
      return (await fetchOne<"TokenHashes">(this.#cluster, hashesPath)).tokens as Configuration["tokens"];
    } catch (error) {
      if (!hasCode(error, "forbidden")) throw error;
      return "forbidden";
    }
  }

  /** A token file can give the role at any time. Unlike a rejected request, this leaves no audit record. */
  async #hasRole(): Promise<boolean> {
    const { grants = [] } = await fetchOne<"Access">(this.#cluster, "/v1/access");
    return grants.some(
      ({ role, keyspace }) => (role === "backup" || role === "admin") && keyspace === undefined,
    );
  }
}
