import {
  type Setting,
  switchSetting,
  type TimeArgument,
  textSetting,
  timeSetting,
} from "../../args/setting.ts";

export const followArchive: Setting<boolean> = switchSetting({
  flag: "follow",
  help: "make the cluster a standby, and keep applying the archive until kvorum promote",
});
export const reload: Setting<string> = textSetting({
  flag: "reload",
  value: "ID",
  help: "with --follow, discard the standby's data and load the archive again; ID is printed when that is needed",
});
export const confirmed: Setting<boolean> = switchSetting({
  flag: "yes",
  help: "do not ask for confirmation",
});
export const whileLoading: Setting<boolean> = switchSetting({
  flag: "force",
  help: "promote a standby that is loading, although its data is incomplete",
});
export const drainUntil: Setting<TimeArgument> = timeSetting({
  flag: "until",
  value: "TIME",
  help: "first wait until the standby has every transaction up to TIME, which kvorum standby enter prints",
});
