/**
 * Applies changes of a keyspace's key history. The shards' leaders find them in the routes.
 * @module
 */
import { hasWholeHistory, type KeyspaceDescriptor } from "#proto";
import type { CommandOf } from "../commands.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";
import { setKeyspaceTier } from "./tiers.ts";

/**
 * The serial is a time, because a recovery can lose a change that shards have applied. They then hold a
 * serial that placement does not know, but which is below `recoveredMicros`.
 */
export function withHistory(
  keyspace: KeyspaceDescriptor,
  keepMs: number,
  stampMicros: number,
): KeyspaceDescriptor {
  const { history, recoveredMicros = 0 } = keyspace;
  if (keepMs === (history?.keepMs ?? 0)) return keyspace;
  const serial = Math.max(stampMicros, (history?.serial ?? 0) + 1, recoveredMicros + 1);
  const changed = { ...keyspace, history: { ...history, keepMs, serial } };
  const isWhole = hasWholeHistory(keyspace, stampMicros) && hasWholeHistory(changed, stampMicros);
  return isWhole ? changed : { ...keyspace, history: { keepMs, serial } };
}

export function setKeyspaceHistory(
  tables: Tables,
  { id, keepMs, tier }: CommandOf<"keyspace.history">,
  stampMicros: number,
): Applied {
  const { events } =
    tier === undefined ? done() : setKeyspaceTier(tables, { name: "keyspace.tier", id, tier }, stampMicros);
  const keyspace = tables.state.keyspaces.get(id);
  if (keyspace === undefined) return rejected(`keyspace ${id} not found`);
  const beforeMs = keyspace.history?.keepMs ?? 0;
  if (beforeMs === keepMs) return done(0, ...events);
  tables.putKeyspace(withHistory(keyspace, keepMs, stampMicros));
  const reason = `history_ms of keyspace ${keyspace.name} was changed from ${beforeMs} to ${keepMs}`;
  return done(0, ...events, { atMicros: stampMicros, kind: "keyspace_changed", reason });
}

export function setLiveSize(tables: Tables, { size }: CommandOf<"keyspace.size">): Applied {
  if (!tables.state.keyspaces.has(size.id)) return rejected(`keyspace ${size.id} not found`);
  tables.putLiveSize(size);
  return done();
}
