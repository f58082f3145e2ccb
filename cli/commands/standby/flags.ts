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
export const withConfiguration: Setting<boolean> = switchSetting({
  flag: "with-configuration",
  help: "with --follow, also take over the settings, each keyspace's history, limit and tier, and the stored tokens",
});
export const confirmed: Setting<boolean> = switchSetting({
  flag: "yes",
  help: "do not ask for confirmation",
});
export const whileLoading: Setting<boolean> = switchSetting({
  flag: "force",
  help: "promote at once, even if the archive still advances, or the standby is loading or may lack archived writes",
});
export const drainUntil: Setting<TimeArgument> = timeSetting({
  flag: "until",
  value: "TIME",
  help: "promote once the standby has every transaction up to TIME, which kvorum standby enter prints on the primary",
});
export const archiveSource: Setting<string> = textSetting({
  flag: "archive",
  value: "SOURCE",
  help: "the archive to apply if the replayer is silent (default: the location that it reported)",
});
