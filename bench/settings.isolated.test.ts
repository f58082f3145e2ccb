import { describe, expect, it, vi } from "vitest";
import { recordBytes } from "./scenarios/large/records.ts";
import { parseSettings, partNames } from "./settings.ts";

describe("the command line", () => {
  it("runs and publishes every part by default", () => {
    expect(parseSettings([])).toMatchObject({ only: partNames, systems: ["kvorum", "etcd"], docs: true });
  });

  it("parses lists and numbers, and orders the parts itself", () => {
    const settings = parseSettings(["--only", "scale,client", "--in-flight", "8,16", "--seconds", "0.5"]);
    expect(settings).toMatchObject({ only: ["client", "scale"], inFlight: [8, 16], seconds: 0.5 });
  });

  it("publishes only what was measured with the defaults", () => {
    expect(parseSettings(["--only", "space", "--data", "elsewhere"]).docs).toBe(true);
    for (const args of [["--no-docs"], ["--watchers", "100"], ["--baseline", "."], ["--load-max", "9"]])
      expect(parseSettings(args).docs, args.join(" ")).toBe(false);
  });

  it("measures large data with at least 1 GiB", () => {
    const { largeDataMib, replaceKeys, replaceValueBytes } = parseSettings([]);
    expect(largeDataMib).toBeGreaterThanOrEqual(1_024);
    expect(replaceKeys * recordBytes(replaceValueBytes)).toBeGreaterThanOrEqual(2 ** 30);
  });

  it.each([
    ["--only", "scan"],
    ["--systems", "redis"],
    ["--repetitions", "0"],
    ["--repetitions", "1.5"],
    ["--keys", "10000001"],
    ["--in-flight", "64,x"],
    ["--large-disks", "fast"],
    ["--fill-only"],
    ["--nothing"],
  ])("rejects %s %s", (...args) => {
    const silenced = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    expect(() => parseSettings(args)).toThrow();
    silenced.mockRestore();
  });
});
