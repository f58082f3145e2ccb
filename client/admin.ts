import type { ApiType, SchemaName } from "#proto";
import type { Caller, Query, Request } from "./caller.ts";
import { KvorumError } from "./errors.ts";
import { jsonOf } from "./space.ts";
import type { Call } from "./types.ts";
import { pause } from "./within.ts";

type Answer<Name extends SchemaName> = Promise<ApiType<Name>>;
type List<Name extends SchemaName> = Promise<readonly ApiType<Name>[]>;
type Fields<Name extends SchemaName> = ApiType<Name>;
type None = Readonly<Record<string, never>>;

/** A dry run plans, and changes nothing; `plan` carries out what one has shown, or nothing. */
export interface PlanOptions {
  readonly dry_run?: boolean;
  readonly plan?: string;
}

/**
 * The cluster itself: its nodes, shards, keyspaces and settings. Methods, fields and answers are named as in the HTTP API,
 * which `/docs` of each node explains. What takes long answers with the id of an operation: see `waitForOperation`.
 */
export interface Admin {
  getCluster(fields?: None, options?: Call): Answer<"Cluster">;
  listNodes(fields?: None, options?: Call): List<"Node">;
  getNode(node: string, fields?: None, options?: Call): Answer<"Node">;
  changeNode(node: string, fields: Fields<"NodeChange">, options?: Call): Answer<"Begun">;
  removeNode(node: string, fields?: { readonly force?: boolean }, options?: Call): Answer<"RemovedNode">;
  drainNode(node: string, fields?: Fields<"Drain">, options?: Call): Answer<"Begun">;
  undrainNode(node: string, fields?: None, options?: Call): Answer<"Begun">;
  decommissionNode(node: string, fields?: PlanOptions, options?: Call): Answer<"Plan">;
  recommissionNode(node: string, fields?: None, options?: Call): Answer<"Begun">;
  listShards(
    fields?: { readonly node?: string; readonly keyspace?: string; readonly state?: string },
    options?: Call,
  ): List<"Shard">;
  getShard(shard: number, fields?: None, options?: Call): Answer<"Shard">;
  splitShard(shard: number, fields?: Fields<"Split">, options?: Call): Answer<"Begun">;
  mergeShards(shard: number, fields: Fields<"Merge">, options?: Call): Answer<"Begun">;
  transferLeader(shard: number, fields: Fields<"LeaderTransfer">, options?: Call): Answer<"Begun">;
  moveReplica(shard: number, fields: Fields<"Move">, options?: Call): Answer<"Begun">;
  scatterShard(shard: number, fields?: None, options?: Call): Answer<"Begun">;
  locateKey(fields: { readonly key: string; readonly keyspace?: string }, options?: Call): Answer<"Location">;
  explainKey(fields: { readonly key: string; readonly keyspace?: string }, options?: Call): Answer<"Why">;
  rebalance(fields?: PlanOptions, options?: Call): Answer<"Plan">;
  listOperations(fields?: { readonly state?: string }, options?: Call): List<"Operation">;
  getOperation(operation: string, fields?: None, options?: Call): Answer<"Operation">;
  cancelOperation(operation: string, fields?: None, options?: Call): Answer<"Operation">;
  getSettings(fields?: None, options?: Call): Answer<"Settings">;
  changeSettings(fields: Fields<"Settings">, options?: Call): Answer<"Settings">;
  listKeyspaces(fields?: None, options?: Call): List<"Keyspace">;
  createKeyspace(fields: Fields<"NewKeyspace">, options?: Call): Answer<"Keyspace">;
  removeKeyspace(keyspace: string, fields?: None, options?: Call): Answer<"Begun">;
  compactLogs(fields?: { readonly shard?: number }, options?: Call): Answer<"Snapshots">;
  listEvents(fields?: { readonly since?: number }, options?: Call): List<"Event">;
  listShardEvents(shard: number, fields?: { readonly since?: number }, options?: Call): List<"Event">;
  /**
   * Until it is done, within the call's `timeout`: moves can take minutes.
   * @throws KvorumError `blocked` where it failed or was cancelled
   */
  waitForOperation(operation: string, options?: Call): Answer<"Operation">;
}

/** Method and path; `*` is the first argument. Behind `?` what goes into the query though the request has a body. */
const routes: Readonly<Record<Exclude<keyof Admin, "waitForOperation">, string>> = {
  getCluster: "GET cluster",
  listNodes: "GET nodes",
  getNode: "GET nodes/*",
  changeNode: "PATCH nodes/*",
  removeNode: "DELETE nodes/*",
  drainNode: "POST nodes/*/drain",
  undrainNode: "POST nodes/*/undrain",
  decommissionNode: "POST nodes/*/decommission?dry_run",
  recommissionNode: "POST nodes/*/recommission",
  listShards: "GET shards",
  getShard: "GET shards/*",
  splitShard: "POST shards/*/split",
  mergeShards: "POST shards/*/merge",
  transferLeader: "POST shards/*/transfer-leader",
  moveReplica: "POST shards/*/move",
  scatterShard: "POST shards/*/scatter",
  locateKey: "GET locate",
  explainKey: "GET why",
  rebalance: "POST rebalance?dry_run",
  listOperations: "GET operations",
  getOperation: "GET operations/*",
  cancelOperation: "DELETE operations/*",
  getSettings: "GET config",
  changeSettings: "PATCH config",
  listKeyspaces: "GET keyspaces",
  createKeyspace: "POST keyspaces",
  removeKeyspace: "DELETE keyspaces/*",
  compactLogs: "POST snapshot?shard",
  listEvents: "GET events",
  listShardEvents: "GET shards/*/events",
};

/** Between looks at an operation, ms. */
const lookEveryMs = 500;

export function adminOf(caller: Caller): Admin {
  const methods = Object.entries(routes).map(([name, route]) => {
    const [method = "", path = "", inQuery = ""] = route.split(/[ ?]/);
    const ask = (subject: string | number, fields: Query = {}, options?: Call): Promise<unknown> => {
      const { [inQuery]: apart, ...rest } = fields;
      const hasBody = method[0] === "P";
      return request(caller, options, {
        method: method as Request["method"],
        path: `/v1/admin/${path.replace("*", encodeURIComponent(subject))}`,
        query: hasBody ? { [inQuery]: apart } : rest,
        headers: { accept: "application/json", "content-type": "application/json" },
        ...(hasBody ? { body: JSON.stringify(rest), once: method === "POST" } : {}),
      });
    };
    return [name, path.includes("*") ? ask : ask.bind(null, "")];
  });
  const admin: Admin = {
    ...Object.fromEntries(methods),
    async waitForOperation(id, options = {}) {
      const { seams } = caller;
      const endMs = seams.nowMs() + caller.timeoutMs(options);
      for (;;) {
        const timeout = Math.max(1, endMs - seams.nowMs());
        const operation = await admin.getOperation(id, {}, { ...options, timeout });
        const { state, detail = operation.reason } = operation;
        if (state === "done") return operation;
        if (state !== "running") throw new KvorumError("blocked", `operation ${id} ${state}: ${detail}`);
        if (seams.nowMs() + lookEveryMs > endMs)
          throw new KvorumError("timeout", `operation ${id} is still running`, {
            status: 504,
            retryable: true,
          });
        await pause(seams, lookEveryMs, options.signal);
      }
    },
  };
  return admin;
}

/** A list comes with all its pages. */
async function request(caller: Caller, options: Call | undefined, request: Request): Promise<unknown> {
  const items: unknown[] = [];
  for (let cursor: string | undefined; ; ) {
    const query = { ...request.query, cursor };
    const answer = jsonOf<{ items?: unknown[]; cursor?: string }>(
      await caller.call({ ...request, query }, options),
    );
    if (!Array.isArray(answer.items)) return answer;
    items.push(...answer.items);
    if (!answer.cursor) return items;
    cursor = answer.cursor;
  }
}
