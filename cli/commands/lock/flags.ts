import { durationSetting, type Setting } from "../../args/setting.ts";

export const ttl: Setting<number> = durationSetting({
  flag: "ttl",
  value: "TIME",
  help: "the lock is lost after TIME without a renewal; at least 3s (default 15s)",
});

const positiveWait = durationSetting({
  flag: "max-wait",
  value: "TIME",
  help: "wait at most TIME for the lock, or with 0 not at all (default: --timeout if it is set, otherwise no limit)",
});
export const maxWait: Setting<number> = {
  ...positiveWait,
  parse: (texts) => (/^0(ms|[smhd])?$/.test(texts.at(-1) ?? "") ? 0 : positiveWait.parse(texts)),
};

export const defaultKillAfterMs = 5_000;

export const killAfter: Setting<number> = durationSetting({
  flag: "kill-after",
  value: "TIME",
  help: "if the lock is lost, send SIGKILL this long after SIGTERM (default 5s)",
});

export const lockSettings: readonly Setting<unknown>[] = [ttl, maxWait, killAfter];
