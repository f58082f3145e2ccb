import { type ApiType, progressEveryMs } from "#proto";
import { basePath, durationOf } from "#proto/responses";
import type { KeyspaceFacts } from "../archive/archive-index.ts";
import type { Survey } from "../archive/index-changes.ts";
import { type Cluster, getCluster, listKeyspaces, type Query, sendJson } from "../base/cluster.ts";
import { BackupError, ClusterError } from "../base/errors.ts";
import { ConfigurationReader } from "../configuration/reader.ts";

/** A node's clock is read from a `Date` header, which has whole seconds. */
const dateResolutionMs = 1_000;

type Lines = AsyncIterable<readonly string[]>;

/** The cluster that an archiver archives. Every failure is a BackupError. */
export interface Source {
  /** Lists the keyspaces. The result reflects every creation and deletion before the call. */
  survey(): Promise<Survey>;
  /** The wall clock of a node. */
  nowMicros(): Promise<number>;
  isRecoveryOf(cluster: string, earlier: string): Promise<boolean>;
  /**
   * The ordered feed of a keyspace, as NDJSON.
   * @param afterMicros - undefined starts at the present
   * @param isHurried - without it, an idle feed reports its resolved time only every 4 s
   */
  feed(keyspace: string, afterMicros: number | undefined, isHurried: boolean): Promise<Lines>;
  /**
   * One part of a backup.
   * @param start - in hex; empty for the first part
   */
  part(keyspace: string, start: string): Promise<Lines>;
  /** Records the state of the archive in the cluster. */
  report(report: ApiType<"ArchiveReport">): Promise<ApiType<"ArchiveReceipt">>;
}

/** How often a paced feed advances, for this time between two segments. */
export function paceMsOf(intervalMs: number): number {
  return Math.min(intervalMs, progressEveryMs);
}

/** @param intervalMs - the time between two segments, at which the feeds report their resolved times */
export function clusterSource(client: Cluster, intervalMs: number, omitsTokens = false): Source {
  const configurations = new ConfigurationReader(client, omitsTokens);
  let streams = 0;
  // Each stream starts at another node, so that a node that is cut off cannot hold every retry.
  const open = (path: string, query: Query): Promise<Lines> =>
    client.open(streams++).lines({ method: "GET", path, query }, true);
  const list = (): Promise<readonly ApiType<"Keyspace">[]> => listKeyspaces(client.open());
  const pace = durationOf(paceMsOf(intervalMs));
  let known: Omit<Survey, "keyspaces"> | undefined;
  return {
    async survey() {
      // The list must be read after its count, so that it lacks a counted keyspace only if that was deleted.
      // The count rarely changes, so both are requested together: each survey delays a segment.
      const [status, early] = await Promise.all([
        getCluster(client),
        known === undefined ? undefined : list(),
      ]);
      const { cluster_id: cluster, keyspaces_created: lastKeyspace } = status;
      if (cluster === null) throw new BackupError("unavailable", "the cluster is still being bootstrapped");
      if (lastKeyspace === undefined)
        throw new ClusterError("failed", "the status lacks a field: is this a Kvorum node?", { status: 400 });
      const isCurrent = known?.cluster === cluster && known.lastKeyspace === lastKeyspace;
      const listed = isCurrent && early !== undefined ? early : await list();
      known = { cluster, lastKeyspace };
      const keyspaces = listed.map(factsOf);
      const configuration = await configurations.read(status, listed);
      // The clocks of the responding node and of a shard's leader may be off in opposite directions (R25).
      const clockErrorMs = dateResolutionMs + 2 * Number(status.config["max_clock_skew_ms"] ?? 0);
      return { cluster, lastKeyspace, keyspaces, configuration, clockErrorMs };
    },
    nowMicros: () => client.nowMicros(),
    isRecoveryOf: (cluster, earlier) => client.isRecoveryOf(cluster, earlier),
    feed: (keyspace, afterMicros, isHurried) =>
      open(`${basePath(keyspace)}/watch`, {
        prefix: "",
        order: "commit",
        progress: isHurried ? pace : undefined,
        pace,
        // A shard without any entry is at time 0, which the parameter cannot express.
        after: afterMicros ? String(afterMicros) : undefined,
      }),
    part: (keyspace, start) =>
      open(`${basePath(keyspace)}/backup`, { part: start === "" ? undefined : start }),
    report: async (report) =>
      (await sendJson(client, "POST", "/v1/admin/archives", report)) as ApiType<"ArchiveReceipt">,
  };
}

function factsOf({ name, serial, partition, tier, history_ms }: ApiType<"Keyspace">): KeyspaceFacts {
  if (serial === undefined)
    throw new BackupError("failed", "the list of keyspaces lacks a field: is this a Kvorum node?");
  return {
    name,
    id: serial,
    partition,
    tier: tier === "warm" ? undefined : tier,
    historyMs: history_ms ?? 0,
  };
}
