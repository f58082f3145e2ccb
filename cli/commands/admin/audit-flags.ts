import * as set from "../../args/flags.ts";
import { choiceSetting, type Setting } from "../../args/setting.ts";

/** The records that `kvorum audit` prints without `--limit`, `--since` or `--json`. */
export const auditRecordsShown = 100;

export const since: typeof set.since = {
  ...set.since,
  help: "select the records from TIME on: RFC 3339, or a duration such as 10m for that long ago",
};
export const until: typeof set.until = { ...set.until, help: "select the records up to and including TIME" };
export const by: Setting<string> = { ...set.by, help: "select the records of the token with this name" };
export const type: Setting<string> = choiceSetting(
  { flag: "type", value: "TYPE", help: "select the records of this type: admin, data, denied or auth" },
  ["admin", "data", "denied", "auth"],
);
export const limit: Setting<number> = {
  ...set.limit,
  help: `print at most N records (default: ${auditRecordsShown}; with --since or --json, all)`,
};
