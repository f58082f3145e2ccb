import type { CommandOf } from "../commands.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

/** Makes the cluster a standby under a new serial, or ends that state (R82). */
export function setStandby(tables: Tables, { on }: CommandOf<"cluster.standby">, atMicros: number): Applied {
  const { standby } = tables.state;
  if (standby.on === on) return rejected(`the cluster is ${on ? "already" : "not"} a standby`);
  const serial = standby.serial + Number(on);
  tables.putStandby({ on, serial });
  const reason = on ? "the cluster is a standby, and rejects writes" : "the standby was promoted";
  return done(serial, { atMicros, kind: on ? "standby" : "promoted", reason });
}
