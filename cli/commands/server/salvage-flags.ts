import type { Partition } from "#node/config";
import { choiceSetting, integerSetting, type Setting } from "../../args/setting.ts";

export const salvageShard: Setting<number> = integerSetting(
  {
    flag: "shard",
    value: "ID",
    help: "any shard of the keyspace on this node, if the node is no member of placement",
  },
  1,
  Number.MAX_SAFE_INTEGER,
);
export const salvageKeyspaceId: Setting<number> = integerSetting(
  {
    flag: "keyspace-id",
    value: "ID",
    help: "the stored id of the keyspace, if the node's metadata is unreadable; the command then lists the ids",
  },
  0,
  2 ** 32 - 2,
);
export const salvagePartition: Setting<Partition> = choiceSetting(
  {
    flag: "partition",
    value: "KIND",
    help: "with --shard or --keyspace-id: the partition of that keyspace, hash or range",
  },
  ["hash", "range"],
);
