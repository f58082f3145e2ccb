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
export const salvagePartition: Setting<Partition> = choiceSetting(
  {
    flag: "partition",
    value: "KIND",
    help: "with --shard: the partition of that keyspace, hash or range",
  },
  ["hash", "range"],
);
