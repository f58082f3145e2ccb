import { closedText, systemKeyspace } from "#proto";
import type { CommandOf } from "../commands.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

/** Makes the cluster a standby under a new serial, or ends that state (R82). */
export function setStandby(tables: Tables, { on }: CommandOf<"cluster.standby">, atMicros: number): Applied {
  const { standby } = tables.state;
  if (standby.on === on) return rejected(`the cluster is ${on ? "already" : "not"} a standby`);
  if (standby.isClosed === true) return rejected(closedText);
  const serial = standby.serial + Number(on);
  tables.putStandby({ on, serial });
  const reason = on ? "the cluster is a standby, and rejects writes" : "the standby was promoted";
  return done(serial, { atMicros, kind: on ? "standby" : "promoted", reason });
}

/**
 * Closes the cluster for a rebuild (R95). A rebuild that has finished is never resumed or replaced, so a
 * delayed request cannot discard what clients have written since.
 */
export function closeCluster(tables: Tables, command: CommandOf<"cluster.close">, atMicros: number): Applied {
  const { source, replaces } = command;
  const { on, serial, isClosed, rebuildSource } = tables.state.standby;
  if (on) return rejected("this cluster is a standby: promote it, or rebuild another one");
  if (rebuildSource !== undefined && isClosed !== true)
    return rejected(`this cluster was rebuilt from ${rebuildSource}, and is open`);
  if (rebuildSource === source) return done();
  if (rebuildSource !== replaces)
    return rejected(`the source of this cluster's rebuild is ${rebuildSource ?? "not set"}`);
  tables.putStandby({ on, serial, isClosed: true, rebuildSource: source });
  return done(0, { atMicros, kind: "closed", reason: `the cluster is being rebuilt from ${source}` });
}

/**
 * Opens the cluster. The end of a rebuild counts as a recovery of every keyspace: clients hold revisions of
 * writes that were lost, and no past time before it has a state of the source (R43).
 */
export function openCluster(tables: Tables, command: CommandOf<"cluster.open">, atMicros: number): Applied {
  const { source, floorMicros = 0, force } = command;
  const { on, serial, isClosed, rebuildSource } = tables.state.standby;
  if (source !== undefined && source !== rebuildSource)
    return rejected(`the source of this cluster's rebuild is ${rebuildSource ?? "not set"}`);
  if (isClosed !== true) return done();
  if (source !== rebuildSource && force !== true)
    return rejected(`the rebuild from ${rebuildSource} has not finished: repeat it, or open with force`);
  if (source === undefined) {
    tables.putStandby({ on, serial });
    return done(0, { atMicros, kind: "opened", reason: "the cluster was opened to clients" });
  }
  tables.putStandby({ on, serial, rebuildSource: source });
  const recoveredMicros = Math.max(atMicros, floorMicros);
  const restored = [...tables.state.keyspaces.values()].filter(({ name }) => name !== systemKeyspace);
  for (const keyspace of restored) tables.putKeyspace({ ...keyspace, recoveredMicros });
  return done(0, { atMicros, kind: "opened", reason: `the cluster was rebuilt from ${source}` });
}
