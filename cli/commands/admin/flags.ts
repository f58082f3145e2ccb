import { durationSetting, integerSetting, type Setting, switchSetting } from "../../args/setting.ts";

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

export const split: Setting<boolean> = switchSetting({
  flag: "split",
  help: "first split the shards that are too few or too unequal to balance the nodes",
});
