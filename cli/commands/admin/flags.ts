import { durationSetting, integerSetting, type Setting } from "../../args/setting.ts";

export const within: Setting<number> = durationSetting({
  flag: "within",
  value: "TIME",
  help: "with can-stop, repeat the check until it passes, for at most TIME",
});

export const topRows: Setting<number> = integerSetting(
  { flag: "limit", value: "N", help: "show N rows of each list (default: 10, or what fits the terminal)" },
  1,
  100,
);
