import { defaultSlots, isName, keyspaceListTrustMs, keyspaceTiers, systemKeyspace } from "#proto";
import { plural } from "#runtime";
import { defaultKeyspace, planKeyspace } from "../../checkers/keyspaces.ts";
import { keyspaceSize } from "../../checkers/size-limits.ts";
import { type GroupModel, type Model, missingInitialReplicas } from "../../model/model.ts";
import { nameRule } from "../../state/apply/result.ts";
import { withSizeLimit } from "../../state/apply/size-limits.ts";
import type { Command } from "../../state/commands.ts";
import type { KeyspaceSpec } from "../../state/records.ts";
import { findKeyspace } from "../../state/state.ts";
import {
  type AdminContext,
  type PendingCheck,
  type RawParameters,
  type Respond,
  requireKeyspace,
  submit,
  whenComplete,
} from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { keyspaceView } from "../views/views.ts";
import { inheritedHistoryMs, missingHistory, takeHistoryMs } from "./key-history.ts";
import { missingSizeLimit, takeMaxBytes } from "./size-limits.ts";

const slotsMax = 65_536;
/** The initial boundaries of a range keyspace are two bytes long. */
const shardsMax = 65_536;

type Layout = Pick<KeyspaceSpec, "partition" | "shards">;

interface LayoutRequest {
  readonly partition: Layout["partition"] | undefined;
  readonly shards: number | undefined;
  readonly slots: number | undefined;
}

/** Completes a layout that a request names in part, as the flags of a new cluster are completed. */
const hashLayout: Layout = { partition: "hash", shards: 16 };

/**
 * `{name, partition?, slots?, shards?, replicas?, tier?, history_ms?, max_bytes?}`. Defaults come from the
 * bootstrap, the default keyspace and the `replicas` setting.
 */
export function createKeyspace(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const keyspace = parameters.requiredText("name");
  const requested = parameters.integer("slots", 1, slotsMax);
  const { partition, shards } = layoutOf(model, {
    slots: requested,
    partition: parameters.choice("partition", ["hash", "range"] as const),
    shards: parameters.integer("shards", 1, shardsMax),
  });
  const own = parameters.integer("replicas", 1, 5);
  const replicas = own ?? model.settings.replicas;
  const tier = parameters.choice("tier", keyspaceTiers);
  const historyMs = takeHistoryMs(parameters) ?? inheritedHistoryMs(model);
  const maxBytes = takeMaxBytes(parameters) ?? 0;
  parameters.end();
  if (!isName(keyspace)) throw new AdminError("bad_parameter", `name: must be ${nameRule}`);
  if (replicas % 2 === 0) throw new AdminError("bad_parameter", "replicas: must be one of 1, 3, 5");
  const slots = slotsOf(partition, requested, shards);
  if (findKeyspace(model.state, keyspace) !== undefined) {
    throw new AdminError("conflict", `keyspace ${keyspace} already exists`);
  }
  const wanted = {
    keyspace,
    partition,
    shards,
    slots,
    replicas,
    historyMs,
    ...(tier === undefined ? {} : { tier }),
  };
  const command = planKeyspace(model, own === undefined ? wanted : { ...wanted, ownReplicas: true });
  if (typeof command === "string") {
    const reason = `${command}: start more nodes or request fewer replicas`;
    throw new AdminError("blocked", reason, { blockers: [{ reason }] });
  }
  const hash = partition === "hash" ? { slots } : {};
  const body = {
    name: keyspace,
    partition,
    ...hash,
    shards,
    replicas,
    tier: tier ?? "warm",
    history_ms: historyMs,
    ...(maxBytes === 0 ? {} : { max_bytes: maxBytes }),
  };
  const limited = maxBytes === 0 ? command : { ...command, maxBytes };
  submit(context, { command: limited, status: 201, body, isOperation: false }, respond);
}

/**
 * Completes a requested layout from that of the bootstrap. A preference for ranges applies only to a request
 * that names nothing, so each parameter means the same with and without it (ADR 71).
 */
function layoutOf({ state: { cluster } }: Model, request: LayoutRequest): Layout {
  const isNamed = (request.partition ?? request.shards ?? request.slots) !== undefined;
  const inherited = isNamed && cluster?.prefersRange === true ? undefined : cluster?.defaultKeyspace;
  const defaults = inherited ?? hashLayout;
  // Only a hash keyspace has slots.
  const partition = request.partition ?? (request.slots === undefined ? defaults.partition : "hash");
  const defaultShards = partition === "hash" ? Math.min(defaults.shards, request.slots ?? slotsMax) : 1;
  return { partition, shards: request.shards ?? defaultShards };
}

/** `{name, tier?, history_ms?, max_bytes?}`. The schedulers then move the replicas to their tier. */
export function patchKeyspace(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const name = parameters.requiredText("name");
  const tier = parameters.choice("tier", keyspaceTiers);
  const historyMs = takeHistoryMs(parameters);
  const maxBytes = takeMaxBytes(parameters);
  parameters.end();
  if (tier === undefined && historyMs === undefined && maxBytes === undefined)
    throw new AdminError("bad_parameter", "tier, history_ms or max_bytes: missing");
  if (name === systemKeyspace) throw new AdminError("no_such_keyspace", `keyspace ${name} not found`);
  const keyspace = requireKeyspace(model, name);
  const { id, history, sizeLimit } = keyspace;
  const { bytes } = keyspaceSize(model, id);
  const view = keyspaceView(
    model,
    maxBytes === undefined ? keyspace : withSizeLimit(keyspace, maxBytes, bytes),
  );
  const body = { ...view, tier: tier ?? view.tier, history_ms: historyMs ?? view.history_ms };
  const change = (command: Command): void =>
    submit(context, { command, status: 200, body, isOperation: false }, respond);
  const logged = tier === undefined ? undefined : { tier };
  const kept =
    historyMs !== undefined && (historyMs > 0 || history !== undefined) ? { keepMs: historyMs } : undefined;
  if (maxBytes !== undefined && (maxBytes > 0 || sizeLimit !== undefined))
    change({ name: "keyspace.limit", id, maxBytes, ...kept, ...logged });
  else if (kept !== undefined) change({ name: "keyspace.history", id, ...kept, ...logged });
  else if (logged !== undefined) change({ name: "keyspace.tier", id, ...logged });
  else respond({ kind: "ok", status: 200, body });
}

/**
 * Delays the response until every shard has applied `history_ms`, so that each later write has a version, and
 * until `max_bytes` has been pushed to the routers.
 */
export function awaitKeyspacePatched(
  { waitFor, published }: AdminContext,
  { name, history_ms, max_bytes }: RawParameters,
  respond: Respond,
): Respond {
  if (history_ms == null && max_bytes == null) return respond;
  const missing: PendingCheck = (model) =>
    (history_ms == null ? undefined : missingHistory(model, String(name))) ??
    (max_bytes == null ? undefined : missingSizeLimit(model, published?.(), String(name)));
  return whenComplete(waitFor, missing, respond);
}

/** Delays the response until every shard of the new keyspace has a leader, its replicas and history. */
export function awaitKeyspaceCreated(
  { waitFor }: AdminContext,
  { name }: RawParameters,
  respond: Respond,
): Respond {
  let committedByMs: number | undefined;
  const missing: PendingCheck = (model) => {
    const { state, nowMs } = model;
    committedByMs ??= nowMs;
    if (nowMs - committedByMs < keyspaceListTrustMs) return `routers may still take ${name} to be absent`;
    const keyspace = typeof name === "string" ? findKeyspace(state, name) : undefined;
    const shards = [...model.shards.values()].filter((shard) => shard.descriptor.keyspace === keyspace?.id);
    const creating = shards.filter((shard) => isStarting(model, shard)).length;
    if (creating === 0) return missingHistory(model, String(name));
    return `${creating} of ${plural(shards.length, "shard")} of ${name} ${creating === 1 ? "is" : "are"} being created`;
  };
  return whenComplete(waitFor, missing, respond);
}

/** A node that has failed during the creation does not delay the response. Its replica follows (R31). */
function isStarting({ nodes }: Model, shard: GroupModel): boolean {
  if (shard.creation === undefined) return false;
  const missing = missingInitialReplicas(shard);
  const lacksOnlyFailedNodes =
    missing.length > 0 && missing.every(({ nodeId }) => nodes.get(nodeId)?.liveness !== "up");
  return shard.leader === undefined || !lacksOnlyFailedNodes;
}

function slotsOf(partition: "hash" | "range", requested: number | undefined, shards: number): number {
  if (partition === "range") {
    if (requested !== undefined)
      throw new AdminError("bad_parameter", "slots: not allowed for a range keyspace");
    return 0;
  }
  const slots = requested ?? defaultSlots(shards);
  if ((slots & (slots - 1)) !== 0) throw new AdminError("bad_parameter", "slots: must be a power of two");
  if (shards > slots)
    throw new AdminError("bad_parameter", `shards: must not exceed the number of slots (${slots})`);
  return slots;
}

/** `{name}`: deletes the keyspace and all its data. */
export function deleteKeyspace(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const name = parameters.requiredText("name");
  parameters.end();
  if (name === systemKeyspace) throw new AdminError("no_such_keyspace", `keyspace ${name} not found`);
  const { id } = requireKeyspace(model, name);
  if (name === defaultKeyspace) {
    throw new AdminError("conflict", "the default keyspace cannot be deleted");
  }
  const shards = [...model.shards.values()].filter((shard) => shard.descriptor.keyspace === id);
  const total = shards.reduce((sum, shard) => sum + shard.present.size, 0);
  const reason = `delete keyspace ${name} and its ${plural(shards.length, "shard")}`;
  const command = { name: "keyspace.delete", id, total, reason } as const;
  // Apply rejects a deletion during a merge, and the caller cannot foresee an automatic one.
  context.waitFor(
    (now) => automaticMergeIn(now, id),
    (detail) => {
      if (detail === undefined)
        submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
      else respond({ kind: "pending", detail });
    },
  );
}

function automaticMergeIn({ state }: Model, keyspace: number): string | undefined {
  const merge = [...state.operations.values()].find(
    (row) =>
      row.kind === "merge" &&
      row.state === "running" &&
      row.trigger !== undefined &&
      state.shards.get(row.group)?.descriptor.keyspace === keyspace,
  );
  return merge && `operation ${merge.id} is merging shards of this keyspace`;
}
