import type { ApiType } from "#proto";
import { getCluster, keyspaceNamesOf, listKeyspaces } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { asUndefined, BackupError } from "../base/errors.ts";
import { omissionText } from "../format/parts.ts";

/** The keyspaces that a backup saves. One that is deleted meanwhile is omitted (R81). */
export class SelectedKeyspaces {
  /** The keyspaces that were deleted before the backup had all their parts. */
  readonly omitted: string[] = [];
  /** All keyspaces of the cluster at the start. */
  readonly listed: readonly string[];
  readonly documents: readonly ApiType<"Keyspace">[];
  /** The cluster's status at the start. */
  readonly status: ApiType<"Cluster">;
  readonly #context: Environment;
  readonly #serials: ReadonlyMap<string, number | undefined>;
  readonly #only: string | undefined;

  private constructor(
    context: Environment,
    all: readonly ApiType<"Keyspace">[],
    only: string | undefined,
    status: ApiType<"Cluster">,
  ) {
    this.#context = context;
    this.#serials = serialsOf(all);
    this.#only = only;
    this.documents = all;
    this.status = status;
    this.listed = [...this.#serials.keys()];
  }

  /**
   * @param only - the only keyspace to save. Its deletion fails the backup.
   * @throws BackupError
   */
  static async list(context: Environment, only: string | undefined): Promise<SelectedKeyspaces> {
    const all = await listKeyspaces(context.cluster.open());
    if (only !== undefined && !all.some(({ name }) => name === only))
      throw new BackupError("notFound", `keyspace ${only} does not exist`);
    return new SelectedKeyspaces(context, all, only, await getCluster(context.cluster));
  }

  get names(): readonly string[] {
    return this.#only === undefined
      ? this.listed.filter((name) => !this.omitted.includes(name))
      : [this.#only];
  }

  /** Whether a keyspace has been created since the start, which a backup of all keyspaces would lack. */
  async lacksKeyspace(): Promise<boolean> {
    if (this.#only !== undefined) return false;
    return (await keyspaceNamesOf(this.#context.cluster)).some((name) => !this.#serials.has(name));
  }

  /**
   * Runs a step. A deletion shows as any of several errors, so the cluster's list decides whether a failure
   * is one.
   * @param needs - the keyspaces whose deletion would explain a failure. It is called after the failure.
   * @returns undefined if it has failed, and one of these keyspaces is deleted and now omitted
   */
  async unlessDeleted<T>(needs: () => readonly string[], step: () => Promise<T>): Promise<T | undefined> {
    try {
      return await step();
    } catch (error) {
      const names = needs();
      if (!(error instanceof BackupError) || this.#only !== undefined || names.length === 0) throw error;
      const deleted = (await this.#deletedOf(names).catch(asUndefined)) ?? [];
      if (deleted.length === 0) throw error;
      this.omitted.push(...deleted);
      for (const name of deleted) this.#context.log(`warning: ${omissionText(name)}`);
      return undefined;
    }
  }

  async #deletedOf(names: readonly string[]): Promise<readonly string[]> {
    const { cluster } = this.#context;
    const serials = serialsOf(await listKeyspaces(cluster.open()));
    // A recovered or another cluster has other keyspaces, although none was deleted.
    if ((await getCluster(cluster)).cluster_id !== this.status.cluster_id) return [];
    return names.filter((name) => !serials.has(name) || serials.get(name) !== this.#serials.get(name));
  }
}

/** The serial distinguishes a re-created keyspace from its predecessor. */
function serialsOf(all: readonly ApiType<"Keyspace">[]): ReadonlyMap<string, number | undefined> {
  return new Map(all.map(({ name, serial }) => [name, serial]));
}
