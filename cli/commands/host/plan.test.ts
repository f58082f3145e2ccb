import { describe, expect, it } from "vitest";
import { parseArguments } from "../../args/parse.ts";
import { resolve, type Values } from "../../args/setting.ts";
import { commands } from "../catalog.ts";
import { nodeOptions } from "../server/server.ts";
import { planHost } from "./plan.ts";

function valuesOf(argv: readonly string[]): Values {
  const parsed = parseArguments(argv, commands);
  if (parsed.kind !== "run") throw new Error("expected a command");
  return resolve(parsed.command.settings, { flags: parsed.flags, environment: {} }, []);
}

const least = "host --name a --cluster demo --nats nats://127.0.0.1:4222 --data /d --http 127.0.0.1:7401";

/** The options that each node process arrives at. */
function plan(flags: string, cores = 2, entries: readonly string[] = []) {
  return planHost(valuesOf(`${least} ${flags}`.trim().split(" ")), { cores, entries }).map((node) =>
    nodeOptions(valuesOf(["node", ...node.flags, ...node.bootstrapFlags])),
  );
}

describe("the nodes of a host", () => {
  it("each have a name, directory, ports and id of their own, and the labels for R60", () => {
    const nodes = plan(
      "--node-id 5 --labels zone=z --redis [::1]:6379 --nats-max-pending 256MiB --token-file /t",
    );
    expect(nodes).toMatchObject(
      [1, 2].map((core) => ({
        name: `a-${core}`,
        dataDir: `/d/node-${core}`,
        nodeId: 4 + core,
        http: { host: "127.0.0.1", port: 7400 + core },
        redis: { host: "::1", port: 6378 + core },
        labels: { zone: "z", host: "a", "kvorum/core": `${core}` },
        natsMaxPendingBytes: 256 * 2 ** 20,
        tokenFile: "/t",
      })),
    );
  });

  it("R64: every node gets --bootstrap-expect, so that it can replace a lost disk", () => {
    const founding = { expect: 3, shards: 64, replicas: 3, partition: "hash" };
    expect(plan("--bootstrap-expect 3 --shards 64 --history off").map((node) => node.founding)).toEqual([
      founding,
      founding,
    ]);
  });

  it.each([
    ["", { partition: "range", shards: 1, prefersRange: true, historyMs: 86_400_000, prefersHistory: true }],
    [" --no-prefer-range --no-prefer-history", { partition: "hash", shards: 16 }],
  ])("the nodes that create the cluster get the preferences of %j", (flags, want) => {
    const founding = { expect: 3, replicas: 3, ...want };
    expect(plan(`--bootstrap-expect 3${flags}`).map((node) => node.founding)).toEqual([founding, founding]);
    expect(plan(`--bootstrap${flags}`)[0]?.bootstrap).toEqual({ replicas: 3, ...want });
  });

  it("every node gets the threshold of slow requests", () => {
    expect(plan("--slow-request 2s").map((node) => node.slowRequestMs)).toEqual([2_000, 2_000]);
  });

  it("R30: none bootstraps if one belongs to a cluster, even if the first has lost its directory", () => {
    const values = valuesOf(`${least} --bootstrap`.split(" "));
    const nodes = planHost(values, { cores: 2, entries: ["node-2"], hasMember: true });
    expect(nodes.map(({ bootstrapFlags }) => bootstrapFlags)).toEqual([[], []]);
  });

  it("R30: only the first bootstraps", () => {
    const bootstraps = plan("--bootstrap --shards 64").map((node) => node.bootstrap?.shards);
    expect(bootstraps).toEqual([64, undefined]);
  });

  it.each([
    { flags: "", cores: 8, entries: ["lost+found"], want: 8 },
    { flags: "", cores: 192, entries: [], want: 64 },
    { flags: "", cores: 8, entries: ["node-1", "node-3"], want: 3 },
    { flags: "--nodes 4", cores: 8, entries: ["node-3"], want: 4 },
  ])("number $want with $cores cores, $entries and '$flags'", ({ flags, cores, entries, want }) => {
    expect(plan(flags, cores, entries)).toHaveLength(want);
  });

  it.each([
    { flags: "--nodes 2", entries: ["node-3"], says: "/d/node-3 holds a node: decommission" },
    { flags: "", entries: ["journal"], says: "/d belongs to a single node" },
    { flags: "--redis 127.0.0.1:7402", entries: [], says: "--http and --redis both use port 7402" },
    { flags: "--http 127.0.0.1:65535", entries: [], says: "2 nodes need 2 consecutive ports" },
    { flags: `--name ${"a".repeat(62)}`, entries: [], says: "longer than 63 characters" },
    { flags: "--http 10.0.0.1:7401", entries: [], says: "--token-file or --insecure" },
    { flags: "--nodes 65", entries: [], says: "from 1 to 64" },
  ])("are rejected: $says", ({ flags, entries, says }) => {
    expect(() => plan(flags, 2, entries)).toThrow(says);
  });
});
