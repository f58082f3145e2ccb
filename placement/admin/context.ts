import type { AdminResponse, GroupId } from "#proto";
import type { GroupModel, Model, NodeModel } from "../model/model.ts";
import type { PlanCache } from "../schedulers/plan-cache.ts";
import type { Command, ProposalOutcome } from "../state/commands.ts";
import type { EventRing } from "../state/events.ts";
import { findKeyspace } from "../state/state.ts";
import { AdminError, type Parameters } from "./parameters.ts";

export interface AdminContext {
  readonly model: Model;
  readonly events: EventRing;
  /** Plans that were shown and may be asked for. */
  readonly plans: PlanCache;
  readonly command: (command: Command, done: (result: ProposalOutcome) => void) => void;
  /** Compacts the logs of these shards' replicas; `done` with how many did. */
  readonly compact: (shards: readonly GroupId[], done: (count: number) => void) => void;
  /** Waits a while until nothing is missing; `done` with what still is. */
  readonly waitFor: (missing: PendingCheck, done: (missing: string | undefined) => void) => void;
  /** Of the request: its idempotency key and what it asked for. */
  readonly once?: { readonly key: string; readonly fingerprint: string };
}

/** What the cluster lacks for something that was asked for to be in effect, in words; undefined: nothing. */
export type PendingCheck = (model: Model) => string | undefined;

/** Parameters as they came. */
export type RawParameters = Readonly<Record<string, unknown>>;
export type Respond = (response: AdminResponse) => void;
export type Handler = (context: AdminContext, parameters: Parameters, respond: Respond) => void;

/** Handlers that only look. */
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
  /** What is known before: with an operation's work its id is added. */
  readonly body: Readonly<Record<string, unknown>>;
  readonly isOperation: boolean;
}

/** Writes what was asked for, once for its idempotency key, and answers. */
export function submit(context: AdminContext, change: AdminChange, respond: Respond): void {
  const { command, status, body, isOperation } = change;
  const { once } = context;
  // The record says by itself whether the operation's id belongs into the body.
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

/** The answer that was given under this key, where there is one. */
export function replayOf({ model }: AdminContext, key: string): AdminResponse | undefined {
  const row = model.state.once.get(key);
  if (row === undefined) return undefined;
  return { kind: "ok", status: row.status, body: bodyOf(row.body, row.value), replayed: true };
}

/** Who asks goes on to the next leader, or hears that nobody knows. */
export function uncommittedResponse(why: "never" | "unknown"): AdminResponse {
  if (why === "never") return { kind: "not_leader" };
  return {
    kind: "error",
    code: "timeout",
    detail: "the placement leader changed before the request committed; its outcome is unknown",
  };
}

/** The body of an answer as it was kept, with the operation's id in its place. */
function bodyOf(body: unknown, value: number): unknown {
  const isPending =
    typeof body === "object" && body !== null && "operation" in body && body.operation === null;
  return isPending ? { ...body, operation: String(value) } : body;
}

/** @throws Refusal not_found */
export function takeNode(model: Model, parameters: Parameters, name = "name"): NodeModel {
  const wanted = parameters.requiredText(name);
  const node = [...model.nodes.values()].find(({ row }) => row.name === wanted);
  if (node === undefined) throw new AdminError("not_found", `node ${wanted} not found`);
  return node;
}

/** @throws Refusal not_found */
export function takeShard(model: Model, parameters: Parameters): GroupModel {
  const id = parameters.integer("id", 0);
  const shard = id === undefined ? undefined : model.shards.get(id);
  if (shard === undefined) throw new AdminError("not_found", `shard ${id} not found`);
  return shard;
}

/** @throws Refusal no_such_keyspace */
export function requireKeyspace(model: Model, name: string): NonNullable<ReturnType<typeof findKeyspace>> {
  const keyspace = findKeyspace(model.state, name);
  if (keyspace === undefined) throw new AdminError("no_such_keyspace", `keyspace ${name} not found`);
  return keyspace;
}
