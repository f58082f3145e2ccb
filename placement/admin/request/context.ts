import type {
  AdminResponse,
  ApiType,
  GroupId,
  NodeId,
  RouteTable,
  StorageRequest,
  StorageStatus,
} from "#proto";
import type { LoadHistory } from "../../model/load-history.ts";
import type { GroupModel, Model, NodeModel } from "../../model/model.ts";
import type { Plan, PlanCache } from "../../schedulers/plan-cache.ts";
import type { Command, ProposalOutcome } from "../../state/commands.ts";
import type { EventRing } from "../../state/events.ts";
import type { TokenRow } from "../../state/records.ts";
import { findKeyspace } from "../../state/state.ts";
import { AdminError, type Parameters } from "./parameters.ts";

export interface AdminContext {
  readonly model: Model;
  readonly events: EventRing;
  /** Plans that were returned by a dry run and can be executed by id. */
  readonly plans: PlanCache;
  /** Returns a new plan in `plans`, or undefined while it is being computed. */
  readonly planRebalance: (maySplit: boolean) => { readonly id: string; readonly plan: Plan } | undefined;
  readonly planDecommission: (node: NodeId) => ReturnType<AdminContext["planRebalance"]>;
  readonly loads: LoadHistory;
  /** The addresses of the stateless routers. */
  readonly routers: () => readonly string[];
  readonly command: (command: Command, done: (result: ProposalOutcome) => void) => void;
  /** Like `command`, for a record on which no decision depends. */
  readonly record: AdminContext["command"];
  /** Compacts the logs of these shards' replicas. `done` receives the number of compacted replicas. */
  readonly compact: (shards: readonly GroupId[], done: (count: number) => void) => void;
  /** Calls a node's storage service. `done` receives undefined if the node does not respond. */
  readonly storage: (node: NodeId, request: StorageRequest, done: (status?: StorageStatus) => void) => void;
  /** Waits briefly until `missing` returns undefined. `done` receives its last result. */
  readonly waitFor: (missing: PendingCheck, done: (missing: string | undefined) => void) => void;
  /** Names the live nodes and routers that may not know yet whether the cluster is a standby. */
  readonly standbyPending: PendingCheck;
  readonly tokens: {
    /** The nodes and routers that have not confirmed this version of the stored tokens. */
    unconfirmed(model: Model, version: number): { name: string; isLive: boolean }[];
    /** Whether some process may still trust a table that is older than this version. */
    mayBeTrustedBefore(version: number): boolean;
    lastUseMicros(row: TokenRow): number | undefined;
  };
  /** The checks of replicas that are in flight. */
  readonly scrubbing?: () => readonly ApiType<"ScrubRead">[];
  /** The route table that was pushed last. */
  readonly published?: () => RouteTable | undefined;
  /** The request's idempotency key and fingerprint. */
  readonly once?: { readonly key: string; readonly fingerprint: string };
}

/** Describes what is still missing before a change is in effect, or returns undefined if nothing is. */
export type PendingCheck = (model: Model) => string | undefined;

/** The unvalidated parameters of a request. */
export type RawParameters = Readonly<Record<string, unknown>>;
export type Respond = (response: AdminResponse) => void;
export type Handler = (context: AdminContext, parameters: Parameters, respond: Respond) => void;

/** Creates a handler that changes nothing. */
export function readOnly(view: (context: AdminContext, parameters: Parameters) => unknown): Handler {
  return (context, parameters, respond) => {
    respond({ kind: "ok", status: 200, body: view(context, parameters) });
  };
}

export function list(items: readonly unknown[], cursor: string | null = null): unknown {
  return { items, cursor };
}

export interface AdminChange {
  readonly command: Command;
  readonly status: number;
  /** The response body. If `isOperation` is set, the operation id is added after apply. */
  readonly body: Readonly<Record<string, unknown>>;
  readonly isOperation: boolean;
}

/** Proposes a change, at most once per idempotency key, and responds with the result. */
export function submit(context: AdminContext, change: AdminChange, respond: Respond): void {
  const { command, status, body, isOperation } = change;
  const { once } = context;
  // `operation: null` marks where a replay must insert the operation id.
  const stored = isOperation ? { ...body, operation: null } : body;
  const proposed: Command =
    once === undefined ? command : { name: "once", ...once, status, body: stored, command };
  context.command(proposed, (result) => {
    if (typeof result === "string") return respond(uncommittedResponse(result));
    if (!result.ok) {
      const code = result.mismatch === true ? "idempotency_conflict" : "conflict";
      return respond({ kind: "error", code, detail: result.detail });
    }
    const first = result.replayed === true && once !== undefined ? replayOf(context, once.key) : undefined;
    respond(first ?? { kind: "ok", status, body: bodyOf(stored, result.value) });
  });
}

/** Delays a successful response until `missing` returns undefined, or else responds with `pending`. */
export function whenComplete(
  waitFor: AdminContext["waitFor"],
  missing: PendingCheck,
  respond: Respond,
): Respond {
  return (response) => {
    if (response.kind !== "ok") return respond(response);
    waitFor(missing, (detail) => respond(detail === undefined ? response : { kind: "pending", detail }));
  };
}

/** Returns the response recorded under an idempotency key, if any. */
export function replayOf({ model }: AdminContext, key: string): AdminResponse | undefined {
  const row = model.state.once.get(key);
  if (row === undefined) return undefined;
  return { kind: "ok", status: row.status, body: bodyOf(row.body, row.value), replayed: true };
}

/** Redirects the caller if the command was certainly not applied; otherwise reports an unknown outcome. */
export function uncommittedResponse(why: "never" | "unknown"): AdminResponse {
  if (why === "never") return { kind: "not_leader" };
  return {
    kind: "error",
    code: "timeout",
    detail: "the placement leader changed before the request committed; its outcome is unknown",
  };
}

/** Inserts the operation id into a stored response body. */
function bodyOf(body: unknown, value: number): unknown {
  const isPending =
    typeof body === "object" && body !== null && "operation" in body && body.operation === null;
  return isPending ? { ...body, operation: String(value) } : body;
}

/** @throws AdminError not_found */
export function takeNode(model: Model, parameters: Parameters, name = "name"): NodeModel {
  const wanted = parameters.requiredText(name);
  const node = [...model.nodes.values()].find(({ row }) => row.name === wanted);
  if (node === undefined) throw new AdminError("not_found", `node ${wanted} not found`);
  return node;
}

/** @throws AdminError not_found */
export function takeShard(model: Model, parameters: Parameters): GroupModel {
  const id = parameters.integer("id", 0);
  const shard = id === undefined ? undefined : model.shards.get(id);
  if (shard === undefined) throw new AdminError("not_found", `shard ${id} not found`);
  return shard;
}

/** @throws AdminError no_such_keyspace */
export function requireKeyspace(model: Model, name: string): NonNullable<ReturnType<typeof findKeyspace>> {
  const keyspace = findKeyspace(model.state, name);
  if (keyspace === undefined) throw new AdminError("no_such_keyspace", `keyspace ${name} not found`);
  return keyspace;
}
