import { durationSetting, type Setting } from "../../args/setting.ts";

export const within: Setting<number> = durationSetting({
  flag: "within",
  value: "TIME",
  help: "with can-stop, repeat the check until it passes, for at most TIME",
});
