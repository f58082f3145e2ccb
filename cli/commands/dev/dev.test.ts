import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { resolve } from "../../args/setting.ts";
import type { DevOptions } from "../../supervisor/dev/cluster.ts";
import { readMarker } from "../../supervisor/dev/data.ts";
import { planDev } from "../../supervisor/dev/plan.ts";
import { commands } from "../catalog.ts";
import { devOptions } from "./dev.ts";

function options(
  flags: Readonly<Record<string, string>>,
  environment: Readonly<Record<string, string>> = {},
): DevOptions {
  const settings = commands.find(({ name }) => name === "dev")?.settings ?? [];
  const texts = new Map(Object.entries(flags).map(([flag, text]) => [flag, [text]]));
  return devOptions(resolve(settings, { flags: texts, environment }, []), []);
}

describe("the data directory", () => {
  it("./data by default", () => {
    expect(options({}).dataDir).toBe("data");
  });
  it("temporary with --ephemeral", () => {
    expect(options({ ephemeral: "true" }).dataDir).toBeUndefined();
  });
  it("the source with the higher precedence wins", () => {
    expect(options({ ephemeral: "true" }, { KVORUM_DATA: "d" }).dataDir).toBeUndefined();
    expect(options({ data: "d" }, { KVORUM_EPHEMERAL: "1" }).dataDir).toBe("d");
  });
  it("counts as empty if a first start was killed while it wrote the marker", () => {
    const folder = mkdtempSync(join(tmpdir(), "kvorum-dev-"));
    writeFileSync(join(folder, "dev.json.new"), "{");
    expect(readMarker(folder)).toBeUndefined();
    rmSync(folder, { recursive: true });
  });
  it("not both at once", () => {
    expect(() => options({ data: "d", ephemeral: "true" })).toThrow(/mutually exclusive/);
    expect(() => options({}, { KVORUM_DATA: "d", KVORUM_EPHEMERAL: "1" })).toThrow(/mutually exclusive/);
  });
});

describe("kvorum dev", () => {
  it("R131: is what npm start runs, without a flag", () => {
    expect(JSON.parse(readFileSync("package.json", "utf8")).scripts.start).toMatch(/ dev$/);
  });

  it.each([
    [{}, {}, "range", 1],
    [{ "prefer-range": "true" }, {}, "range", 1],
    [{ shards: "4" }, {}, "hash", 4],
    [{}, { KVORUM_SHARDS: "4" }, "hash", 4],
    [{ partition: "hash" }, {}, "hash", 16],
    [{ partition: "range" }, {}, "range", 16],
    [{ "prefer-range": "false" }, {}, "hash", 16],
  ])(
    "with %o and the variables %o creates a %s keyspace of %i shards",
    (flags, environment, partition, shards) => {
      const { spec } = options(flags, environment);
      const plan = planDev(spec, undefined);
      expect(plan).toMatchObject({ partition, shards });
      expect(plan.prefersRange === true).toBe(shards === 1);
    },
  );

  it.each([
    [{}, {}, ""],
    [{ history: "7d" }, {}, "--history 604800000ms"],
    [{ history: "off" }, {}, "--history 0ms"],
    [{}, { KVORUM_HISTORY: "off" }, "--history 0ms"],
    [{ "prefer-history": "false" }, {}, "--no-prefer-history"],
    [{ "prefer-history": "false", history: "1h" }, {}, "--history 3600000ms --no-prefer-history"],
  ])("with %o and the variables %o is created with %j", (flags, environment, want) => {
    expect(options(flags, environment).historyFlags.join(" ")).toBe(want);
  });

  it("starts an existing cluster as it is, without a note", () => {
    const existing = { nodes: 3, shards: 16, replicas: 3, partition: "hash" } as const;
    expect(planDev(options({}).spec, { ...existing, bootstrapped: true })).toMatchObject({
      ...existing,
      notes: [],
    });
  });
});

it("passes server flags on to the nodes", () => {
  const flags = options({
    host: "a,b",
    insecure: "true",
    "log-pretty": "false",
    "log-level": "debug",
  }).nodeFlags;
  expect(flags).toEqual([
    "--host",
    "a",
    "--host",
    "b",
    "--insecure",
    "--no-log-pretty",
    "--log-level",
    "debug",
  ]);
});

describe("a token file", () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-token-"));
  const file = join(folder, "tokens");

  it("provides the admin token for readiness checks", () => {
    writeFileSync(file, "r read\np admin users/\na admin\n");
    expect(options({ "token-file": file }).token).toBe("a");
  });
  it("is read as the nodes read it", () => {
    writeFileSync(file, Buffer.from("\ufeff#old admin\r\na admin # ops\r\n", "utf16le"));
    expect(options({ "token-file": file }).token).toBe("a");
  });
  it("is rejected if it is missing or has no admin token", () => {
    writeFileSync(file, "r read\n");
    expect(() => options({ "token-file": file })).toThrow(/admin token/);
    rmSync(folder, { recursive: true });
    expect(() => options({ "token-file": file })).toThrow(/^--token-file/);
  });
});
