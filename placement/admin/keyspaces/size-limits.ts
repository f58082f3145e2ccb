/**
 * The `max_bytes` of requests that create or change a keyspace.
 * @module
 */
import { type RouteTable, sizeLimitBytesMin } from "#proto";
import { keyspaceSize } from "../../checkers/size-limits.ts";
import type { Model } from "../../model/model.ts";
import { findKeyspace } from "../../state/state.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/** @throws AdminError bad_parameter */
export function takeMaxBytes(parameters: Parameters): number | undefined {
  const bytes = parameters.integer("max_bytes", 0);
  if (bytes === undefined || bytes === 0) return bytes;
  if (bytes < sizeLimitBytesMin)
    throw new AdminError(
      "bad_parameter",
      `max_bytes: must be at least ${sizeLimitBytesMin}, or 0 for no limit`,
    );
  return bytes;
}

/** Says why routers do not have the keyspace's limit, and whether it is reached, if they do not. */
export function missingSizeLimit(
  model: Model,
  published: RouteTable | undefined,
  name: string,
): string | undefined {
  const keyspace = findKeyspace(model.state, name);
  if (keyspace === undefined) return undefined;
  const { id, sizeLimit } = keyspace;
  const isDecided =
    sizeLimit === undefined ||
    sizeLimit.fullBytes !== undefined ||
    keyspaceSize(model, id).bytes < sizeLimit.maxBytes;
  if (isDecided && published?.keyspaces.includes(keyspace) === true) return undefined;
  return `max_bytes of ${name} is set, but not published to the routers yet`;
}
