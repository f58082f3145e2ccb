import { type AdminResponse, systemKeyspace } from "#proto";
import { mismatchDetail } from "../state/apply/apply.ts";
import { isRoutine } from "../state/events.ts";
import { stateSchema } from "../state/records.ts";
import { archiveHandlers } from "./cluster/archives.ts";
import { listAudit } from "./cluster/audit.ts";
import { awaitSettingsDelivered, setConfig } from "./cluster/config.ts";
import { closeCluster, openCluster } from "./cluster/rebuild.ts";
import { scrubHandlers } from "./cluster/scrub.ts";
import {
  awaitKeyspaceCreated,
  awaitKeyspacePatched,
  createKeyspace,
  deleteKeyspace,
  patchKeyspace,
} from "./keyspaces/keyspaces.ts";
import { awaitStandbyKnown, changeStandby, unlessStandby } from "./keyspaces/standby.ts";
import { ensureSystemKeyspace } from "./keyspaces/system-keyspace.ts";
import { canStopNode } from "./nodes/can-stop.ts";
import { drainNode } from "./nodes/drain.ts";
import { compactNode, getNode } from "./nodes/node-storage.ts";
import { decommissionNode, deleteNode, patchNode, recommissionNode, undrainNode } from "./nodes/nodes.ts";
import {
  type AdminContext,
  type Handler,
  list,
  type RawParameters,
  type Respond,
  readOnly,
  replayOf,
  takeShard,
} from "./request/context.ts";
import { fingerprint } from "./request/fingerprint.ts";
import { AdminError, Parameters } from "./request/parameters.ts";
import { findShard, listShards } from "./shards/lookup.ts";
import { cancelOperation } from "./shards/operations.ts";
import { rebalance } from "./shards/rebalance.ts";
import { loadHistory, shardMap } from "./shards/shard-map.ts";
import { mergeShards, moveReplica, scatterShard, splitShard, transferLeader } from "./shards/shards.ts";
import { takeSnapshots } from "./shards/snapshot.ts";
import { awaitTokensConfirmed, tokenHandlers } from "./tokens/tokens.ts";
import { holdingsOf } from "./views/holdings.ts";
import {
  clusterView,
  eventView,
  jobView,
  keyspaceView,
  locateView,
  nodeView,
  operationView,
  shardView,
  whyView,
} from "./views/views.ts";

/** Handles one admin request. The context's model reflects every decision made before the request arrived. */
export function handleAdmin(
  context: AdminContext,
  operation: string,
  parameters: Readonly<Record<string, unknown>>,
  respond: Respond,
): void {
  const handler = handlers.get(operation);
  if (handler === undefined) {
    return respond({ kind: "error", code: "no_such_route", detail: `unknown admin operation ${operation}` });
  }
  try {
    const { idempotency_key: given, ...requested } = parameters;
    // Each attempt of a client to create or rotate a token has another digest.
    const stable = { ...requested, digest: undefined };
    const once =
      given == null ? undefined : { key: keyOf(given), fingerprint: fingerprint([operation, stable]) };
    const earlier = once === undefined ? undefined : replay(context, once);
    const reply = awaitEffect(context, operation, requested, respond);
    if (earlier !== undefined) return reply(earlier);
    handler({ ...context, ...(once === undefined ? {} : { once }) }, new Parameters(requested), reply);
  } catch (error) {
    if (!(error instanceof AdminError)) throw error;
    const { code, message: detail, extra } = error;
    respond({ kind: "error", code, detail, ...(extra === undefined ? {} : { extra }) });
  }
}

/** Delays the response of an operation in `effects`, and marks a `pending` that is not that of a replay. */
function awaitEffect(
  context: AdminContext,
  operation: string,
  requested: RawParameters,
  respond: Respond,
): Respond {
  let hasMadeChange = false;
  const delayed = effects.get(operation)?.(context, requested, (response) =>
    respond(response.kind === "pending" && hasMadeChange ? { ...response, hasMadeChange } : response),
  );
  if (delayed === undefined) return respond;
  return (response) => {
    hasMadeChange = response.kind === "ok" && response.replayed !== true;
    delayed(response);
  };
}

function keyOf(given: unknown): string {
  if (typeof given === "string" && /^[\x21-\x7e]{1,128}$/.test(given)) return given;
  throw new AdminError("bad_parameter", "Idempotency-Key: must be 1 to 128 visible ASCII characters");
}

/** Looks up the idempotency key before validation; otherwise a retry could fail on its own success (R22). */
function replay(
  context: AdminContext,
  { key, fingerprint: expected }: { readonly key: string; readonly fingerprint: string },
): AdminResponse | undefined {
  const row = context.model.state.once.get(key);
  if (row !== undefined && row.fingerprint !== expected) {
    throw new AdminError("idempotency_conflict", mismatchDetail(key));
  }
  return replayOf(context, key);
}

/**
 * Operations whose response is delayed until the change has taken effect. This also applies to replayed
 * responses.
 */
const effects: ReadonlyMap<string, typeof awaitKeyspaceCreated> = new Map([
  ["keyspaces.create", awaitKeyspaceCreated],
  ["keyspaces.patch", awaitKeyspacePatched],
  ["standby.set", awaitStandbyKnown],
  ["cluster.close", awaitStandbyKnown],
  ["cluster.open", awaitStandbyKnown],
  ["config.set", awaitSettingsDelivered],
  ["tokens.create", awaitTokensConfirmed],
  ["tokens.patch", awaitTokensConfirmed],
  ["tokens.rotate", awaitTokensConfirmed],
  ["tokens.revoke", awaitTokensConfirmed],
  ["tokens.import", awaitTokensConfirmed],
]);

const handlers: ReadonlyMap<string, Handler> = new Map(
  Object.entries({
    "cluster.get": readOnly(({ model }, parameters) => {
      parameters.end();
      return clusterView(model);
    }),
    "nodes.list": readOnly(({ model }, parameters) => {
      parameters.end();
      const holdings = holdingsOf(model);
      const nodes = [...model.nodes.values()].sort((a, b) => a.row.id - b.row.id);
      return list(nodes.map((node) => nodeView(model, node, holdings)));
    }),
    "nodes.get": getNode,
    "nodes.canStop": canStopNode,
    "nodes.compact": compactNode,
    "nodes.patch": patchNode,
    "nodes.drain": drainNode,
    "nodes.undrain": undrainNode,
    "nodes.decommission": decommissionNode,
    "nodes.recommission": recommissionNode,
    "nodes.delete": deleteNode,
    "shards.list": readOnly(listShards),
    "shards.get": readOnly(({ model }, parameters) => {
      const shard = takeShard(model, parameters);
      parameters.end();
      return shardView(model, shard);
    }),
    "shards.move": moveReplica,
    "shards.transferLeader": transferLeader,
    "shards.scatter": scatterShard,
    "shards.split": splitShard,
    "shards.merge": mergeShards,
    "shards.why": readOnly(({ model }, parameters) => {
      const shard = parameters.has("id") ? takeShard(model, parameters) : findShard(model, parameters);
      parameters.end();
      return whyView(model, shard);
    }),
    "shardMap.get": readOnly(shardMap),
    "loadHistory.get": readOnly(loadHistory),
    "routers.list": readOnly(({ routers }) => routers()),
    locate: readOnly(({ model }, parameters) => locateView(model, findShard(model, parameters))),
    rebalance,
    snapshot: takeSnapshots,
    "keyspaces.list": readOnly(({ model }, parameters) => {
      parameters.end();
      const listed = [...model.state.keyspaces.values()].filter(({ name }) => name !== systemKeyspace);
      return list(listed.map((keyspace) => keyspaceView(model, keyspace)));
    }),
    "keyspaces.create": unlessStandby(createKeyspace),
    "keyspaces.ensureSystem": ensureSystemKeyspace,
    "keyspaces.exists": readOnly(({ model }, parameters) => {
      const id = parameters.integer("id", 1) ?? 0;
      parameters.end();
      return model.state.keyspaces.has(id);
    }),
    "keyspaces.patch": patchKeyspace,
    "keyspaces.delete": unlessStandby(deleteKeyspace),
    "standby.get": readOnly(({ model }) => model.state.standby),
    "standby.set": changeStandby,
    "cluster.close": closeCluster,
    "cluster.open": openCluster,
    ...tokenHandlers,
    ...archiveHandlers,
    ...scrubHandlers,
    "config.get": readOnly(({ model }, parameters) => {
      parameters.end();
      return model.settings;
    }),
    "config.set": setConfig,
    "operations.list": readOnly(({ model }, parameters) => {
      const state = parameters.choice("state", stateSchema.OperationState);
      parameters.end();
      const { operations, jobs } = model.state;
      const rows = [...operations.values(), ...jobs.values()].sort((a, b) => a.id - b.id);
      const wanted = rows.filter((row) => state === undefined || row.state === state);
      return list(wanted.map((row) => ("tasks" in row ? jobView(model, row) : operationView(model, row))));
    }),
    "operations.get": readOnly(({ model }, parameters) => {
      const id = parameters.integer("id", 1);
      parameters.end();
      const operation = id === undefined ? undefined : model.state.operations.get(id);
      if (operation !== undefined) return operationView(model, operation);
      const job = id === undefined ? undefined : model.state.jobs.get(id);
      if (job === undefined) throw new AdminError("not_found", `operation ${id} not found`);
      return jobView(model, job, { steps: true });
    }),
    "operations.cancel": cancelOperation,
    "audit.list": readOnly(listAudit),
    "events.list": readOnly(({ model, events }, parameters) => {
      const since = parameters.integer("since", 0) ?? 0;
      const shard = parameters.integer("shard", 1);
      const last = parameters.integer("last", 1) ?? Number.POSITIVE_INFINITY;
      const withRoutine = parameters.boolean("routine") ?? true;
      parameters.end();
      if (shard !== undefined && shard >= model.state.counters.shard) {
        throw new AdminError("not_found", `shard ${shard} has never existed`);
      }
      const found = events
        .after(since)
        .filter((event) => shard === undefined || event.shard === shard)
        .filter((event) => withRoutine || !isRoutine(event));
      return list(found.slice(-last).map((event) => eventView(model, event)));
    }),
  } satisfies Record<string, Handler>),
);
