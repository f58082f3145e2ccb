import { hasFeature } from "#proto";
import type { Received } from "#proto/responses";
import { type Cluster, fetchOne } from "../base/cluster.ts";
import { hasCode } from "../base/errors.ts";
import type { Configuration, KeyspaceOptions } from "../format/configuration.ts";

export const hashesPath = "/v1/admin/hashes";

export function optionsOf(keyspace: Received<"Keyspace">): KeyspaceOptions {
  const { name = "", tier = "warm", history_ms = 0, max_bytes = 0 } = keyspace;
  return { name, tier, history_ms, max_bytes };
}

/** Reads a cluster's configuration. It fetches the stored tokens again only after they have changed. */
export class ConfigurationReader {
  readonly #cluster: Cluster;
  readonly #log: (text: string) => void;
  #known: { readonly version: string; readonly tokens: Configuration["tokens"] } | undefined;

  constructor(cluster: Cluster, log: (text: string) => void) {
    this.#cluster = cluster;
    this.#log = log;
  }

  /** @throws BackupError */
  async read(status: Received<"Cluster">, listed: readonly Received<"Keyspace">[]): Promise<Configuration> {
    const version = `${status.cluster_id} ${status.version} ${status.tokens_version}`;
    if (this.#known?.version !== version) this.#known = { version, tokens: await this.#tokens(status) };
    const { tokens } = this.#known;
    return {
      keyspaces: listed.map(optionsOf),
      ...(status.config === undefined ? {} : { settings: status.config }),
      ...(tokens === undefined ? {} : { tokens }),
    };
  }

  async #tokens({ version, tokens_version }: Received<"Cluster">): Promise<Configuration["tokens"]> {
    if (tokens_version === 0) return [];
    if (!hasFeature(version, "rebuild")) return undefined;
    try {
      return (await fetchOne<"TokenHashes">(this.#cluster, hashesPath)).tokens as Configuration["tokens"];
    } catch (error) {
      if (!hasCode(error, "forbidden")) throw error;
      this.#log("warning: the stored tokens are left out, because only an admin token may read their hashes");
      return undefined;
    }
  }
}
