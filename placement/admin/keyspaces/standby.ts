/**
 * Placement's part of a standby (R82). Only routers send these requests; no HTTP route leads here.
 * @module
 */
import { standbyText } from "#proto";
import {
  type AdminContext,
  type Handler,
  type RawParameters,
  type Respond,
  submit,
  whenComplete,
} from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/**
 * `{on, serial?}`. `serial` is the one that the cluster has afterwards, so a delayed request cannot change a
 * later state: not even by entering again after a promotion, which leaves the serial as it is.
 */
export function changeStandby(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { standby } = context.model.state;
  const on = parameters.take("on") === true;
  const next = standby.serial + Number(on && !standby.on);
  const serial = parameters.integer("serial", 1) ?? next;
  parameters.end();
  if (serial !== next)
    throw new AdminError("conflict", `the standby's serial would be ${next}, not ${serial}`);
  if (standby.on === on) return respond({ kind: "ok", status: 200, body: {} });
  const command = { name: "cluster.standby", on } as const;
  submit(context, { command, status: 200, body: {}, isOperation: false }, respond);
}

/** Delays the response until every live node and router has confirmed a route table with the new state. */
export function awaitStandbyKnown(context: AdminContext, _: RawParameters, respond: Respond): Respond {
  return whenComplete(context.waitFor, context.standbyPending, respond);
}

/**
 * Leaves the creation or deletion of a standby's keyspaces to its replayer. The replayer's request has
 * `standby_serial`, and for a deletion `keyspace_id`, so that it has no effect after a promotion, or on a
 * later keyspace of that name.
 */
export function unlessStandby(handler: Handler): Handler {
  return (context, parameters, respond) => {
    const { standby, keyspaces } = context.model.state;
    const serial = parameters.integer("standby_serial", 1);
    const id = parameters.integer("keyspace_id", 1);
    if (serial === undefined && standby.on) throw new AdminError("standby", standbyText);
    if (serial !== undefined && !(standby.on && standby.serial === serial))
      throw new AdminError("conflict", "the standby was promoted");
    if (id !== undefined && !keyspaces.has(id)) throw new AdminError("conflict", "the keyspace has changed");
    handler(context, parameters, respond);
  };
}
