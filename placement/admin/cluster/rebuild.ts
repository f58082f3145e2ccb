/**
 * The admin operations that close and open a cluster (R95). Both can be repeated.
 * @module
 */
import { floorLeadMsMax } from "#proto";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/** `{source, replaces?}` */
export function closeCluster(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const source = parameters.requiredText("source");
  const replaces = parameters.text("replaces");
  parameters.end();
  const command = { name: "cluster.close", source, ...(replaces === undefined ? {} : { replaces }) } as const;
  submit(context, { command, status: 200, body: { closed: true }, isOperation: false }, respond);
}

/** `{source?, revision?, force?}` */
export function openCluster(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { state, wallMicros } = context.model;
  const source = parameters.text("source");
  const floorMicros = parameters.integer("revision", 1);
  const force = parameters.boolean("force") ?? false;
  parameters.end();
  if ((floorMicros ?? 0) > wallMicros + floorLeadMsMax * 1_000)
    throw new AdminError("bad_parameter", "revision: must be at most 24 hours ahead of the cluster's clock");
  const body = { closed: false };
  if (state.standby.isClosed !== true && source === undefined)
    return respond({ kind: "ok", status: 200, body });
  const command = {
    name: "cluster.open",
    ...(source === undefined ? {} : { source }),
    ...(floorMicros === undefined ? {} : { floorMicros }),
    ...(force ? { force } : {}),
  } as const;
  submit(context, { command, status: 200, body, isOperation: false }, respond);
}
