/**
 * The `history_ms` of requests that create or change a keyspace.
 * @module
 */
import { historyMsMax, historyMsMin, isSameRange } from "#proto";
import { defaultKeyspace } from "../../checkers/keyspaces.ts";
import type { Model } from "../../model/model.ts";
import { findKeyspace } from "../../state/state.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/** @throws AdminError bad_parameter */
export function takeHistoryMs(parameters: Parameters): number | undefined {
  const ms = parameters.integer("history_ms", 0);
  if (ms === undefined || ms === 0) return ms;
  if (ms < historyMsMin || ms > historyMsMax) {
    const allowed = `0, or from ${historyMsMin} (1 s) to ${historyMsMax} (365 days)`;
    throw new AdminError("bad_parameter", `history_ms: must be ${allowed}`);
  }
  return ms;
}

/**
 * The history of a new keyspace whose request names none. The leader puts it into the command, so that apply
 * does not depend on the preference.
 */
export function inheritedHistoryMs({ state }: Model): number {
  if (state.cluster?.prefersHistory !== true) return 0;
  const parent = findKeyspace(state, defaultKeyspace);
  // A keyspace can be created before the default keyspace, as that of the Consul API is.
  return (parent === undefined ? state.cluster.defaultHistoryMs : parent.history?.keepMs) ?? 0;
}

const namedShardsMax = 10;

/**
 * Names the shards that have not applied their keyspace's history setting, if there are any. A report with
 * another range does not count: the children of an unrecorded split may lack the setting.
 */
export function missingHistory({ state, shards }: Model, name: string): string | undefined {
  const { id, history } = findKeyspace(state, name) ?? {};
  if (history === undefined) return undefined;
  const lagging = [...shards.values()]
    .filter(({ descriptor, lead }) => {
      if (descriptor.keyspace !== id) return false;
      if (lead === undefined || !isSameRange(lead.descriptor, descriptor)) return true;
      return (lead.historySerial ?? 0) < history.serial;
    })
    .map((shard) => shard.id);
  if (lagging.length === 0) return undefined;
  const more = lagging.length > namedShardsMax ? ` and ${lagging.length - namedShardsMax} more` : "";
  const ids = `${lagging.slice(0, namedShardsMax).join(", ")}${more}`;
  return `history_ms of ${name} is set to ${history.keepMs}, but these shards have not applied it yet: ${ids}`;
}
