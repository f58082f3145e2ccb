import type { ApiType } from "#proto";
import { asDocument, basePath } from "#proto/responses";
import { invariant } from "#runtime";
import {
  type Cluster,
  fetchOne,
  getCluster,
  keyspaceNamesOf,
  listKeyspaces,
  sendOnce,
} from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, ClusterError, isTransient } from "../base/errors.ts";
import { applyKeyspaceOptions, applySettings, applyTokens } from "../configuration/apply.ts";
import { type RestoreOperator, Restorer } from "../restore/restorer.ts";
import { type Restored, totalOf } from "../restore/result.ts";
import { RevisionFloor } from "../restore/revision-floor.ts";
import type { Section, Sections } from "../restore/section.ts";
import { StoredRows } from "../restore/stored-rows.ts";
import { occupiedKeyspaces } from "../standby/target.ts";
import { asRebuild, closeCluster, openCluster } from "./closure.ts";
import { omissionsOf } from "./omissions.ts";

/** How long a rebuild waits for a cluster that is still being founded. */
const startMsMax = 60_000;
const startPollMs = 500;

export interface RebuildOptions {
  /** The data of an unfinished rebuild from another source may be replaced. */
  readonly overwrite: boolean;
}

export type Rebuilt =
  /** An earlier run has finished, and nothing was changed. */
  | { readonly state: "unchanged"; readonly source: string }
  | {
      readonly state: "rebuilt";
      readonly source: string;
      readonly restored: Restored;
      /** The number of stored tokens in the source. */
      readonly tokens: number;
      /** Each thing that was not restored, with the reason. */
      readonly omissions: readonly string[];
    };

/**
 * Makes a new cluster equal to a source while it is closed to clients, and then opens it (R95). Placement
 * records the source, and the rebuild has no other state. Only a rebuild writes to a closed cluster, so a
 * later run resumes by an overwrite, which is correct whatever an earlier one has left.
 */
export class Rebuild {
  readonly #context: Environment;
  /** For the requests to the closed cluster. */
  readonly #closed: Environment;
  readonly #options: RebuildOptions;
  readonly #operator: Omit<RestoreOperator, "confirm">;
  readonly #floor: RevisionFloor;
  #hasBegun = false;

  constructor(context: Environment, options: RebuildOptions, operator: Omit<RestoreOperator, "confirm">) {
    this.#context = context;
    this.#closed = { ...context, cluster: asRebuild(context.cluster) };
    this.#options = options;
    this.#operator = operator;
    this.#floor = new RevisionFloor(context);
  }

  /** Whether this run may have changed the cluster, which then stays closed after a failure. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /**
   * @param sections - must yield the whole source as one section
   * @throws BackupError
   */
  async run(sections: Sections): Promise<Rebuilt> {
    await this.#checkCluster();
    const { progress } = this.#operator;
    progress.start("checked");
    try {
      for await (const section of sections((keys) => progress.advance(keys))) {
        progress.hide();
        // The verification takes long, and an operator may have opened the cluster meanwhile.
        return await this.#rebuild(await this.#checkCluster(), section);
      }
    } finally {
      progress.hide();
    }
    invariant(false, "a source has a section");
  }

  async #awaitCluster(): Promise<ApiType<"Cluster">> {
    const { cluster, clock, sleep, log } = this.#context;
    const endMs = clock.nowMs() + startMsMax;
    for (let tries = 0; ; tries++) {
      try {
        if (!(await keyspaceNamesOf(cluster)).includes("default"))
          throw new BackupError("unavailable", "the default keyspace does not exist yet: start all nodes");
        return await getCluster(cluster);
      } catch (error) {
        if (!isTransient(error) || clock.nowMs() >= endMs) throw error;
        if (error instanceof ClusterError && error.problem.token_awaits_rebuild === true) {
          const fix = "use an admin token of its token file";
          throw new BackupError(
            "failed",
            `the cluster is closed, and does not know this stored token yet: ${fix}`,
          );
        }
        if (tries === 0) log(`waiting for the cluster: ${error.message}`);
        await sleep(startPollMs);
      }
    }
  }

  /** The checks that need no source, whose verification takes long. */
  async #checkCluster(): Promise<ApiType<"Cluster">> {
    const status = await this.#awaitCluster();
    const { cluster: name, standby, closed, rebuild_source: earlier } = status;
    if (standby === true)
      throw new BackupError("failed", `cluster ${name} is a standby: promote it, or rebuild another one`);
    // Without admin access, the next request would only find the cluster closed.
    await fetchOne(this.#context.cluster, "/v1/admin/tokens");
    if (earlier !== undefined) return status;
    const [occupied] = await occupiedKeyspaces((closed === true ? this.#closed : this.#context).cluster);
    if (occupied !== undefined) throw otherData(`cluster ${name} has keys in keyspace ${occupied}`);
    return status;
  }

  async #rebuild(status: ApiType<"Cluster">, section: Section): Promise<Rebuilt> {
    const { cluster } = this.#context;
    const { cluster: name, closed, rebuild_source: earlier } = status;
    const source = sourceOf(section);
    if (earlier !== undefined && closed !== true) {
      if (earlier === source) return { state: "unchanged", source };
      throw otherData(`cluster ${name} was rebuilt from ${earlier}, and is open`);
    }
    if (earlier !== undefined && !isSameSource(earlier, section) && !this.#options.overwrite) {
      const what = `cluster ${name} has the data of an unfinished rebuild from ${earlier}`;
      throw new BackupError("failed", `${what}: repeat that one, or replace its data with --overwrite`);
    }
    await this.#floor.checkReplacing(section.lastRevision);
    this.#hasBegun = true;
    await closeCluster(cluster, { source, ...(earlier === undefined ? {} : { replaces: earlier }) });
    if (earlier !== undefined) await this.#removeOtherKeyspaces(section);
    else await this.#checkStillEmpty(closed !== true);
    const restored = await this.#load(section, earlier !== undefined);
    const omissions = await this.#configure(section);
    const { revision } = this.#floor;
    await openCluster(cluster, { source, ...(revision === 0 ? {} : { revision }) });
    return {
      state: "rebuilt",
      source,
      restored,
      tokens: section.configuration?.tokens?.length ?? 0,
      omissions,
    };
  }

  /** A client may have written between the last check and the closing. */
  async #checkStillEmpty(wasOpen: boolean): Promise<void> {
    const [occupied] = await occupiedKeyspaces(this.#closed.cluster);
    if (occupied === undefined) return;
    this.#hasBegun = false;
    // The keys may be those of a second rebuild, whose cluster must stay closed.
    if (!wasOpen) {
      const what = `another process has written to keyspace ${occupied} meanwhile, and the cluster is closed`;
      const fix = "keep those keys with kvorum open --force, or discard them by repeating the command";
      throw new BackupError("failed", `${what}\n  ${fix}`);
    }
    await openCluster(this.#context.cluster, { force: true });
    throw otherData(`a client has written to keyspace ${occupied} meanwhile`);
  }

  /** An overwrite deletes keys only in the keyspaces of its source. */
  async #removeOtherKeyspaces({ keyspaces }: Section): Promise<void> {
    const { cluster } = this.#closed;
    for (const name of await occupiedKeyspaces(cluster)) {
      if (keyspaces.some((keyspace) => keyspace.name === name)) continue;
      if (name === "default") await deleteAllKeys(cluster, name);
      else await sendOnce(cluster, { method: "DELETE", path: `/v1/admin/keyspaces/${name}`, body: {} });
    }
  }

  /** The source can hold values and bytes above limits that were lowered later, so these are lifted first. */
  async #load(section: Section, overwrite: boolean): Promise<Restored> {
    const { cluster } = this.#context;
    const { settings = {}, keyspaces = [] } = section.configuration ?? {};
    const largest = section.keyspaces.reduce((bytes, { rows }) => Math.max(bytes, rows.largest.bytes), 0);
    await applySettings(cluster, settings, largest);
    await applyKeyspaceOptions(
      cluster,
      keyspaces.map(({ name, tier }) => ({ name, tier, max_bytes: 0 })),
    );
    const lastRevision = Math.max(section.lastRevision, this.#floor.revision);
    const restorer = new Restorer(
      this.#closed,
      { overwrite, merge: !overwrite, omitsHistory: true },
      { ...this.#operator, confirm: async () => {} },
    );
    await restorer.restoreOne({ ...section, lastRevision });
    const restored = restorer.result();
    const { newer, raced } = totalOf(restored);
    const hasOtherKeys = overwrite ? await this.#hasOtherKeys(restored) : restored.withOtherKeys.length > 0;
    if (newer + raced > 0 || hasOtherKeys)
      throw new BackupError("failed", "another process has written keys during the rebuild");
    await this.#floor.raise(await keyspaceNamesOf(cluster));
    return restored;
  }

  /** The earlier rebuild may still be running, and may have added keys since the overwrite compared them. */
  async #hasOtherKeys({ keyspaces }: Restored): Promise<boolean> {
    const { cluster } = this.#closed;
    for (const name of await keyspaceNamesOf(cluster)) {
      const { restored = 0, unchanged = 0 } = keyspaces.find((one) => one.name === name)?.counts ?? {};
      const stored = new StoredRows(this.#closed, cluster.open(), basePath(name));
      if (await stored.hasMoreThan(restored + unchanged)) return true;
    }
    return false;
  }

  /**
   * History starts after the load, which therefore saves no versions.
   * @returns the omissions
   */
  async #configure(section: Section): Promise<readonly string[]> {
    const { cluster } = this.#context;
    const { settings = {}, keyspaces, tokens = [] } = section.configuration ?? {};
    const histories = section.keyspaces
      .filter(({ name, historyMs }) => historyMs > 0 && keyspaces?.some((one) => one.name === name) !== true)
      .map(({ name, historyMs }) => ({ name, history_ms: historyMs }));
    return [
      ...omissionsOf(section, await listKeyspaces(cluster.open())),
      ...(await applySettings(cluster, settings)),
      ...(await applyKeyspaceOptions(cluster, [...histories, ...(keyspaces ?? [])])),
      // An empty list removes the tokens of another source.
      ...(await applyTokens(cluster, tokens)),
    ];
  }
}

/** The name under which placement records the source. */
function sourceOf({ archive, asOf }: Section): string {
  const text = archive === undefined ? `the backup of ${asOf}` : `archive ${archive} at ${asOf}`;
  return text.replaceAll(/[^ -~]/g, "?").slice(0, 200);
}

/** An archive may have grown since the earlier run. */
function isSameSource(earlier: string, section: Section): boolean {
  return earlier === sourceOf(section) || earlier.startsWith(`archive ${section.archive} at `);
}

function otherData(what: string): BackupError {
  const fix = "rebuild a new cluster that was founded with --start-closed, or add keys with kvorum restore";
  return new BackupError("failed", `${what}, so nothing was changed\n  ${fix}`);
}

async function deleteAllKeys(cluster: Cluster, keyspace: string): Promise<void> {
  const path = `${basePath(keyspace)}/scan`;
  let cursor: string | undefined;
  do {
    const query = { prefix: "", all: "true", cursor };
    const page = asDocument(await cluster.open().json({ method: "DELETE", path, query, harmless: true }));
    cursor = typeof page["cursor"] === "string" ? page["cursor"] : undefined;
  } while (cursor !== undefined);
}
