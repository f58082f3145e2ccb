/**
 * Follows the guides on three hosts with two nodes each and a delay between them: the loss of a host and an
 * upgrade from the previous release, both under load, and an upgrade from an older one.
 * @module
 */
import { basename } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { type ApiType, supportedClusterVersion } from "#proto";
import { deployedRelease, releases } from "../releases/list.ts";
import { isCaughtUp, type NodeView, type ShardView, underLoad } from "../support/client/admin.ts";
import { printFigure, spread } from "../support/figures.ts";
import { commandsOf } from "../support/guide-commands.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { buildRelease } from "../upgrade/release-build.ts";
import { RecordedLoad } from "./recorded-load.ts";
import { pack, Site } from "./site.ts";

const hosts = ["a.example", "b.example", "c.example"];
const urls = [7401, 7402].flatMap((port) => hosts.map((host) => `https://${host}:${port}`));
/** In each direction. */
const delayMs = 1;
const shardCount = 12;
const slowly = { everyMs: 1_000, limitMs: 180_000 };

const packScope = fileScope();
let tarball: string;
let site: Site;

beforeAll(async () => {
  tarball = await pack(packScope);
});

/** Each command costs the start of a process, so the polls use curl. */
async function admin<T>(path: string, url: string): Promise<T> {
  const access = "--cacert kvorum-prod/ca.pem --oauth2-bearer $(cat kvorum-prod/read.token)";
  return JSON.parse(await site.asOperator(`curl -sSf --max-time 15 ${access} ${url}/v1/admin/${path}`));
}

/** What one node reports about the cluster. */
async function viewOf(url = "https://a.example:7401") {
  const cluster = await admin<ApiType<"Cluster">>("cluster", url);
  const nodes = (await admin<{ items: NodeView[] }>("nodes", url)).items;
  const shards = (await admin<{ items: ShardView[] }>("shards", url)).items;
  const hostOf = (name: string | null) => nodes.find((node) => node.name === name)?.labels["host"];
  return { cluster, nodes, shards, hostOf };
}
type View = Awaited<ReturnType<typeof viewOf>>;

function expectOneReplicaOnEachHost({ cluster, shards, hostOf }: View): void {
  // The list also has the internal keyspace's shards while they are unhealthy.
  expect(shards.filter(({ keyspace }) => keyspace === "default")).toHaveLength(shardCount);
  const groups = [
    cluster.placement.members,
    ...shards.map(({ replicas }) => replicas.map(({ node }) => node)),
  ];
  for (const names of groups) expect(names.map(hostOf).sort()).toEqual(hosts);
}

function untilHealthy(): Promise<View> {
  return until(
    "every node is up and has replicas, and any host may fail",
    async () => {
      const view = await viewOf();
      const working = view.nodes.filter(({ state, replicas }) => state === "up" && replicas > 0);
      expect(working).toHaveLength(urls.length);
      expect(isCaughtUp(view.shards, underLoad)).toBe(true);
      expect(view.cluster).toMatchObject({ can_lose: { nodes: 1 }, survival: { host: { survives: true } } });
      expectOneReplicaOnEachHost(view);
      return view;
    },
    slowly,
  );
}

async function expectReady(ready: readonly string[]): Promise<void> {
  for (const url of ready) await site.asOperator(`curl -sSf --cacert kvorum-prod/ca.pem ${url}/readyz`);
}

/** Runs the guide's first commands, with the `kvorum init` of its section on cores. */
async function deploy(path: string): Promise<void> {
  const [withNodes = ""] = commandsOf("deployment.md", "Use all cores of a host");
  const init = withNodes.replace(/--nodes \d+/, `--nodes 2 --shards ${shardCount}`);
  const commands = commandsOf("deployment.md", "Deploy on three hosts").map((line) =>
    line.startsWith("kvorum init") ? init : line.replace(/kvorum-\S+\.tgz/, basename(path)),
  );
  printFigure(await site.machine("operator").sh(commands.join("\n"), { workdir: "/root" }));
}

describe("a cluster of this build", () => {
  const scope = fileScope();

  beforeAll(async () => {
    site = await Site.start(scope, { hosts, tarball, delayMs });
    await deploy(tarball);
  });

  it("has six ready nodes, and one replica of every group on each host", async () => {
    await expectReady(urls);
    const { nodes } = await untilHealthy();
    expect(nodes.map(({ name }) => name).sort()).toEqual(["n1-1", "n1-2", "n3-1", "n3-2", "n5-1", "n5-2"]);
  });

  it("has the delay on the routes between its NATS servers", async () => {
    const routes = "ss -Htin state established '( sport = :6222 or dport = :6222 )'";
    const leastMs: number[] = [];
    for (const host of hosts) {
      const sockets = await site.machine(host).sh(`${routes} dst 10.77.0.0/24`);
      leastMs.push(...[...sockets.matchAll(/minrtt:([\d.]+)/g)].map(([, ms]) => Number(ms)));
    }
    printFigure(`the kernel's least round trip on each route: ${spread(leastMs)}`);
    expect(leastMs.length).toBeGreaterThanOrEqual(hosts.length * 2);
    expect(Math.min(...leastMs)).toBeGreaterThanOrEqual(2 * delayMs);
  });

  it("loses the host of placement's leader under load, reports that, and takes it back", async () => {
    const before = await untilHealthy();
    const lost = `${before.hostOf(before.cluster.placement.leader)}`;
    const survivors = urls.filter((url) => !url.includes(lost));
    const lostNames = before.nodes.map(({ name }) => name).filter((name) => before.hostOf(name) === lost);
    const untilReported = (state: NodeView["state"]): Promise<View> =>
      until(
        `the nodes of ${lost} are ${state}, and every shard has a leader elsewhere`,
        async () => {
          const view = await viewOf(survivors[0]);
          for (const node of view.nodes)
            expect(node.state).toBe(lostNames.includes(node.name) ? state : "up");
          for (const { health, leader } of view.shards) {
            expect(health).toBe("under_replicated");
            expect([null, ...lostNames]).not.toContain(leader);
          }
          return view;
        },
        slowly,
      );
    const load = await RecordedLoad.start(site.machine("operator"), { urls, hostToLose: lost });
    const led = (await viewOf()).shards.filter(({ leader }) => before.hostOf(leader) === lost);
    printFigure(`${lost} leads ${led.length} of ${shardCount} shards`);

    await site.lose(lost);
    await untilReported("suspect");
    await load.untilAdvanced();
    const { cluster } = await viewOf(survivors[0]);
    expect(cluster).toMatchObject({ can_lose: { nodes: 0 }, survival: { host: { survives: false } } });
    await expectReady(survivors);
    const status = await site.asOperator("kvorum status");
    printFigure(status);
    expect(status).toMatch(new RegExp(`^unreachable +${lostNames.join(", ")} on host ${lost} `, "m"));
    expect(await site.asOperator("kvorum doctor")).toMatch(new RegExp(`^warning .*on host ${lost}`, "m"));
    const needed = before.nodes.find(({ name }) => !lostNames.includes(name))?.name;
    await expect(site.asOperator(`kvorum nodes can-stop ${needed}`)).rejects.toThrow("blocked");

    // Each surviving host has a node without a replica of a given shard, which a repair must not use.
    await site.asOperator("kvorum config set down_after_ms=5s --timeout 1m");
    await untilReported("down");
    await load.untilAdvanced();
    expectOneReplicaOnEachHost(await viewOf(survivors[0]));
    await site.asOperator("kvorum config set down_after_ms=5m --timeout 1m");

    const bootMs = performance.now();
    await site.reboot(lost);
    const after = await untilHealthy();
    printFigure(`healthy ${((performance.now() - bootMs) / 1_000).toFixed(1)} s after the boot of ${lost}`);
    expect(after.nodes.map(({ id }) => id)).toEqual(before.nodes.map(({ id }) => id));
    await until("every node is ready", () => expectReady(urls).then(() => true), slowly);
    await load.untilAdvanced();
    await load.finish();
    printFigure(await site.asOperator("kvorum scrub"));
  });
});

describe("a cluster of the previous release", () => {
  const scope = fileScope();

  beforeAll(async () => {
    const older = await pack(scope, buildRelease(releases.at(-1)!));
    site = await Site.start(scope, { hosts, tarball: older, delayMs });
    await deploy(older);
  });

  // Each host installs the dependencies while the load takes most of the CPU time.
  it("is upgraded host by host under load", { timeout: 1_500_000 }, async () => {
    const before = await untilHealthy();
    expect(before.cluster.version).toBeLessThan(supportedClusterVersion);
    const load = await RecordedLoad.start(site.machine("operator"), { urls });
    await site.asOperator("kvorum backup before-upgrade");
    site.deliver(tarball);

    // The release's own install.sh runs a program that this build lacks.
    const upgrade = commandsOf("deployment.md", "Upgrade the build");
    const pids = () => Promise.all(hosts.map((host) => site.machine(host).sh("cat /run/kvorum.pid")));
    const running = await pids();
    await expect(site.asOperator(upgrade.at(-1)!)).rejects.toThrow("No host was restarted");
    expect(await pids()).toEqual(running);

    const startMs = performance.now();
    const elapsed = (): string => `${((performance.now() - startMs) / 1_000).toFixed(1)} s`;
    printFigure(await site.asOperator(upgrade.join("\n")));
    printFigure(`deploy.sh ended after ${elapsed()}`);
    await until(
      "the cluster version has risen",
      async () => (await viewOf()).cluster.version === supportedClusterVersion,
      slowly,
    );
    printFigure(`cluster version ${before.cluster.version} → ${supportedClusterVersion} after ${elapsed()}`);
    const { nodes } = await untilHealthy();
    // The release lists nodes in the order in which they joined.
    const ids = before.nodes.map(({ id }) => id).sort((a, b) => a - b);
    expect(nodes.map(({ id, supports }) => [id, supports])).toEqual(
      ids.map((id) => [id, supportedClusterVersion]),
    );
    await load.untilAdvanced();
    await load.finish();

    printFigure(await site.asOperator("kvorum scrub; kvorum backup verify before-upgrade; kvorum doctor"));
  });
});

describe(`a cluster of release ${deployedRelease}`, () => {
  const scope = fileScope();

  beforeAll(async () => {
    const older = await pack(scope, buildRelease(deployedRelease));
    site = await Site.start(scope, { hosts, tarball: older, delayMs });
    await deploy(older);
  });

  it("R141: stops a rolling upgrade at the first host, and then restarts all", {
    timeout: 1_500_000,
  }, async () => {
    await untilHealthy();
    await site.asOperator("kvorum put a kept");
    site.deliver(tarball);
    const rolling = commandsOf("deployment.md", "Upgrade the build").join("\n");
    await expect(site.asOperator(rolling)).rejects.toThrow(/stop all nodes.*with --restart-all/s);
    await expectReady(urls.filter((url) => !url.includes("a.example")));
    await site.asOperator("kvorum put b kept --url https://b.example:7401");

    printFigure(
      await site.asOperator(commandsOf("deployment.md", "Upgrade from an older release").join("\n")),
    );
    expect((await untilHealthy()).cluster.version).toBe(supportedClusterVersion);
    expect(await site.asOperator("kvorum get a; kvorum get b")).toMatch(/kept\s*kept/);
    printFigure(await site.asOperator("kvorum scrub"));
  });
});
