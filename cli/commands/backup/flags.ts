import type { HostPort } from "#node/config";
import { addressSetting, durationSetting, type Setting, switchSetting } from "../../args/setting.ts";

export const follow: Setting<boolean> = switchSetting({
  flag: "follow",
  help: "keep running, and archive every change, so that any time can be restored",
});
export const keep: Setting<number> = durationSetting({
  flag: "keep",
  value: "TIME",
  help: "with --follow, prune what only times older than TIME need, such as 14d (default: prune nothing)",
});
export const baseEvery: Setting<number> = durationSetting({
  flag: "base-every",
  value: "TIME",
  help: "with --follow, store a new base of each keyspace after TIME (default 1d, or --keep if that is less)",
});
export const interval: Setting<number> = durationSetting({
  flag: "interval",
  value: "TIME",
  help: "with --follow, store the latest changes after TIME (default 500ms; 200ms to 1m)",
});
export const metrics: Setting<HostPort> = addressSetting({
  flag: "metrics",
  value: "HOST:PORT",
  help: "with --follow, serve /metrics, /healthz and /readyz at this address, such as 127.0.0.1:7490",
});

export const followSettings: readonly Setting<unknown>[] = [follow, keep, baseEvery, interval, metrics];
