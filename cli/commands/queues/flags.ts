import * as set from "../../args/flags.ts";
import { type Setting, textSetting } from "../../args/setting.ts";

export const prefix: Setting<string> = {
  ...set.prefix,
  help: "use the queues that were opened with this prefix option",
};
export const limit: Setting<number> = { ...set.limit, help: "print at most N failed jobs (default: all)" };
export const cursor: Setting<string> = textSetting({
  flag: "cursor",
  value: "CURSOR",
  help: "continue a listing of failed jobs that --limit has ended",
});
export const all: Setting<boolean> = {
  ...set.all,
  help: "retry or remove every failed job of the queue; valid only on the command line",
};
