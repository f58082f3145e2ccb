import type { ApiType, SchemaName } from "#proto";
import { callOptions, flag, nameOrId } from "../arguments/arguments.ts";
import {
  addChecks,
  type Check,
  isObject,
  mismatch,
  optional,
  rejectUndefined,
  type Signature,
} from "../arguments/check.ts";
import { KvorumError, timeoutError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { pause } from "../base/within.ts";
import type { Caller, Query, Request } from "../requests/caller.ts";
import { Deadline } from "../requests/deadline.ts";
import { jsonOf } from "../requests/transport/http.ts";
import { stringify } from "../values/json-text.ts";

type Returns<Name extends SchemaName> = Promise<ApiType<Name>>;
type List<Name extends SchemaName> = Promise<readonly ApiType<Name>[]>;
// A mapped type keeps its name in editors and in the reference, where an alias would show the whole schema.
type Fields<Name extends SchemaName> = { [Field in keyof ApiType<Name>]: ApiType<Name>[Field] };
/** @inline */
type None = Readonly<Record<string, never>>;

/** `dry_run` returns a plan and changes nothing. `plan` runs exactly a dry run's plan, or fails. */
export interface PlanOptions {
  readonly dry_run?: boolean;
  readonly plan?: string;
}

/**
 * The admin API: nodes, shards, keyspaces and settings. Methods, fields and responses have the names of the
 * HTTP API, which every node documents at `/docs`. `Fields<"Drain">` is its object `Drain`, `Returns<"Plan">`
 * a promise of its object `Plan`, and `List<"Node">` a promise of the `Node` objects of all pages. A
 * long-running change returns an operation id: see `waitForOperation`.
 *
 * The interface gains members with the admin API, so a test double implements a `Pick` of it.
 */
export interface Admin {
  /** Gets the cluster's status. */
  getCluster(fields?: None, options?: Call): Returns<"Cluster">;
  /** Lists nodes. */
  listNodes(fields?: None, options?: Call): List<"Node">;
  /** Gets a node, and what its disk holds. */
  getNode(node: string, fields?: None, options?: Call): Returns<"Node">;
  /** Replaces a node's labels or sets its weight. */
  changeNode(node: string, fields: Fields<"NodeChange">, options?: Call): Returns<"Begun">;
  /** Removes a decommissioned node or, with `force`, a node that is down. */
  removeNode(node: string, fields?: { readonly force?: boolean }, options?: Call): Returns<"RemovedNode">;
  /** Returns the plan of a drain, and changes nothing. */
  drainNode(
    node: string,
    fields: Fields<"Drain"> & { readonly dry_run: true },
    options?: Call,
  ): Returns<"Plan">;
  /** Transfers a node's leaderships away, and keeps its replicas. */
  drainNode(node: string, fields?: Fields<"Drain">, options?: Call): Returns<"Begun">;
  /**
   * Checks that the node can be stopped.
   * @throws KvorumError `blocked` if a shard or placement needs the node for its quorum
   */
  canStopNode(node: string, fields?: None, options?: Call): Returns<"StoppableNode">;
  /** Starts to compact a node's store. The node's `compaction` shows the progress. */
  compactNode(node: string, fields?: None, options?: Call): Returns<"Compaction">;
  /** Ends a node's drain. */
  undrainNode(node: string, fields?: None, options?: Call): Returns<"Begun">;
  /** Moves all replicas of a node to other nodes. */
  decommissionNode(node: string, fields?: PlanOptions, options?: Call): Returns<"Plan">;
  /** Returns a decommissioning or decommissioned node to service. */
  recommissionNode(node: string, fields?: None, options?: Call): Returns<"Begun">;
  /** Lists shards. */
  listShards(
    fields?: { readonly node?: string; readonly keyspace?: string; readonly state?: string },
    options?: Call,
  ): List<"Shard">;
  /** Gets a shard. */
  getShard(shard: number, fields?: None, options?: Call): Returns<"Shard">;
  /** Splits a shard at a key (`at`) or into parts of equal size (`ways`). */
  splitShard(shard: number, fields?: Fields<"Split">, options?: Call): Returns<"Begun">;
  /** Merges an adjacent shard into this one. */
  mergeShards(shard: number, fields: Fields<"Merge">, options?: Call): Returns<"Begun">;
  /** Transfers a shard's leadership. */
  transferLeader(shard: number, fields: Fields<"LeaderTransfer">, options?: Call): Returns<"Begun">;
  /** A dry run returns only `warnings`. */
  moveReplica(
    shard: number,
    fields: Fields<"Move"> & { readonly dry_run: true },
    options?: Call,
  ): Returns<"Preview">;
  /** Moves a replica to another node. */
  moveReplica(shard: number, fields: Fields<"Move">, options?: Call): Returns<"Begun">;
  /** Redistributes a shard's replicas and leader. */
  scatterShard(shard: number, fields?: None, options?: Call): Returns<"Begun">;
  /** Locates the shard and replicas of a key. */
  locateKey(
    fields: { readonly key: string; readonly keyspace?: string },
    options?: Call,
  ): Returns<"Location">;
  /** Explains the placement decisions for a key's shard. */
  explainKey(fields: { readonly key: string; readonly keyspace?: string }, options?: Call): Returns<"Why">;
  /** Explains the placement decisions for a shard. */
  explainShard(shard: number, fields?: None, options?: Call): Returns<"Why">;
  /** Lists all shards of a keyspace in a compact form. */
  getShardMap(fields?: { readonly keyspace?: string }, options?: Call): Returns<"ShardMap">;
  /** Gets the recent load of a keyspace by key range. */
  getLoadHistory(
    fields?: { readonly keyspace?: string; readonly after?: number },
    options?: Call,
  ): Returns<"LoadHistory">;
  /**
   * Rebalances the cluster. With `split`, it first splits the shards that are too few or too unequal to
   * balance the nodes.
   */
  rebalance(fields?: PlanOptions & Fields<"Rebalance">, options?: Call): Returns<"Plan">;
  /** Lists running and recent operations. */
  listOperations(fields?: { readonly state?: string }, options?: Call): List<"Operation">;
  /** Gets an operation. */
  getOperation(operation: string, fields?: None, options?: Call): Returns<"Operation">;
  /** Cancels an operation at a safe point. */
  cancelOperation(operation: string, fields?: None, options?: Call): Returns<"Operation">;
  /** Gets the cluster settings. */
  getSettings(fields?: None, options?: Call): Returns<"Settings">;
  /** A dry run returns only `warnings`. */
  changeSettings(fields: Fields<"Settings"> & { readonly dry_run: true }, options?: Call): Returns<"Preview">;
  /** Changes cluster settings atomically. */
  changeSettings(fields: Fields<"Settings">, options?: Call): Returns<"Settings">;
  /** Lists keyspaces. */
  listKeyspaces(fields?: None, options?: Call): List<"Keyspace">;
  /** Creates a keyspace, and waits until its shards accept requests. */
  createKeyspace(fields: Fields<"NewKeyspace">, options?: Call): Returns<"Keyspace">;
  /** Changes a keyspace's options, such as its tier or key history. */
  changeKeyspace(keyspace: string, fields: Fields<"KeyspaceChange">, options?: Call): Returns<"Keyspace">;
  /** Deletes a keyspace and all its data. */
  removeKeyspace(keyspace: string, fields?: None, options?: Call): Returns<"Begun">;
  /** Takes Raft snapshots, and compacts the logs. */
  compactLogs(fields?: { readonly shard?: number }, options?: Call): Returns<"Snapshots">;
  /** Lists the open snapshots. It needs a quorum in every shard, or in those of `keyspace`. */
  listSnapshots(fields?: { readonly keyspace?: string }, options?: Call): List<"ListedSnapshot">;
  /**
   * Deletes an open snapshot.
   * @param snapshot - an `id` from `listSnapshots`
   */
  removeSnapshot(snapshot: string, fields?: None, options?: Call): Returns<"DeletedSnapshot">;
  /** Lists the cluster's archives, with their restorable times, last check and last contact. */
  listArchives(fields?: None, options?: Call): List<"Archive">;
  /** Records an archiver's report about its archive. */
  reportArchive(fields: Fields<"ArchiveReport">, options?: Call): Returns<"ArchiveReceipt">;
  /** Requests a new base. It is complete when the archive no longer has a `base_request`. */
  requestArchiveBase(archive: string, fields?: None, options?: Call): Returns<"ArchiveReceipt">;
  /** Removes the record of a retired archive; its objects stay. */
  forgetArchive(archive: string, fields?: None, options?: Call): Returns<"ArchiveReceipt">;
  /** Gets the results of the comparisons of replicas, and the progress of a requested scrub. */
  getScrub(fields?: None, options?: Call): Returns<"Scrub">;
  /** Starts a scrub. It has ended when the `run` of `getScrub` is no longer running. */
  startScrub(fields?: Fields<"NewScrub">, options?: Call): Returns<"ScrubReceipt">;
  /** Cancels the requested scrub; background checks continue. */
  cancelScrub(fields?: None, options?: Call): Returns<"ScrubReceipt">;
  /** Gets the cluster's state as a standby, with its position and lag. */
  getStandby(fields?: None, options?: Call): Returns<"Standby">;
  /** Makes the cluster reject writes until `promote`. */
  enterStandby(fields: Fields<"NewStandby">, options?: Call): Returns<"Standby">;
  /** Applies archived changes. A standby's replayer calls it. */
  applyStandbyChanges(fields: Fields<"StandbyChanges">, options?: Call): Returns<"StandbyRevision">;
  /** Creates or deletes a keyspace of a standby. Its replayer calls this. */
  changeStandbyKeyspace(fields: Fields<"StandbyKeyspace">, options?: Call): Returns<"StandbyRevision">;
  /** Records a replayer's report about its archive. */
  reportStandbyContact(fields: Fields<"ReplayerReport">, options?: Call): Returns<"StandbyRevision">;
  /** Promotes a standby: excludes its replayer, and waits until the cluster accepts writes. */
  promote(fields?: Fields<"Promotion">, options?: Call): Returns<"Standby">;
  /** Makes the cluster reject all clients until `openCluster`. `kvorum rebuild` calls it. */
  closeCluster(fields: Fields<"Closing">, options?: Call): Returns<"Closure">;
  /** Opens a closed cluster, and waits until it serves clients. */
  openCluster(fields?: Fields<"Opening">, options?: Call): Returns<"Closure">;
  /** Makes every later revision of a keyspace exceed a given one. */
  raiseFloor(fields: Fields<"RevisionFloor">, options?: Call): Returns<"RevisionFloor">;
  /** Gets all stored tokens with the hashes of their secrets. */
  exportHashes(fields?: None, options?: Call): Returns<"TokenHashes">;
  /** Replaces the tokens that a closed cluster or a standby has imported. */
  importHashes(fields: Fields<"TokenHashes">, options?: Call): Returns<"ImportedTokens">;
  /** Lists all matching records of the audit log, newest first. Times are RFC 3339, or µs since 1970. */
  listAudit(
    fields?: {
      readonly since?: string | number;
      readonly until?: string | number;
      readonly by?: string;
      readonly type?: Fields<"AuditRecord">["type"];
    },
    options?: Call,
  ): List<"AuditRecord">;
  /** Lists stored tokens with their last use. */
  listTokens(fields?: None, options?: Call): List<"Token">;
  /** Creates a stored token. Only this response and that of `rotateToken` have a `secret`. */
  createToken(fields: Fields<"NewToken">, options?: Call): Returns<"Token">;
  /** Gets a stored token. */
  getToken(token: string, fields?: None, options?: Call): Returns<"Token">;
  /** Replaces a token's grants, rates or TTL; null removes a rate or the expiry. */
  changeToken(token: string, fields: Fields<"TokenChange">, options?: Call): Returns<"Token">;
  /** Gives a token a new `secret`; the replaced one stays valid during `overlap`. */
  rotateToken(token: string, fields: Fields<"TokenRotation">, options?: Call): Returns<"Token">;
  /** Revokes a token, and ends its streams and connections. */
  revokeToken(token: string, fields?: None, options?: Call): Returns<"RevokedToken">;
  /** Lists the cluster's events, of which the last 10,000 are kept. */
  listEvents(fields?: { readonly since?: number; readonly last?: number }, options?: Call): List<"Event">;
  /** Lists the events of a shard. */
  listShardEvents(shard: number, fields?: { readonly since?: number }, options?: Call): List<"Event">;
  /**
   * Waits until an operation is done, within the call's `timeout`. A replica move can take minutes.
   * @throws KvorumError `blocked` if the operation failed or was cancelled, `timeout` if it is still running
   */
  waitForOperation(operation: string, options?: Call): Returns<"Operation">;
}

/** Another name for `Admin`. */
export type ScrubAdmin = Admin;

/** Another name for `Admin`. */
export type ClientAdmin = Admin;

type RoutedMethods = Omit<Admin, "waitForOperation">;

/**
 * Method and path. `*` stands for the first argument. A field named after `?` goes in the query instead of
 * the body.
 */
const routes: Readonly<Record<keyof RoutedMethods, string>> = {
  getCluster: "GET cluster",
  listNodes: "GET nodes",
  getNode: "GET nodes/*",
  changeNode: "PATCH nodes/*",
  removeNode: "DELETE nodes/*",
  drainNode: "POST nodes/*/drain?dry_run",
  canStopNode: "GET nodes/*/can-stop",
  compactNode: "POST nodes/*/compact",
  undrainNode: "POST nodes/*/undrain",
  decommissionNode: "POST nodes/*/decommission?dry_run",
  recommissionNode: "POST nodes/*/recommission",
  listShards: "GET shards",
  getShard: "GET shards/*",
  splitShard: "POST shards/*/split",
  mergeShards: "POST shards/*/merge",
  transferLeader: "POST shards/*/transfer-leader",
  moveReplica: "POST shards/*/move?dry_run",
  scatterShard: "POST shards/*/scatter",
  locateKey: "GET locate",
  explainKey: "GET why",
  explainShard: "GET shards/*/why",
  getShardMap: "GET shard-map",
  getLoadHistory: "GET load-history",
  rebalance: "POST rebalance?dry_run",
  listOperations: "GET operations",
  getOperation: "GET operations/*",
  cancelOperation: "DELETE operations/*",
  getSettings: "GET config",
  changeSettings: "PATCH config?dry_run",
  listKeyspaces: "GET keyspaces",
  createKeyspace: "POST keyspaces",
  changeKeyspace: "PATCH keyspaces/*",
  removeKeyspace: "DELETE keyspaces/*",
  compactLogs: "POST snapshot?shard",
  listSnapshots: "GET snapshots",
  removeSnapshot: "DELETE snapshots/*",
  listArchives: "GET archives",
  reportArchive: "POST archives",
  requestArchiveBase: "POST archives/*/base",
  forgetArchive: "DELETE archives/*",
  getScrub: "GET scrub",
  startScrub: "POST scrub",
  cancelScrub: "DELETE scrub",
  getStandby: "GET standby",
  enterStandby: "PUT standby",
  applyStandbyChanges: "POST standby/changes",
  changeStandbyKeyspace: "POST standby/keyspaces",
  reportStandbyContact: "PUT standby/contact",
  promote: "POST promote",
  closeCluster: "POST close",
  openCluster: "POST open",
  raiseFloor: "POST floor",
  exportHashes: "GET hashes",
  importHashes: "PUT hashes",
  listAudit: "GET audit",
  listTokens: "GET tokens",
  createToken: "POST tokens",
  getToken: "GET tokens/*",
  changeToken: "PATCH tokens/*",
  rotateToken: "POST tokens/*/rotate",
  revokeToken: "DELETE tokens/*",
  listEvents: "GET events",
  listShardEvents: "GET shards/*/events",
};

const pollIntervalMs = 500;
/** These requests are conditional or can be repeated, and the server rejects an idempotency key for them. */
const repeatablePath = /^\/v1\/admin\/(standby|promote|floor)/;

const grantDefaults = { prefix: "grant all keys", keyspace: "name no keyspace" };

/** The server checks the names and values of fields. This rejects what would not reach it as it was given. */
function fieldsOf(hasBody: boolean): Check {
  return optional((given, name, warn) => {
    if (!isObject(given)) return mismatch(name, "an object", given);
    const fields = { ...given };
    // JSON omits an undefined field, and a grant without that field covers more.
    for (const [i, grant] of [fields["grants"]].flat().entries())
      if (isObject(grant)) rejectUndefined(grant, `${name}.grants[${i}]`, grantDefaults);
    for (const [field, value] of Object.entries(fields)) {
      const own = `${name}.${field}`;
      if (value === undefined) {
        if (/^(dry|plan)/.test(field)) warn(`${own} is undefined, so the change is made without it`);
      } else if (field === "dry_run" || field === "force") fields[field] = flag(value, own, warn);
      else if (/^(function|symbol)$/.test(typeof value) || (!hasBody && typeof value === "object"))
        mismatch(own, "a string, a number or a boolean", value);
    }
    return fields;
  });
}

/** What a method of `Admin` sends. */
export interface AdminRequest extends Pick<Request, "method" | "path"> {
  readonly query: Query;
  /** The fields of the JSON body, if the HTTP method has one. */
  readonly body: object | undefined;
  /** The response is a page, and the method returns the items of all pages. */
  readonly isList: boolean;
}

const parsedRoutes = Object.entries(routes).map(([name, route]) => {
  const [method = "", path = "", inQuery = ""] = route.split(/[ ?]/);
  return { name, method: method as Request["method"], path, inQuery, hasBody: method[0] === "P" };
});

/** The methods of `Admin` that have a route, without the checks of their arguments. The command uses them. */
export function adminMethodsOf(
  send: (request: AdminRequest, options?: Call) => Promise<unknown>,
): RoutedMethods {
  const methods = parsedRoutes.map(({ name, method, path, inQuery, hasBody }) => {
    const call = async (subject: string | number, fields: Query = {}, options?: Call): Promise<unknown> => {
      const { [inQuery]: queryValue, ...rest } = fields;
      const request = {
        method,
        path: `/v1/admin/${path.replace("*", encodeURIComponent(subject))}`,
        query: hasBody ? { [inQuery]: queryValue } : rest,
        body: hasBody ? rest : undefined,
        isList: name.startsWith("list"),
      };
      return await send(request, options);
    };
    return [name, path.includes("*") ? call : call.bind(null, "")];
  });
  return Object.fromEntries(methods);
}

export function adminOf(caller: Caller): Admin {
  const rejecting: Record<string, Signature> = {
    waitForOperation: { operation: nameOrId, options: callOptions },
  };
  for (const { name, path, hasBody } of parsedRoutes) {
    const subjects = path.includes("*") ? { [/(\w+)s\/\*/.exec(path)?.[1] ?? "id"]: nameOrId } : {};
    rejecting[name] = { ...subjects, fields: fieldsOf(hasBody), options: callOptions };
  }
  const admin: Admin = {
    ...adminMethodsOf((request, options) => send(caller, request, options)),
    async waitForOperation(id, options = {}) {
      const deadline = new Deadline(caller, options);
      for (;;) {
        const operation = await admin.getOperation(id, {}, deadline.call());
        const { state, detail = operation.reason } = operation;
        if (state === "done") return operation;
        if (state !== "running") throw new KvorumError("blocked", `operation ${id} ${state}: ${detail}`);
        if (pollIntervalMs > deadline.leftMs) throw timeoutError(`operation ${id} is still running`);
        await pause(caller.seams, pollIntervalMs, options.signal);
      }
    },
  };
  return addChecks(admin, "admin.", () => caller, { rejecting });
}

/** Sends a request. If the response is a list, fetches all its pages. */
async function send(
  caller: Caller,
  { method, path, query, body }: AdminRequest,
  options?: Call,
): Promise<unknown> {
  const request = {
    method,
    path,
    headers: { accept: "application/json", "content-type": "application/json" },
    ...(body ? { body: stringify(body), once: method === "POST" && !repeatablePath.test(path) } : {}),
  };
  const items: unknown[] = [];
  for (let cursor: string | undefined; ;) {
    const result = jsonOf<{ items?: unknown[]; cursor?: string }>(
      await caller.call({ ...request, query: { ...query, cursor } }, options),
    );
    if (!Array.isArray(result.items)) return result;
    items.push(...result.items);
    if (!result.cursor) return items;
    cursor = result.cursor;
  }
}
