import { describe, expect, it } from "vitest";
import { changeSettings, defaultSettings } from "./settings.ts";

describe("settings", () => {
  const rejected: readonly { changes: Readonly<Record<string, unknown>>; want: RegExp }[] = [
    { changes: { nonsense: 1 }, want: /nonsense: there is no such setting/ },
    { changes: { replicas: 2 }, want: /replicas: must be one of 1, 3, 5/ },
    { changes: { max_value_bytes: 9 * 1024 * 1024 }, want: /max_value_bytes: must be a whole number/ },
    { changes: { merge_enabled: "yes" }, want: /merge_enabled: must be true or false/ },
    { changes: { watch_keep_ms: 999 }, want: /watch_keep_ms: must be a whole number from 1000/ },
    { changes: { down_after_ms: 1_000 }, want: /down_after_ms: must not be below/ },
    { changes: { constructor: 1 }, want: /no such setting/ },
  ];

  it.each(rejected)("$changes is rejected", ({ changes, want }) => {
    expect(changeSettings(defaultSettings, changes)).toMatch(want);
  });

  it("what fits is taken, the rest stays", () => {
    expect(changeSettings(defaultSettings, { replicas: 5, rebalance_enabled: false })).toEqual({
      ...defaultSettings,
      replicas: 5,
      rebalance_enabled: false,
    });
  });
});
