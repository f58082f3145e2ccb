// @module-tag slow
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { beforeAll, expect, it } from "vitest";
import { printFigure } from "../support/figures.ts";
import { Cluster, type Member, type NodeEnvironment } from "../support/launcher/cluster.ts";
import { type NatsCluster, startNatsCluster } from "../support/launcher/nats-cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

/** After SIGUSR2, the cluster's name fails the assertion in `packetSubject` inside a handler of probes. */
const bugScript = `process.on("SIGUSR2", () => {
  const { test } = RegExp.prototype;
  RegExp.prototype.test = function (text) {
    return !(text === "it" && new Error().stack.includes("handleJoin")) && test.call(this, text);
  };
});`;

const scope = fileScope();
let nats: NatsCluster;
let cluster: Cluster;
/** n1, n2, n3, and a router on the host of n1. */
let all: readonly [Member, Member, Member, Member];

beforeAll(async () => {
  const defer = (end: () => Promise<void>): void => scope.defer(end);
  nats = await startNatsCluster(3, defer);
  const urls = nats.servers.map(({ url }) => url);
  const folder = scope.folder();
  const bug = join(folder, "bug.cjs");
  writeFileSync(bug, bugScript);
  const preferring = (server = ""): NodeEnvironment => ({
    nats: urls.join(),
    environment: { KVORUM_NATS_PREFER: server, NODE_OPTIONS: `--require ${JSON.stringify(bug)}` },
  });
  const environmentOf = (name: string) => preferring(urls[Number(name.slice(1)) - 1]);
  cluster = await Cluster.start({ folder, defer, shards: 3, environmentOf });
  const router = cluster.router(1, [], preferring("host=h0"));
  router.start();
  all = [cluster.member("n1"), cluster.member("n2"), cluster.member("n3"), router];
  await cluster.untilHealthy();
  await until("each process is on its own server", async () => (await layout()) === "0120");
});

async function metricsOf({ client }: Member, pattern: RegExp): Promise<string[]> {
  const lines = (await client.call("GET", "/metrics")).body.toString().split("\n");
  return lines.filter((line) => pattern.test(line));
}

/** The number of each process's server. */
async function layout(members: readonly Member[] = all): Promise<string> {
  const lines = await Promise.all(members.map((member) => metricsOf(member, /^kvorum_transport_server\{/)));
  return lines.map(([line]) => nats.servers.findIndex(({ url }) => line?.includes(`"${url}"`))).join("");
}

/** Whether writes to several shards succeed through each process. */
async function serve(members: readonly Member[], timeout: string): Promise<boolean> {
  const calls = members.flatMap(({ client }) =>
    [..."abcdef"].map((key) => client.call("PUT", `/v1/kv/${key}?timeout=${timeout}`, { body: "v" })),
  );
  return (await Promise.all(calls)).every(({ status }) => status < 300);
}

it("R109: a node and a router leave a server whose routes are cut, and are not ready until then", async () => {
  const startMs = performance.now();
  nats.setCut(0, true);
  const unready = new Set<string>();
  await until(
    "no process is on the cut-off server",
    async () => {
      for (const { name, client } of all)
        if ((await client.call("GET", "/readyz")).status !== 200) unready.add(name);
      return unready.size >= 2 && /^[12]12[12]$/.test(await layout());
    },
    { everyMs: 200 },
  );
  await until("all processes serve", () => serve(all, "500ms"));
  printFigure(`service after a cut of NATS routes: ${Math.round(performance.now() - startMs)} ms`);
  expect([...unready].sort()).toEqual(["n1", "router1"]);
  await cluster.untilHealthy();
});

it("R21, R109: they return without a failed call, and no peer appears absent", async () => {
  const pattern =
    /^kvorum_(transport_no_responders|rpc_failed.*(disconnected|unreachable)|process_exceptions)/;
  const disturbances = (): Promise<string[][]> => Promise.all(all.map((one) => metricsOf(one, pattern)));
  const before = await disturbances();
  nats.setCut(0, false);
  // The old connections close a second after the move.
  for (let roundsAtHome = 0; roundsAtHome < 6; await delay(250)) {
    expect(await serve(all, "10s")).toBe(true);
    if ((await layout()) === "0120") roundsAtHome++;
  }
  expect(await disturbances()).toEqual(before);
});

it("R109: a frozen host disconnects no other process", async () => {
  const [n1, n2, n3, router] = all;
  const others = [n1, n2, router];
  const signal = (name: "SIGSTOP" | "SIGCONT"): void => {
    nats.servers[2]?.signal(name);
    n3.process.signal(name);
  };
  signal("SIGSTOP");
  try {
    expect(await serve(others, "10s")).toBe(true);
    expect(await layout(others)).toBe("010");
  } finally {
    signal("SIGCONT");
  }
});

it("R108: a failed assertion stops the node, although the transport catches exceptions", async () => {
  const [n1] = all;
  n1.process.signal("SIGUSR2");
  await until("the node has exited", () => !n1.running);
  await n1.kill();
  expect(n1.process.exit?.code).toBe(1);
  expect(readFileSync(n1.logPath, "utf8")).toMatch(/single subject token.*an assertion failed/);
});
