/**
 * Runs the commands, environment and files of the Dockerfile, the Compose file and the chart as plain
 * processes. @module
 */
import { chownSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { keyFileOf, oldKey } from "#backup/testing";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { buildImage, Container, type ContainerSpec, type Image } from "./container.ts";
import { Network } from "./machine.ts";
import { metricNamesIn, monitoringQueries } from "./monitoring.ts";
import {
  dataOf,
  deployedPod,
  type Manifest,
  type Pod,
  parseManifests,
  podsOf,
  probeCommand,
} from "./pods.ts";
import { requireTools, tool } from "./tools.ts";

const images = fileScope();
const scope = testScope();
const slowly = { everyMs: 1_000, limitMs: 120_000 };
let image: Image;

beforeAll(async () => {
  requireTools("docker-compose", "helm", "curl", "git");
  image = await buildImage(images);
});

/** @returns its stdout */
async function run(container: Container, line: string, environment = {}): Promise<string> {
  const { code, out, err } = await container.exec(line.split(" "), environment);
  if (code !== 0) throw new Error(`${line}: ${out}${err}`);
  return out;
}

function untilHealthy(container: Container, environment = {}): Promise<string> {
  const poll = async (): Promise<string | false> => {
    const status = JSON.parse(await run(container, "kvorum status --json", environment));
    return (
      status.shards.healthy === Math.max(1, status.shards.total) &&
      status.can_lose.nodes === 1 &&
      status.nodes.draining === 0 &&
      status.cluster_id
    );
  };
  return until("the cluster is healthy", poll, slowly);
}

interface Service {
  readonly entrypoint: string[] | null;
  readonly command: string[];
  readonly environment?: Record<string, string>;
  readonly configs: { readonly source: string; readonly target?: string }[];
  readonly volumes?: { readonly target: string }[];
  readonly ports?: { readonly host_ip: string; readonly target: number }[];
  readonly healthcheck?: { readonly test: string[] };
}

it("the Compose file forms a cluster on loopback ports, which keeps its data across down and up", async () => {
  const compose = ["docker-compose", "-f", "deploy/compose.yaml", "config", "--format", "json"];
  await expect(tool(compose)).rejects.toThrow("KVORUM_TOKEN is missing a value");
  const login = { KVORUM_TOKEN: "1e5-token" };
  const file: { services: Record<string, Service>; configs: Record<string, { content: string }> } =
    JSON.parse(await tool(compose, login));
  const services = Object.entries(file.services);
  expect(services.flatMap(([, { ports = [] }]) => ports.map((port) => port.host_ip))).toEqual(
    Array(3).fill("127.0.0.1"),
  );
  expect(image.user).toBe("1000:1000");
  const volume = (): string => {
    const folder = scope.folder();
    // A new volume takes its owner from the image.
    chownSync(folder, 1000, 1000);
    return folder;
  };
  const specs = services.map(
    ([name, { entrypoint, command, environment = {}, volumes = [], configs }]): ContainerSpec => ({
      name,
      entrypoint: entrypoint ?? undefined,
      args: command,
      environment,
      mounts: Object.fromEntries(volumes.map(({ target }) => [target, volume()])),
      files: Object.fromEntries(
        configs.map(({ source, target }) => [target ?? `/${source}`, file.configs[source]!.content]),
      ),
    }),
  );
  const network = await Network.create(
    scope,
    services.map(([name]) => [name]),
  );
  const up = async (): Promise<Container[]> => {
    const containers = await Promise.all(specs.map((spec) => Container.start(scope, network, image, spec)));
    for (const [at, [name, { healthcheck }]] of services.entries()) {
      if (healthcheck === undefined) continue;
      await until(
        `${name} is healthy`,
        async () => (await containers[at]!.exec(healthcheck.test.slice(1))).code === 0,
        slowly,
      );
    }
    return containers;
  };
  const first = await up();
  const id = await untilHealthy(first[0]!, login);
  await run(first[0]!, "kvorum put a kept", login);
  expect(await run(first[0]!, "kvorum history a", login)).toContain("put");
  await expect(run(first[0]!, "kvorum get a")).rejects.toThrow("unauthenticated");
  for (const container of first.slice(0, 3)) expect(await container.stop()).toBe(0);
  await first[3]!.stop();
  const [n1] = await up();
  expect(await untilHealthy(n1!, login)).toBe(id);
  for (const [name, { ports = [] }] of services)
    for (const { target } of ports)
      expect(await run(n1!, `kvorum get a --url ${name}:${target}`, login)).toContain("kept");
});

it.each([{ tls: true }, { tls: false }])(
  "the chart forms a cluster, and a pod drains, restarts and leads again, and the backup follows (TLS: $tls)",
  async ({ tls }) => {
    // With the one shard of the default layout, the last pod might lead none.
    const values = `image.repository=kvorum,shards=16,tls.enabled=${tls},backup.destination=/backup/archive,backup.existingClaim=archive`;
    const manifests = parseManifests(
      await tool(["helm", "template", "db", "deploy/helm/kvorum", "-n", "ns", "--set", values]),
    );
    const pods = podsOf(scope, manifests, "ns");
    const service = "db-kvorum.ns.svc";
    const backup = deployedPod(scope, manifests, "db-kvorum-backup");
    const network = await Network.create(
      scope,
      [...pods, backup].map(({ spec, dnsName }) => [
        spec.name,
        dnsName,
        ...(spec.name === "db-kvorum-1" ? [service, `${service}.cluster.local`] : []),
      ]),
    );
    const running = new Map<Pod, Container>();
    const passes = async (
      pod: Pod,
      kind: "startupProbe" | "livenessProbe" | "readinessProbe",
    ): Promise<boolean> => {
      const probe = pod.container[kind] ?? pod.container.livenessProbe;
      return (
        (await running.get(pod)!.exec(probeCommand(pod.container, probe, network.addressOf(pod.dnsName))))
          .code === 0
      );
    };
    const start = async (pod: Pod): Promise<void> => {
      running.set(pod, await Container.start(scope, network, image, pod.spec));
      await until(`${pod.spec.name} has started`, () => passes(pod, "startupProbe"), slowly);
    };
    const [first, second, last] = pods.filter(({ spec }) => !spec.name.includes("nats")) as [Pod, Pod, Pod];

    // Without the last pod, the others are alive but not ready.
    await Promise.all([...pods, backup].filter((pod) => pod !== last).map(start));
    expect([await passes(first, "livenessProbe"), await passes(first, "readinessProbe")]).toEqual([
      true,
      false,
    ]);
    await start(last);
    for (const pod of pods)
      await until(`${pod.spec.name} is ready`, () => passes(pod, "readinessProbe"), slowly);
    const client = running.get(first)!;
    const id = await untilHealthy(client);
    const url = `${tls ? "https" : "http"}://${service}:7401`;
    const tokens = dataOf(manifests, "Secret", "db-kvorum-auth");
    const put = await run(client, `kvorum put a kept --json --url ${url}`, {
      KVORUM_TOKEN: tokens["write-token"],
    });
    expect(JSON.parse(await run(client, "kvorum history a --json"))).toMatchObject({ by: "write" });
    const isArchived = async (): Promise<boolean> => {
      const report = await run(running.get(backup)!, "kvorum backup verify /backup/archive --json");
      return JSON.parse(report).ranges.at(-1).to >= JSON.parse(put).revision;
    };
    await until("the archive has the write", isArchived, slowly);
    expect(await passes(backup, "readinessProbe")).toBe(true);

    const nodeOf = async (pod: Pod) =>
      JSON.parse(await run(client, `kvorum nodes show ${pod.spec.name} --json`));
    await until("the last pod leads shards", async () => (await nodeOf(last)).leaders > 0, slowly);
    expect(await running.get(last)!.exec(last.container.lifecycle!.preStop.exec.command)).toMatchObject({
      code: 0,
    });
    expect(await nodeOf(last)).toMatchObject({ state: "draining", leaders: 0, http: `${last.dnsName}:7401` });
    expect(await running.get(last)!.stop()).toBe(0);
    await start(last);
    await until("the last pod leads shards again", async () => (await nodeOf(last)).leaders > 0, slowly);
    expect(await untilHealthy(client)).toBe(id);

    if (!tls) {
      // The pod and its claim are deleted, and it returns with an empty volume.
      const old = await nodeOf(last);
      await running.get(last)!.exec(last.container.lifecycle!.preStop.exec.command);
      await running.get(last)!.stop();
      rmSync(join(last.spec.mounts["/var/lib/kvorum"]!, "data"), { recursive: true });
      await run(client, "kvorum config set down_after_ms=5s");
      await start(last);
      await until("the last pod is a new node", async () => (await nodeOf(last)).id > old.id, slowly);
      expect(await untilHealthy(client)).toBe(id);
    }

    // The monitor of a NATS server can show its token.
    const monitor = `curl -sS ${pods.find(({ spec }) => spec.name.endsWith("nats-0"))!.dnsName}:8222/healthz`;
    await expect(run(client, monitor)).rejects.toThrow("Failed to connect");

    // The nodes go on through the other NATS servers.
    await running.get(pods.find(({ spec }) => spec.name.endsWith("nats-0"))!)!.stop();
    expect(await run(running.get(second)!, "kvorum get a --timeout 1m")).toContain("kept");

    const scrape = [
      "curl",
      "-sSfk",
      "-H",
      `Authorization: Bearer ${tokens["metrics-token"]}`,
      `${url}/metrics`,
    ];
    const out =
      (await client.exec(scrape)).out + (await run(client, `curl -sSf ${backup.dnsName}:7490/metrics`));
    expect(metricNamesIn(monitoringQueries()).filter((name) => !out.includes(`# TYPE ${name} `))).toEqual([]);
  },
);

it("a release's encrypted archive feeds a standby, and rebuilds a release that has started closed", async () => {
  const keys = { kind: "Secret", metadata: { name: "age" }, data: { "backup.key": btoa(keyFileOf(oldKey)) } };
  const render = async (release: string, values: string): Promise<Manifest[]> => {
    const all = `image.repository=kvorum,tls.enabled=false,replicaCount=1,nats.replicaCount=1,${values}`;
    const text = await tool(["helm", "template", release, "deploy/helm/kvorum", "-n", "ns", "--set", all]);
    return [...parseManifests(text), keys as unknown as Manifest];
  };
  const [primary, standby, closed] = [
    await render("a", "backup.destination=/backup/a,backup.existingClaim=a,backup.encryptionSecret=age"),
    await render("b", "standby.source=/backup/a,standby.existingClaim=a,standby.encryptionSecret=age"),
    await render("c", "startClosed=true"),
  ];
  const servers = [primary, standby, closed].flatMap((manifests) => podsOf(scope, manifests, "ns"));
  const backup = deployedPod(scope, primary, "a-kvorum-backup");
  const follower = deployedPod(scope, standby, "b-kvorum-standby");
  const network = await Network.create(
    scope,
    [...servers, backup, follower].map(({ spec: { name }, dnsName }) => [
      name,
      dnsName,
      name.replace(/(?<=kvorum)-0$/, ".ns.svc.cluster.local"),
    ]),
  );
  const running = new Map<string, Container>();
  for (const { spec } of [...servers, backup])
    running.set(spec.name, await Container.start(scope, network, image, spec));
  const [a, b, c] = ["a", "b", "c"].map((name) => running.get(`${name}-kvorum-0`)!) as [
    Container,
    Container,
    Container,
  ];
  const untilRun = (container: Container, line: string) => until(line, () => run(container, line), slowly);
  await untilRun(a, "kvorum put a kept --json");
  const archiver = running.get("a-kvorum-backup")!;
  await untilRun(archiver, "kvorum backup verify /backup/a");
  const keyless = run(archiver, "env -u KVORUM_ENCRYPTION_KEY_FILE kvorum backup verify /backup/a");
  await expect(keyless).rejects.toThrow("encrypted");

  const mounts = { ...follower.spec.mounts, "/backup": backup.spec.mounts["/backup"]! };
  const replayer = await Container.start(scope, network, image, { ...follower.spec, mounts });
  expect(await untilRun(b, "kvorum get a")).toContain("kept");
  await expect(run(b, "kvorum put a b")).rejects.toThrow("standby");
  await a.stop();
  await archiver.stop();

  const node = servers.find(({ spec }) => spec.name === "c-kvorum-0")!;
  const probe = probeCommand(node.container, node.container.readinessProbe, network.addressOf(node.dnsName));
  await until("the closed node is ready", async () => (await c.exec(probe)).code === 0, slowly);
  await expect(run(c, "kvorum put a early --timeout 2s")).rejects.toThrow("closed");
  await run(replayer, "kvorum rebuild /backup/a", {
    KVORUM_URL: "http://c-kvorum.ns.svc.cluster.local:7401",
    KVORUM_TOKEN: dataOf(closed, "Secret", "c-kvorum-auth")["admin-token"],
  });
  expect(await run(c, "kvorum get a")).toContain("kept");

  await run(b, "kvorum promote --yes");
  expect(await replayer.process.exited).toMatchObject({ code: 0 });
  await run(b, "kvorum put a promoted");
});
