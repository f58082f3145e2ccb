import { commitTimesSince } from "#proto";
import { defaultUrls, openApi } from "../../../../api/api.ts";
import { fetchAll, fetchOne } from "../../../../api/documents.ts";
import { basePath, durationOf } from "../../../../api/keys.ts";
import { RequestError } from "../../../../api/request.ts";
import type { Received } from "../../../../api/response-types.ts";
import { serverTimeMicros } from "../../../../api/server-time.ts";
import { url } from "../../../../args/flags.ts";
import type { Context } from "../../../../command.ts";
import { CommandError, exitCodes } from "../../../../exit-codes.ts";
import type { KeyspaceFacts } from "../archive-index.ts";
import type { Survey } from "../index-changes.ts";

type Lines = AsyncIterable<readonly string[]>;

/** The cluster that a follower archives. Every failure is a CommandError. */
export interface Source {
  /** Reflects every creation and deletion of a keyspace before the call. */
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
  /** One part of a backup. @param start - in hex; empty for the first part */
  part(keyspace: string, start: string): Promise<Lines>;
}

/** @param progressMs - how often an idle, hurried feed reports its resolved time */
export function clusterSource(context: Context, progressMs: number): Source {
  const urls = context.values.get(url, defaultUrls);
  let streams = 0;
  // Each stream starts at another node, so that a node that is cut off cannot hold every retry.
  const open = (path: string, query: Readonly<Record<string, string | undefined>>): Promise<Lines> => {
    const first = streams++ % urls.length;
    const api = openApi(context, [...urls.slice(first), ...urls.slice(0, first)]);
    return api.lines({ method: "GET", path, query }, true);
  };
  const list = (): Promise<readonly Received<"Keyspace">[]> =>
    fetchAll<"Keyspace">(openApi(context), "/v1/admin/keyspaces");
  let known: Omit<Survey, "keyspaces"> | undefined;
  return {
    async survey() {
      // The list must be read after its count, so that it lacks a counted keyspace only if that was deleted.
      // The count rarely changes, so both are requested together: each survey delays a segment.
      const [status, early] = await Promise.all([
        fetchOne<"Cluster">(context, "/v1/admin/cluster"),
        known === undefined ? undefined : list(),
      ]);
      const { cluster_id: cluster, version, keyspaces_created: lastKeyspace } = status;
      if (cluster == null || version == null)
        throw new CommandError(exitCodes.unavailable, "the cluster is still being bootstrapped");
      if (version < commitTimesSince || lastKeyspace === undefined) {
        const what = `--follow needs cluster version ${commitTimesSince}, but the cluster is at version ${version}`;
        throw new RequestError(exitCodes.failed, `${what}: upgrade every node and router first`, {
          status: 400,
        });
      }
      const isCurrent = known?.cluster === cluster && known.lastKeyspace === lastKeyspace;
      const listed = isCurrent && early !== undefined ? early : await list();
      known = { cluster, lastKeyspace };
      return { cluster, lastKeyspace, keyspaces: listed.map(factsOf) };
    },
    nowMicros: () => serverTimeMicros(openApi(context)),
    isRecoveryOf: async (cluster, earlier) => (await import("#node/recovery")).supersedes(cluster, earlier),
    feed: (keyspace, afterMicros, isHurried) =>
      open(`${basePath(keyspace)}/watch`, {
        prefix: "",
        order: "commit",
        progress: isHurried ? durationOf(progressMs) : undefined,
        // A shard without any entry is at time 0, which the parameter cannot express.
        after: afterMicros ? String(afterMicros) : undefined,
      }),
    part: (keyspace, start) =>
      open(`${basePath(keyspace)}/backup`, { part: start === "" ? undefined : start }),
  };
}

function factsOf({ name, serial, partition, tier, history_ms }: Received<"Keyspace">): KeyspaceFacts {
  if (name === undefined || serial === undefined || partition === undefined)
    throw new CommandError(exitCodes.failed, "the list of keyspaces lacks a field: is this a Kvorum node?");
  return {
    name,
    id: serial,
    partition,
    tier: tier === "warm" ? undefined : tier,
    historyMs: history_ms ?? 0,
  };
}
